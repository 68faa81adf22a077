//! Parses an issuer's public keys and verifies JWT signatures.

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;
use serde_json::Value;

use super::JWT_BYTES_MAX;
use super::claims::Claims;

/// Maximum keys read from a JWKS. Issuers rarely publish more than ten.
const KEYS_MAX: usize = 128;
/// Sizes of uncompressed P-256 and P-384 points (SEC 1, section 2.3.3).
const P256_POINT_BYTES: usize = 65;
const P384_POINT_BYTES: usize = 97;

/// An error parsing a JWT or verifying its signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum KeyError {
    #[error("the token is not a valid signed JWT")]
    Malformed,
    #[error("the token exceeds {} KiB; configure the issuer to include fewer claims or groups", JWT_BYTES_MAX / 1024)]
    TooLong,
    #[error("the token's signing algorithm is not allowed")]
    Algorithm,
    /// The issuer may have rotated its keys.
    #[error("the token's signature does not match any of the issuer's keys")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
}

/// A JWT whose header is parsed but whose signature is not yet verified.
pub(super) struct UnverifiedJwt<'a> {
    text: &'a str,
    algorithm: Algorithm,
    key_id: Option<String>,
}

impl<'a> UnverifiedJwt<'a> {
    /// Parses the header and checks that its algorithm is allowed.
    pub(super) fn parse(text: &'a str, allowed: &[Algorithm]) -> Result<UnverifiedJwt<'a>, KeyError> {
        // Input from a file or pipe often ends in a newline.
        let text = text.trim_ascii();
        if text.len() > JWT_BYTES_MAX {
            return Err(KeyError::TooLong);
        }
        // Unsigned tokens (`alg: none`) fail to decode here.
        let header = decode_header(text).map_err(|_| KeyError::Malformed)?;
        if header.alg.family() == AlgorithmFamily::Hmac || !allowed.contains(&header.alg) {
            return Err(KeyError::Algorithm);
        }
        Ok(UnverifiedJwt { text, algorithm: header.alg, key_id: header.kid })
    }
}

/// The keys of one issuer.
pub(super) struct KeySet(Vec<PublicKey>);

struct PublicKey {
    id: Option<String>,
    /// The key's `alg` restriction, if any.
    algorithm: Option<Algorithm>,
    /// The algorithms supported by this key type.
    algorithms: &'static [Algorithm],
    key: DecodingKey,
}

/// A JWK Set (RFC 7517, section 5).
#[derive(Deserialize)]
struct Jwks {
    keys: Vec<Value>,
}

impl KeySet {
    /// Parses PEM keys. Returns `None` if any is not a supported public key.
    pub(super) fn from_pem(pems: &[String]) -> Option<KeySet> {
        let key = |pem: &String| {
            // Reject private keys so that the operator notices the mistake.
            if !pem.contains("PUBLIC KEY-----") || pem.contains("PRIVATE") {
                return None;
            }
            let parsers = [DecodingKey::from_rsa_pem, DecodingKey::from_ec_pem, DecodingKey::from_ed_pem];
            let key = parsers.iter().find_map(|parser| parser(pem.trim().as_bytes()).ok())?;
            Some(PublicKey { id: None, algorithm: None, algorithms: supported_algorithms(&key)?, key })
        };
        pems.iter().map(key).collect::<Option<_>>().map(KeySet)
    }

