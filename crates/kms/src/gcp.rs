//! The provider for Google Cloud KMS.
//!
//! The encryption context is the additional authenticated data. The stored key ID names the version that encrypted, but Cloud
//! KMS neither needs nor reports the version when it decrypts. A wrong one would go unnoticed, and make a version look unused.
//! So a wrapped key is [`FORMAT`], a tag that binds the key ID to the data key, and Google's ciphertext.

mod client;
mod failure;
mod key;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cloud::gcp::{self, Credentials};
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_crypto::{DataKey, EncryptionContext, KEY_BYTES};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use self::client::{Call, Client};
pub use self::key::GcpKey;
use crate::http::identity_of;
use crate::observe::Operation;
use crate::provider::{
    Backend, GeneratedDataKey, KeyProvider, KmsError, LatestWrap, ProviderKind, WrappedDataKey,
};

const FORMAT: u8 = 1;
const TAG_BYTES: usize = 16;
const TAG_LABEL: &[u8] = b"hyperion-vault/gcp-key-version/v1";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GcpConfig {
    pub key: GcpKey,
    /// The base URL of Cloud KMS, without a final slash.
    pub endpoint: String,
    pub credentials: gcp::Config,
    /// How long after a change of the primary version Google may still encrypt with the previous one.
    pub rotation_delay: Duration,
}

/// A key provider backed by one key in Cloud KMS. It calls no other key, whatever a stored ID says.
pub struct GcpProvider {
    client: Client,
    entropy: Arc<dyn Entropy>,
    rotation_delay: Duration,
    /// The stored ID of the version that encrypted last, and since when no other has.
    latest_version: Mutex<Option<(String, Instant)>>,
}

impl GcpProvider {
    /// Makes no network requests and reads no file. Errors surface on the first call.
    #[must_use]
    pub fn new(config: GcpConfig, entropy: Arc<dyn Entropy>, clock: Arc<dyn Clock>) -> GcpProvider {
        let GcpConfig { key, endpoint, credentials, rotation_delay } = config;
        let client = Client::new(key, endpoint, Credentials::new(credentials, clock));
        GcpProvider { client, entropy, rotation_delay, latest_version: Mutex::default() }
    }

    fn note_version(&self, key_id: &str) {
        let mut latest = self.latest_version.lock();
        if latest.as_ref().is_none_or(|(known, _)| known != key_id) {
            *latest = Some((key_id.to_owned(), Instant::now()));
        }
    }

    async fn unwrap(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        let WrappedDataKey { key_id, bytes } = wrapped;
        if !self.handles(key_id) {
            return Err(KmsError::not_configured(key_id));
        }
        let tampered = |reason: &str| KmsError::Tampered { detail: format!("{reason} (key {key_id})") };
        let parts = bytes.strip_prefix(&[FORMAT]).and_then(<[u8]>::split_first_chunk::<TAG_BYTES>);
        let (tag, ciphertext) = parts.ok_or_else(|| tampered("it has an unknown format"))?;
        let plaintext = self.client.decrypt(key_id, ciphertext, &context.encode()).await?;
        let key = <&[u8; KEY_BYTES]>::try_from(plaintext.as_slice())
            .map_err(|_| tampered("it is not a data key"))?;
        let key = DataKey::from_bytes(key);
        match version_tag(&key, key_id) == tag {
            true => Ok(key),
            false => Err(tampered("it was not wrapped by the recorded version")),
        }
    }
}

impl KeyProvider for GcpProvider {
    fn generate_data_key<'a>(
        &'a self,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(GeneratedDataKey::wrapped_by(self, &*self.entropy, context))
    }

    fn unwrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<DataKey, KmsError>> {
        Box::pin(self.unwrap(wrapped, context))
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(wrapped.moved(self, self, context))
    }
}

impl Backend for GcpProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Gcp
    }

    fn handles(&self, key_id: &str) -> bool {
        self.client.key.has_version(key_id)
    }

    /// Only Google can make a ciphertext, so this sends an invalid one. A caller without the permission gets another error.
    fn test_unwrap(&self) -> Option<BoxFuture<'_, Result<(), KmsError>>> {
        Some(Box::pin(async {
            let key = self.client.key.to_string();
            match self.client.decrypt(&key, &[0; KEY_BYTES], &EncryptionContext::for_probe().encode()).await {
                Err(KmsError::Tampered { .. }) => Ok(()),
                result => result.map(drop),
            }
        }))
    }

    fn latest_wrap(&self) -> Option<LatestWrap> {
        let (key_id, since) = self.latest_version.lock().clone()?;
        let settles_in = self.rotation_delay.saturating_sub(since.elapsed());
        Some(LatestWrap { key_id, expires_at: None, rotation_delay: self.rotation_delay, settles_in })
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            let (key_id, ciphertext) = self.client.encrypt(key.expose(), &context.encode()).await?;
            self.note_version(&key_id);
            let bytes = [vec![FORMAT], version_tag(key, &key_id), ciphertext].concat();
            Ok(WrappedDataKey { key_id, bytes })
        })
    }

    fn permission(&self, operation: Operation) -> &'static str {
        match operation {
            Operation::Generate | Operation::Wrap | Operation::CurrentKey => Call::Encrypt.permission(),
            Operation::Unwrap => Call::Decrypt.permission(),
            Operation::Rewrap => "cloudkms.cryptoKeyVersions.useToDecrypt and useToEncrypt",
        }
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.client.tokens().renew_if_due() })
    }

    fn caller(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(identity_of(self.client.tokens()))
    }
}

/// Truncation rules out a length extension.
fn version_tag(key: &DataKey, key_id: &str) -> Vec<u8> {
    let digest =
        Sha256::new().chain_update(TAG_LABEL).chain_update(key.expose()).chain_update(key_id).finalize();
    digest.into_iter().take(TAG_BYTES).collect()
}
