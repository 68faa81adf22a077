//! The accepted JWT signature algorithms (RFC 7518, section 3.1), which never include `none` or HMAC.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_crypto::is_valid_es512;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation, decode};

use super::claims::Claims;

/// Sizes of uncompressed curve points (SEC 1, section 2.3.3).
const P256_POINT_BYTES: usize = 65;
const P384_POINT_BYTES: usize = 97;
const P521_POINT_BYTES: usize = 133;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyType {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
}

impl KeyType {
    /// Returns `None` for a symmetric key or an unsupported curve.
    pub(super) fn of(key: &DecodingKey) -> Option<KeyType> {
        match key.family() {
            AlgorithmFamily::Hmac => None,
            AlgorithmFamily::Rsa => Some(KeyType::Rsa),
            AlgorithmFamily::Ed => Some(KeyType::Ed25519),
            AlgorithmFamily::Ec => match key.try_get_as_bytes().ok()?.len() {
                P256_POINT_BYTES => Some(KeyType::P256),
                P384_POINT_BYTES => Some(KeyType::P384),
                P521_POINT_BYTES => Some(KeyType::P521),
                _ => None,
            },
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Algorithm {
    pub name: &'static str,
    pub key_type: KeyType,
}

const ES512: Algorithm = Algorithm { name: "ES512", key_type: KeyType::P521 };

pub(super) const ALGORITHMS: [Algorithm; 10] = [
    Algorithm { name: "RS256", key_type: KeyType::Rsa },
    Algorithm { name: "RS384", key_type: KeyType::Rsa },
    Algorithm { name: "RS512", key_type: KeyType::Rsa },
    Algorithm { name: "PS256", key_type: KeyType::Rsa },
    Algorithm { name: "PS384", key_type: KeyType::Rsa },
    Algorithm { name: "PS512", key_type: KeyType::Rsa },
    Algorithm { name: "ES256", key_type: KeyType::P256 },
    Algorithm { name: "ES384", key_type: KeyType::P384 },
    ES512,
    Algorithm { name: "EdDSA", key_type: KeyType::Ed25519 },
];

impl Algorithm {
    pub(super) fn parse(name: &str) -> Option<Algorithm> {
        ALGORITHMS.into_iter().find(|algorithm| algorithm.name == name)
    }

    /// Returns the claims of `token` if `key` signed it with this algorithm.
    pub(super) fn verify(self, token: &str, key: &DecodingKey) -> Option<Claims> {
        if self == ES512 {
            return verify_es512(token, key);
        }
        // Claims are validated separately, against the cluster clock.
        let mut validation = Validation::new(self.name.parse().ok()?);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        decode(token, key, &validation).ok().map(|token| token.claims)
    }
}

fn verify_es512(token: &str, key: &DecodingKey) -> Option<Claims> {
    let (message, signature) = token.rsplit_once('.')?;
    let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
    let is_signed = is_valid_es512(key.try_get_as_bytes().ok()?, message.as_bytes(), &signature);
    is_signed.then(|| insecure_decode_claims(token).ok())?
}
