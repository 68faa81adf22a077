//! Transit keys, and the operations that use them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::text::SecretText;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::engine::{Engine, Named};
use crate::error::invalid;
use crate::listing::text;
use crate::{Admin, AdminError, Body, Fields, Response, Result};

/// Ends the warning with which the creation of an existing key succeeds.
const EXISTED: &str = "already existed";

/// A Transit mount.
pub struct Transit<'a>(Engine<'a>);

/// The properties of a key that are fixed when it is created.
#[derive(Debug, Clone)]
pub struct NewKey {
    pub key_type: String,
    pub is_derived: bool,
    /// Implies `is_derived`.
    pub is_convergent: bool,
    /// The size of an HMAC key.
    pub size_bytes: Option<u64>,
}

/// `None` and `false` leave a setting unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeySettings {
    pub min_decryption_version: Option<u64>,
    pub min_encryption_version: Option<u64>,
    pub deletion_allowed: Option<bool>,
    /// Cannot be undone, and neither can `allow_plaintext_backup`.
    pub exportable: bool,
    pub allow_plaintext_backup: bool,
    pub rotation_period_secs: Option<u64>,
}

/// Selects a key for one operation.
#[derive(Debug, Clone, Copy)]
pub struct KeyUse<'a> {
    pub name: &'a str,
    /// Required by derived keys.
    pub context: Option<&'a [u8]>,
    /// Defaults to the latest. Ciphertexts and signatures name their own version.
    pub version: Option<u64>,
}

/// Must be the same for signing and verifying. `None` selects the server's default.
#[derive(Debug, Clone, Copy)]
pub struct SignatureScheme<'a> {
    pub hash: Option<&'a str>,
    /// Whether the input is already a digest.
    pub is_prehashed: bool,
    /// The RSA padding, `pss` or `pkcs1v15`.
    pub padding: Option<&'a str>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Ciphertext {
    pub ciphertext: String,
    pub key_version: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Signature {
    pub signature: String,
    pub key_version: u64,
}

#[derive(Deserialize)]
pub struct Plaintext {
    plaintext: SecretText,
}

#[derive(Deserialize)]
struct Verdict {
    valid: bool,
}

impl Plaintext {
    pub fn to_bytes(&self) -> Result<Zeroizing<Vec<u8>>> {
        let bytes = STANDARD.decode(self.plaintext.expose()).map(Zeroizing::new);
        bytes.map_err(|_| invalid("the server returned a plaintext that is not base64"))
    }

    /// The plaintext is in base64, as in the API.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        Body::default().with_secret("plaintext", self.plaintext.expose()).to_bytes()
    }
}

impl KeySettings {
    fn body(&self) -> Body {
        Body::default()
            .with_optional("min_decryption_version", self.min_decryption_version)
            .with_optional("min_encryption_version", self.min_encryption_version)
            .with_optional("deletion_allowed", self.deletion_allowed)
            .with_optional("exportable", self.exportable.then_some(true))
            .with_optional("allow_plaintext_backup", self.allow_plaintext_backup.then_some(true))
            .with_optional("auto_rotate_period", self.rotation_period_secs)
    }
}

impl KeyUse<'_> {
    fn body(&self) -> Body {
        Body::default()
            .with_optional("context", self.context.map(|context| STANDARD.encode(context)))
            .with_optional("key_version", self.version)
    }

    fn cipher_body(&self, associated_data: Option<&[u8]>) -> Body {
        self.body().with_optional("associated_data", associated_data.map(|data| STANDARD.encode(data)))
    }

    fn signature_body(&self, input: &[u8], scheme: SignatureScheme<'_>) -> Body {
        self.body()
            .with_secret("input", &encode(input))
            .with_optional("hash_algorithm", scheme.hash)
            .with_optional("prehashed", scheme.is_prehashed.then_some(true))
            .with_optional("signature_algorithm", scheme.padding)
    }
}

impl Admin {
    /// Makes no request.
    pub fn transit<'a>(&'a self, mount: &'a str) -> Result<Transit<'a>> {
        Engine::new(self, "transit", mount).map(Transit)
    }
}

