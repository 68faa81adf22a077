//! Signs JWTs for login tests.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use serde_json::{Value, json};

pub(crate) struct JwtIssuer(KeyPair);

impl JwtIssuer {
    pub(crate) fn generate() -> JwtIssuer {
        JwtIssuer(KeyPair::generate_for(&PKCS_ED25519).unwrap())
    }

    pub(crate) fn public_key_pem(&self) -> String {
        self.0.public_key_pem()
    }

    /// Returns a JWT that is valid until 2100.
    pub(crate) fn sign(&self, mut claims: Value) -> String {
        claims["exp"] = json!(4_102_444_800_u64);
        let parts = [json!({"alg": "EdDSA", "typ": "JWT"}), claims];
        let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(self.0.sign(message.as_bytes()).unwrap()))
    }
}
