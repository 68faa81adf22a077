//! Parses an issuer's public keys and verifies JWT signatures.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::DecodingKey;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use x509_parser::pem::parse_x509_pem;

use super::algorithm::{Algorithm, KeyType};
use super::claims::Claims;
use crate::identity_provider::JWT_BYTES_MAX;

/// Maximum keys read from a JWKS. Issuers rarely publish more than ten.
const KEYS_MAX: usize = 128;
/// The values of `use` that mark a signing key. SPIFFE bundles use the second.
const SIGNING_USES: [&str; 2] = ["sig", "jwt-svid"];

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

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a verifier must understand (RFC 7515, section 4.1.11). None is supported.
    crit: Option<IgnoredAny>,
}

impl Header {
    /// Returns `None` unless the token has three parts and a signature.
    fn of(token: &str) -> Option<Header> {
        let [header, _, signature] = *token.split('.').collect::<Vec<_>>() else { return None };
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok().filter(|_| !signature.is_empty())
    }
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
        let header = Header::of(text).filter(|header| header.crit.is_none()).ok_or(KeyError::Malformed)?;
        let algorithm = Algorithm::parse(&header.alg).filter(|algorithm| allowed.contains(algorithm));
        Ok(UnverifiedJwt { text, algorithm: algorithm.ok_or(KeyError::Algorithm)?, key_id: header.kid })
    }
}

/// The keys of one issuer.
pub(super) struct KeySet(Vec<PublicKey>);

struct PublicKey {
    id: Option<String>,
    /// The key's `alg` restriction, if any.
    algorithm: Option<Algorithm>,
    key_type: KeyType,
    key: DecodingKey,
}

/// A JWK Set (RFC 7517, section 5).
#[derive(Deserialize)]
struct Jwks {
    /// Required. Issuers written in Go publish an empty list as `null`.
    #[serde(deserialize_with = "Option::deserialize")]
    keys: Option<Vec<Value>>,
}

/// The public parameters of a JWK (RFC 7518, section 6).
#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeySet {
    /// Parses public keys or certificates in PEM. Returns `None` if any has no supported public key.
    pub(super) fn from_pem(pems: &[String]) -> Option<KeySet> {
        let key = |pem: &String| {
            // Reject private keys so that the operator notices the mistake.
            if pem.contains("PRIVATE") {
                return None;
            }
            let pem = if pem.contains("PUBLIC KEY-----") { pem.clone() } else { key_of_certificate(pem)? };
            let parsers = [DecodingKey::from_rsa_pem, DecodingKey::from_ec_pem, DecodingKey::from_ed_pem];
            let key = parsers.iter().find_map(|parser| parser(pem.trim().as_bytes()).ok())?;
            Some(PublicKey { id: None, algorithm: None, key_type: KeyType::of(&key)?, key })
        };
        pems.iter().map(key).collect::<Option<_>>().map(KeySet)
    }

    /// Parses a JWK Set, ignoring unsupported key types as RFC 7517 recommends.
    ///
    /// A set may be empty, but one whose keys are all unusable is refused.
    pub(super) fn from_jwks(json: &[u8]) -> Option<KeySet> {
        let published = serde_json::from_slice::<Jwks>(json).ok()?.keys.unwrap_or_default();
        let is_empty = published.is_empty();
        let keys = Vec::from_iter(published.into_iter().take(KEYS_MAX).filter_map(public_key));
        (is_empty || !keys.is_empty()).then_some(KeySet(keys))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the claims if any key verifies the signature.
    pub(super) fn verify(&self, presented: &UnverifiedJwt<'_>) -> Result<Claims, KeyError> {
        let mut is_known = false;
        for key in self.0.iter().filter(|key| key.may_have_signed(presented)) {
            is_known = true;
            if let Some(claims) = presented.algorithm.verify(presented.text, &key.key) {
                return Ok(claims);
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
            && self.key_type == presented.algorithm.key_type
    }
}

/// Returns the certificate's public key in PEM. As in Vault, its names and validity are ignored.
fn key_of_certificate(pem: &str) -> Option<String> {
    let (_, pem) = parse_x509_pem(pem.trim().as_bytes()).ok()?;
    let key = STANDARD.encode(pem.parse_x509().ok()?.public_key().raw);
    Some(format!("-----BEGIN PUBLIC KEY-----\n{key}\n-----END PUBLIC KEY-----"))
}

fn public_key(published: Value) -> Option<PublicKey> {
    let jwk: Jwk = serde_json::from_value(published).ok()?;
    if jwk.usage.is_some_and(|usage| !SIGNING_USES.contains(&usage.as_str())) {
        return None;
    }
    let key = match (jwk.kty.as_str(), jwk.crv.as_deref()) {
        ("RSA", _) => DecodingKey::from_rsa_raw_components(&integer(&jwk.n?)?, &integer(&jwk.e?)?),
        ("EC", Some("P-256" | "P-384" | "P-521")) => {
            DecodingKey::from_ec_components(&jwk.x?, &jwk.y?).ok()?
        }
        ("OKP", Some("Ed25519")) => DecodingKey::from_ed_components(&jwk.x?).ok()?,
        // In particular, a published symmetric key would let anyone sign tokens.
        _ => return None,
    };
    let algorithm = match jwk.alg {
        None => None,
        Some(name) => Some(Algorithm::parse(&name)?),
    };
    Some(PublicKey { id: jwk.kid, algorithm, key_type: KeyType::of(&key)?, key })
}

/// Decodes a big-endian integer. Some libraries add padding, or a leading zero as a sign byte.
fn integer(text: &str) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
pub(super) mod tests {
    use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
    use serde_json::json;

    use super::super::algorithm::ALGORITHMS;
    use super::*;

    /// The example Ed25519 key from RFC 8410, section 10.3.
    const PRIVATE_PEM: &str = "-----BEGIN PRIVATE KEY-----\n\
        MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n-----END PRIVATE KEY-----";
    const PUBLIC_PEM: &str = "-----BEGIN PUBLIC KEY-----\n\
        MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----";

    /// Signs a token with the test key.
    pub(in crate::jwt) fn signed(kid: Option<&str>, claims: &Value) -> String {
        let header = Header { kid: kid.map(str::to_owned), ..Header::new(Algorithm::EdDSA) };
        encode(&header, claims, &EncodingKey::from_ed_pem(PRIVATE_PEM.as_bytes()).unwrap()).unwrap()
    }

    /// Returns a JWKS containing the test key.
    pub(in crate::jwt) fn published(kid: &str) -> Vec<u8> {
        let key = DecodingKey::from_ed_pem(PUBLIC_PEM.as_bytes()).unwrap();
        published_as(kid, key.try_get_as_bytes().unwrap())
    }

    /// Returns a JWKS with a different key under `kid`.
    pub(in crate::jwt) fn other_published(kid: &str) -> Vec<u8> {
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
        assert!(KeySet::from_jwks(br#"{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}"#).is_none());
        assert!(KeySet::from_jwks(b"{}").is_none());
        assert!(KeySet::from_jwks(br#"{"keys":null}"#).unwrap().is_empty());
    }
}