impl Transit<'_> {
    /// Only the settings that the API accepts at creation apply: export, backup and rotation.
    pub async fn create_key(&self, name: &str, new: &NewKey, settings: &KeySettings) -> Result<()> {
        let body = settings
            .body()
            .with("type", new.key_type.as_str())
            .with("derived", new.is_derived || new.is_convergent)
            .with("convergent_encryption", new.is_convergent)
            .with_optional("key_size", new.size_bytes);
        let response = self.0.send_quietly(PathVerb::Write, "keys/{}", key(name), Some(&body)).await?;
        if response.warnings().iter().any(|warning| warning.contains(EXISTED)) {
            return Err(AdminError::Exists { item: key(name).to_string() });
        }
        response.warnings().iter().for_each(|warning| self.0.admin.warn(warning));
        Ok(())
    }

    pub async fn keys(&self) -> Result<Vec<String>> {
        self.0.list("keys").await
    }

    /// Describes a key. The result has no secret key material.
    pub async fn key(&self, name: &str) -> Result<Fields> {
        self.0.call(PathVerb::Read, "keys/{}", key(name), None).await
    }

    /// Returns the public key of the latest version: PEM for RSA and ECDSA, and base64 for Ed25519.
    pub async fn public_key(&self, name: &str) -> Result<String> {
        let fields = self.key(name).await?;
        let latest = || fields.get("keys")?.get(fields.get("latest_version")?.to_string())?.as_object();
        match latest().map(|version| text(version, "public_key")) {
            None | Some("") => {
                Err(invalid(format!("key {name} is symmetric or derived, so it has no public key")))
            }
            Some(public_key) => Ok(public_key.to_owned()),
        }
    }

    /// Returns the new version, if the server reports it.
    pub async fn rotate_key(&self, name: &str) -> Result<Option<u64>> {
        let response = self.change(PathVerb::Write, "keys/{}/rotate", name, Some(&Body::default())).await?;
        Ok(response.field("latest_version").and_then(|version| version.text().parse().ok()))
    }

    pub async fn configure_key(&self, name: &str, settings: &KeySettings) -> Result<()> {
        self.change(PathVerb::Write, "keys/{}/config", name, Some(&settings.body())).await.map(drop)
    }

    pub async fn delete_key(&self, name: &str) -> Result<()> {
        self.change(PathVerb::Delete, "keys/{}", name, None).await.map(drop)
    }

    pub async fn encrypt(
        &self,
        key: KeyUse<'_>,
        plaintext: &[u8],
        associated_data: Option<&[u8]>,
    ) -> Result<Ciphertext> {
        let body = key.cipher_body(associated_data).with_secret("plaintext", &encode(plaintext));
        self.compute("encrypt/{}", key.name, &body).await
    }

    pub async fn decrypt(
        &self,
        key: KeyUse<'_>,
        ciphertext: &str,
        associated_data: Option<&[u8]>,
    ) -> Result<Plaintext> {
        let body = key.cipher_body(associated_data).with("ciphertext", ciphertext);
        self.compute("decrypt/{}", key.name, &body).await
    }

    /// Encrypts a ciphertext again under another version, without returning the plaintext.
    pub async fn rewrap(
        &self,
        key: KeyUse<'_>,
        ciphertext: &str,
        associated_data: Option<&[u8]>,
    ) -> Result<Ciphertext> {
        let body = key.cipher_body(associated_data).with("ciphertext", ciphertext);
        self.compute("rewrap/{}", key.name, &body).await
    }

    pub async fn sign(
        &self,
        key: KeyUse<'_>,
        input: &[u8],
        scheme: SignatureScheme<'_>,
    ) -> Result<Signature> {
        self.compute("sign/{}", key.name, &key.signature_body(input, scheme)).await
    }

    pub async fn verify(
        &self,
        key: KeyUse<'_>,
        input: &[u8],
        signature: &str,
        scheme: SignatureScheme<'_>,
    ) -> Result<bool> {
        let body = key.signature_body(input, scheme).with("signature", signature);
        self.compute("verify/{}", key.name, &body).await.map(|verdict: Verdict| verdict.valid)
    }

    async fn change(&self, verb: PathVerb, route: &str, name: &str, body: Option<&Body>) -> Result<Response> {
        self.0.send(verb, route, key(name), body).await.map_err(|error| missing_key(error, name))
    }

    async fn compute<T: DeserializeOwned>(&self, route: &str, name: &str, body: &Body) -> Result<T> {
        let result = self.0.call(PathVerb::Write, route, key(name), Some(body)).await;
        result.map_err(|error| missing_key(error, name))
    }
}

fn key(name: &str) -> Named<'_> {
    Named { noun: "key", name }
}

fn missing_key(error: AdminError, name: &str) -> AdminError {
    error.missing_if(ErrorCode::NotFound, key(name))
}

fn encode(bytes: &[u8]) -> Zeroizing<String> {
    Zeroizing::new(STANDARD.encode(bytes))
}