    /// Parses a JWK Set, ignoring unsupported key types as RFC 7517 recommends.
    pub(super) fn from_jwks(json: &[u8]) -> Option<KeySet> {
        let published: Jwks = serde_json::from_slice(json).ok()?;
        let keys = published.keys.into_iter().take(KEYS_MAX).filter_map(public_key);
        Some(KeySet(keys.collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the claims if any key verifies the signature.
    pub(super) fn verify(&self, presented: &UnverifiedJwt<'_>) -> Result<Claims, KeyError> {
        // Claims are validated separately, against the cluster clock.
        let mut validation = Validation::new(presented.algorithm);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        let mut is_known = false;
        for key in self.0.iter().filter(|key| key.may_have_signed(presented)) {
            is_known = true;
            if let Ok(token) = decode::<Claims>(presented.text, &key.key, &validation) {
                return Ok(token.claims);
            }
        }
        // Without a key ID, the token may be signed by a key that has not been fetched yet.
        let is_named = presented.key_id.is_some();
        Err(if is_known && is_named { KeyError::Signature } else { KeyError::UnknownKey })
    }
}

impl PublicKey {
    fn may_have_signed(&self, presented: &UnverifiedJwt<'_>) -> bool {
        let is_named = match (&self.id, &presented.key_id) {
            (Some(own), Some(named)) => own == named,
            // PEM keys have no IDs, and some issuers omit them.
            _ => true,
        };
        is_named
            && self.algorithm.is_none_or(|own| own == presented.algorithm)
            && self.algorithms.contains(&presented.algorithm)
    }
}

fn public_key(published: Value) -> Option<PublicKey> {
    let jwk: Jwk = serde_json::from_value(published).ok()?;
    if !matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature)) {
        return None;
    }
    let is_public = match &jwk.algorithm {
        AlgorithmParameters::RSA(_) => true,
        AlgorithmParameters::EllipticCurve(key) => {
            matches!(key.curve, EllipticCurve::P256 | EllipticCurve::P384)
        }
        AlgorithmParameters::OctetKeyPair(key) => key.curve == EllipticCurve::Ed25519,
        // A published symmetric key would let anyone sign tokens.
        _ => false,
    };
    let algorithm = match jwk.common.key_algorithm {
        None => None,
        Some(named) => Some(Algorithm::try_from(named).ok()?),
    };
    let key = DecodingKey::from_jwk(&jwk).ok().filter(|_| is_public)?;
    Some(PublicKey { id: jwk.common.key_id, algorithm, algorithms: supported_algorithms(&key)?, key })
}

fn supported_algorithms(key: &DecodingKey) -> Option<&'static [Algorithm]> {
    use Algorithm::{ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
    match key.family() {
        AlgorithmFamily::Hmac => None,
        AlgorithmFamily::Rsa => Some(&[RS256, RS384, RS512, PS256, PS384, PS512]),
        AlgorithmFamily::Ed => Some(&[EdDSA]),
        AlgorithmFamily::Ec => match key.try_get_as_bytes().ok()?.len() {
            P256_POINT_BYTES => Some(&[ES256]),
            P384_POINT_BYTES => Some(&[ES384]),
            _ => None,
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
pub(super) mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use jsonwebtoken::{EncodingKey, Header, encode};
    use serde_json::json;

    use super::super::ALGORITHMS;
    use super::*;

    /// The example Ed25519 key from RFC 8410, section 10.3.
    const PRIVATE_PEM: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n-----END PRIVATE KEY-----";
    const PUBLIC_PEM: &str = "-----BEGIN PUBLIC KEY-----\n\
        MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----";

    /// Signs a token with the test key.
    pub(in crate::logins::jwt) fn signed(kid: Option<&str>, claims: &Value) -> String {
        let header = Header { kid: kid.map(str::to_owned), ..Header::new(Algorithm::EdDSA) };
        encode(&header, claims, &EncodingKey::from_ed_pem(PRIVATE_PEM.as_bytes()).unwrap()).unwrap()
    }

    /// Returns a JWKS containing the test key.
    pub(in crate::logins::jwt) fn published(kid: &str) -> Vec<u8> {
        let key = DecodingKey::from_ed_pem(PUBLIC_PEM.as_bytes()).unwrap();
        published_as(kid, key.try_get_as_bytes().unwrap())
    }

    /// Returns a JWKS with a different key under `kid`.
    pub(in crate::logins::jwt) fn other_published(kid: &str) -> Vec<u8> {
        published_as(kid, &[7; 32])
    }

    fn published_as(kid: &str, key: &[u8]) -> Vec<u8> {
        let x = URL_SAFE_NO_PAD.encode(key);
        let key = json!({"kty": "OKP", "crv": "Ed25519", "x": x, "kid": kid, "use": "sig", "alg": "EdDSA"});
        let unsupported = json!({"kty": "post-quantum", "kid": kid});
        let secret = json!({"kty": "oct", "k": "c2VjcmV0", "kid": kid});
        serde_json::to_vec(&json!({"keys": [unsupported, secret, key]})).unwrap()
    }

    fn verified(keys: &KeySet, token: &str) -> Result<Claims, KeyError> {
        keys.verify(&UnverifiedJwt::parse(token, &ALGORITHMS)?)
    }

    #[test]
    fn verifies_with_pem_and_jwks() {
        let token = signed(Some("1"), &json!({"sub": "a"}));
        for keys in [KeySet::from_pem(&[PUBLIC_PEM.to_owned()]), KeySet::from_jwks(&published("1"))] {
            assert_eq!(verified(&keys.unwrap(), &token).unwrap()["sub"], "a");
        }
        let renamed = KeySet::from_jwks(&published("2")).unwrap();
        assert_eq!(verified(&renamed, &token), Err(KeyError::UnknownKey));
    }

    #[test]
    fn rejects_unsigned_or_malformed_tokens() {
        let keys = KeySet::from_pem(&[PUBLIC_PEM.to_owned()]).unwrap();
        let part = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let claims = part(json!({"sub": "a"}));
        let unsigned = format!("{}.{claims}.", part(json!({"alg": "none"})));
        assert_eq!(verified(&keys, &unsigned), Err(KeyError::Malformed));
        let secret = EncodingKey::from_secret(PUBLIC_PEM.as_bytes()).unwrap();
        let shared = encode(&Header::new(Algorithm::HS256), &json!({"sub": "a"}), &secret).unwrap();
        assert_eq!(verified(&keys, &shared), Err(KeyError::Algorithm));
        let token = signed(None, &json!({"sub": "a"}));
        let (rest, signature) = token.rsplit_once('.').unwrap();
        let (header, _) = rest.split_once('.').unwrap();
        let altered = format!("{header}.{}.{signature}", part(json!({"sub": "b"})));
        assert_eq!(verified(&keys, &altered), Err(KeyError::UnknownKey));
        let critical = part(json!({"alg": "EdDSA", "crit": ["new"], "new": 1}));
        assert!(verified(&keys, &format!("{critical}.{claims}.{signature}")).is_err());
        for nothing in ["", "\n", "a.b.c", "a"] {
            assert_eq!(verified(&keys, nothing), Err(KeyError::Malformed));
        }
        assert_eq!(verified(&keys, &"x".repeat(JWT_BYTES_MAX + 1)), Err(KeyError::TooLong));
    }

    /// Regression test: a trailing newline was parsed as part of the signature.
    #[test]
    fn ignores_surrounding_whitespace() {
        let keys = KeySet::from_pem(&[PUBLIC_PEM.to_owned()]).unwrap();
        let token = signed(None, &json!({"sub": "a"}));
        assert_eq!(verified(&keys, &format!(" {token}\r\n\n")).unwrap()["sub"], "a");
    }

    #[test]
    fn accepts_only_public_keys() {
        for bad in [PRIVATE_PEM, "none", "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----"] {
            assert!(KeySet::from_pem(&[PUBLIC_PEM.to_owned(), bad.to_owned()]).is_none(), "{bad}");
        }
        assert!(KeySet::from_jwks(b"<html>").is_none());
        assert!(KeySet::from_jwks(br#"{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}"#).unwrap().is_empty());
    }
}
