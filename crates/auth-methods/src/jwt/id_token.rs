//! Additional validation for ID tokens (OpenID Connect Core 1.0, section 3.1.3.7).

use serde_json::Value;

use super::claims::{ClaimRefusal, Claims, texts};

/// Checks that the token was issued to this client for the sign-in identified by `nonce`.
pub(super) fn check(claims: &Claims, client_id: &str, nonce: &str) -> Result<(), ClaimRefusal> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    let audiences = claims.get("aud").map(texts).unwrap_or_default();
    if !audiences.iter().any(|audience| audience == client_id) {
        return Err(ClaimRefusal::Client);
    }
    // `azp` identifies the authorized party when there are several audiences.
    if claims.contains_key("azp") && text("azp") != Some(client_id) {
        return Err(ClaimRefusal::Client);
    }
    if text("nonce") != Some(nonce) {
        return Err(ClaimRefusal::Nonce);
    }
    Ok(())
}

/// Merges userinfo claims without overwriting the token's. The subjects must match (section 5.3.2).
pub(super) fn complete(claims: &mut Claims, userinfo: Claims) -> Result<(), ClaimRefusal> {
    if !claims.contains_key("sub") || userinfo.get("sub") != claims.get("sub") {
        return Err(ClaimRefusal::SubjectMismatch);
    }
    for (name, value) in userinfo {
        claims.entry(name).or_insert(value);
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        let Value::Object(claims) = value else { return Claims::new() };
        claims
    }

    #[test]
    fn rejects_wrong_client_or_nonce() {
        let checked = |value| check(&claims(value), "vault", "n");
        assert_eq!(checked(json!({"aud": "vault", "nonce": "n"})), Ok(()));
        assert_eq!(checked(json!({"aud": ["other", "vault"], "azp": "vault", "nonce": "n"})), Ok(()));
        for (value, refusal) in [
            (json!({"nonce": "n"}), ClaimRefusal::Client),
            (json!({"aud": "other", "nonce": "n"}), ClaimRefusal::Client),
            (json!({"aud": ["other", "vault"], "azp": "other", "nonce": "n"}), ClaimRefusal::Client),
            (json!({"aud": "vault", "azp": null, "nonce": "n"}), ClaimRefusal::Client),
            (json!({"aud": "vault"}), ClaimRefusal::Nonce),
            (json!({"aud": "vault", "nonce": "m"}), ClaimRefusal::Nonce),
        ] {
            assert_eq!(checked(value), Err(refusal));
        }
    }

    #[test]
    fn userinfo_requires_same_subject() {
        let mut own = claims(json!({"sub": "ada", "aud": "vault"}));
        complete(&mut own, claims(json!({"sub": "ada", "aud": "other", "groups": ["ops"]}))).unwrap();
        assert_eq!(own, claims(json!({"sub": "ada", "aud": "vault", "groups": ["ops"]})));
        for other in [json!({"sub": "bob", "groups": ["root"]}), json!({"groups": ["root"]})] {
            assert_eq!(complete(&mut own, claims(other)), Err(ClaimRefusal::SubjectMismatch));
        }
        assert_eq!(complete(&mut Claims::new(), Claims::new()), Err(ClaimRefusal::SubjectMismatch));
    }
}
