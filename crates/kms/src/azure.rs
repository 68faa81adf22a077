//! The provider for an RSA key in Azure Key Vault or Managed HSM.
//!
//! A wrap gets the newest version's public key, encrypts locally and has the vault sign the result, as [`RsaMasterKey`]
//! describes. An unwrap checks that signature before the vault decrypts. Each thus uses the private key once, which is
//! what an HSM limits.
//!
//! Azure's disaster recovery restores a key at another address, with the same name, versions and material. The provider
//! therefore unwraps a key of its name whatever address the stored ID has. It calls only its own address, and the signature
//! shows whether the key there is the same.

mod client;
mod key;
mod refusal;
mod versions;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_cloud::azure::Identity;
use hyperion_vault_cloud::excerpt;
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_crypto::{DataKey, EncryptionContext, RsaMasterKey};
use lru::LruCache;
use parking_lot::Mutex;

use self::client::{Client, JsonWebKey, KeyBundle, decode, faulty};
pub use self::key::{AzureKey, are_copies};
use self::versions::Versions;
use crate::http::identity_of;
use crate::observe::Operation;
use crate::provider::{
    Backend, GeneratedDataKey, KeyProvider, KmsError, LatestWrap, ProviderKind, WrappedDataKey,
};

/// Azure advises against more than 500 versions of a key.
const PUBLIC_KEYS_MAX: NonZeroUsize = NonZeroUsize::MIN.saturating_add(511);
/// What a version must permit before it wraps. Azure cannot enforce `wrapKey` on a local wrap, so the provider does.
const KEY_OPERATIONS: [&str; 3] = ["wrapKey", "unwrapKey", "sign"];
const HSM_KEY_TYPE: &str = "RSA-HSM";
const NO_COPY: &str = "The data key was wrapped at another address. Unless the configured key was restored from there, \
    name the key at that address in VAULT_AZURE_PREVIOUS_KEYS";
const LOST_KEY: &str = "If the master key is a restored copy of this key, remove this key from \
    VAULT_AZURE_PREVIOUS_KEYS, or give `server init` the option --unset VAULT_AZURE_PREVIOUS_KEYS";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AzureConfig {
    pub key: AzureKey,
    pub identity: Identity,
}

/// A key provider for the versions of one key.
pub struct AzureProvider {
    key: AzureKey,
    client: Client,
    /// By stored key ID. A version's key never changes.
    public_keys: Mutex<LruCache<String, Arc<RsaMasterKey>>>,
    versions: Versions,
    latest_wrap: Mutex<Option<LatestWrap>>,
    entropy: Arc<dyn Entropy>,
    clock: Arc<dyn Clock>,
}

impl AzureProvider {
    /// Makes no network requests and reads no file. Errors surface on the first call.
    #[must_use]
    pub fn new(config: AzureConfig, entropy: Arc<dyn Entropy>, clock: Arc<dyn Clock>) -> AzureProvider {
        let AzureConfig { key, identity } = config;
        AzureProvider {
            client: Client::new(&key, identity),
            key,
            public_keys: Mutex::new(LruCache::new(PUBLIC_KEYS_MAX)),
            versions: Versions::default(),
            latest_wrap: Mutex::default(),
            entropy,
            clock,
        }
    }

    /// Whether the newest version is in an HSM, which allows far fewer calls than a software key.
    pub async fn is_hsm_protected(&self) -> Result<bool, KmsError> {
        Ok(self.client.get(None).await?.key.kty == HSM_KEY_TYPE)
    }

    /// Returns the address and the version in a stored ID. Refuses a key of another name. Stored data thus chooses nothing
    /// but the version that is called.
    fn locate<'a>(&self, key_id: &'a str) -> Result<(AzureKey, &'a str), KmsError> {
        self.key.namesake_in(key_id).ok_or_else(|| KmsError::not_configured(key_id))
    }

    /// Gets `version`, or the newest one, and checks and caches it. Its stored ID has the address of `stored_as`.
    async fn fetch(&self, version: Option<&str>, stored_as: &AzureKey) -> Result<Version, KmsError> {
        let bundle = self.client.get(version).await?;
        let described = &bundle.key;
        let url = self.key.url();
        let named = AzureKey::parse(&described.kid).ok().filter(|named| named.url() == url);
        let found = named.as_ref().and_then(AzureKey::named_version);
        let Some(found) = found.filter(|found| version.is_none_or(|version| version == *found)) else {
            let kid = excerpt(&described.kid);
            let detail =
                format!("the vault calls {url} by another ID, {kid}; configure the key under that URL");
            return Err(KmsError::Misconfigured { detail });
        };
        if described.kty != "RSA" && described.kty != HSM_KEY_TYPE {
            let key_type = excerpt(&described.kty);
            let detail =
                format!("{url}/{found} has the key type {key_type}; use a key of type RSA or RSA-HSM");
            return Err(KmsError::Misconfigured { detail });
        }
        let public_key = public_key(stored_as.id_of(found), described)
            .ok_or_else(|| faulty(url, "the response has no RSA public key of at least 2048 bits"))?;
        self.public_keys.lock().put(public_key.key_id().to_owned(), Arc::clone(&public_key));
        self.versions.note(found, bundle.attributes);
        Ok(Version { id: found.to_owned(), public_key, bundle })
    }

    /// Always asks the vault, so that no node goes on wrapping under a version that is about to be retired.
    async fn wrapping_version(&self, stored_as: &AzureKey) -> Result<Version, KmsError> {
        let mut version = self.fetch(None, stored_as).await?;
        let now = self.clock.now();
        if version.bundle.attributes.is_pending(now)
            && let Some(active) = self.versions.newest_active(&self.client, now).await?
        {
            version = self.fetch(Some(&active), stored_as).await?;
        }
        *self.latest_wrap.lock() = Some(LatestWrap {
            key_id: self.key.id_of(&version.id),
            expires_at: version.bundle.attributes.expires_at(),
            rotation_delay: Duration::ZERO,
            settles_in: Duration::ZERO,
        });
        let described = &version.bundle.key;
        let is_missing = |operation: &&str| !described.key_ops.iter().any(|permitted| permitted == operation);
        let missing: Vec<_> = KEY_OPERATIONS.into_iter().filter(is_missing).collect();
        if missing.is_empty() {
            return Ok(version);
        }
        let detail = format!(
            "the key version {} does not permit {}; add that to its permitted operations",
            described.kid,
            missing.join(" and ")
        );
        Err(KmsError::Misconfigured { detail })
    }

    /// Returns the public key and the version for a stored ID.
    async fn verifying_key<'a>(&self, key_id: &'a str) -> Result<(Arc<RsaMasterKey>, &'a str), KmsError> {
        let cached = self.public_keys.lock().get(key_id).cloned();
        if let Some((public_key, (_, version))) = cached.zip(key_id.rsplit_once('/')) {
            return Ok((public_key, version));
        }
        let (stored_as, version) = self.locate(key_id)?;
        match self.fetch(Some(version), &stored_as).await {
            Ok(fetched) => Ok((fetched.public_key, version)),
            Err(error @ KmsError::Misconfigured { .. }) if stored_as != self.key => {
                Err(error.with_advice(&format!("{NO_COPY} ({})", stored_as.url())))
            }
            Err(error) => Err(error),
        }
    }

    async fn wrap(
        &self,
        key: &DataKey,
        context: &EncryptionContext,
        stored_as: &AzureKey,
    ) -> Result<WrappedDataKey, KmsError> {
        let version = self.wrapping_version(stored_as).await?;
        let master = &version.public_key;
        let key_id = master.key_id();
        let ciphertext = version.encrypt(key, context)?;
        let signature = self.client.sign(&version.id, &master.digest_to_sign(&ciphertext, context)).await?;
        let bytes = master.join(&ciphertext, &signature, context);
        let bytes =
            bytes.ok_or_else(|| faulty(key_id, "the vault's signature does not match its public key"))?;
        Ok(WrappedDataKey { key_id: key_id.to_owned(), bytes })
    }

    /// The test key needs no signature, because it is never stored.
    async fn unwrap_test_key(&self) -> Result<(), KmsError> {
        let version = self.fetch(None, &self.key).await?;
        let key = DataKey::init_with(|key| self.entropy.fill(key));
        let ciphertext = version.encrypt(&key, &EncryptionContext::for_probe())?;
        self.client.unwrap_key(&version.id, &ciphertext).await.map(drop)
    }
}

/// One version of the key, as the vault has just described it.
struct Version {
    id: String,
    public_key: Arc<RsaMasterKey>,
    bundle: KeyBundle,
}

impl Version {
    fn encrypt(&self, key: &DataKey, context: &EncryptionContext) -> Result<Vec<u8>, KmsError> {
        let ciphertext = self.public_key.encrypt(key, context);
        ciphertext.ok_or_else(|| faulty(self.public_key.key_id(), "the public key is unusable"))
    }
}

fn public_key(key_id: String, described: &JsonWebKey) -> Option<Arc<RsaMasterKey>> {
    let modulus = decode(described.n.as_deref()?)?;
    let exponent = decode(described.e.as_deref()?)?;
    RsaMasterKey::new(key_id, &modulus, &exponent).map(Arc::new)
}

impl KeyProvider for AzureProvider {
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
        Box::pin(async move {
            let WrappedDataKey { key_id, bytes } = wrapped;
            let tampered = |reason| KmsError::Tampered { detail: format!("{reason} (key {key_id})") };
            let (master, version) = self.verifying_key(key_id).await?;
            let ciphertext = master.authenticate(bytes, context);
            let ciphertext = ciphertext
                .ok_or_else(|| tampered("the master key has not signed it for this encryption context"))?;
            let plaintext = self.client.unwrap_key(version, ciphertext).await?;
            RsaMasterKey::data_key(&plaintext, context)
                .ok_or_else(|| tampered("it belongs to another encryption context"))
        })
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(wrapped.moved(self, self, context))
    }
}

impl Backend for AzureProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Azure
    }

    /// Once a version has been found here, its former address is not called again.
    fn handles(&self, key_id: &str) -> bool {
        self.key.version_in(key_id).is_some() || self.public_keys.lock().contains(key_id)
    }

    fn may_have_copy(&self, key_id: &str) -> bool {
        self.key.namesake_in(key_id).is_some_and(|(stored_as, _)| stored_as != self.key)
    }

    fn test_unwrap(&self) -> Option<BoxFuture<'_, Result<(), KmsError>>> {
        Some(Box::pin(async { self.unwrap_test_key().await.map_err(|error| error.with_advice(LOST_KEY)) }))
    }

    fn latest_wrap(&self) -> Option<LatestWrap> {
        self.latest_wrap.lock().clone()
    }

    /// Keeps the address of `key_id`, so that a member that still has the key at that address can unwrap the result.
    fn generate_data_key_under<'a>(
        &'a self,
        key_id: &'a str,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            let (stored_as, _) = self.locate(key_id)?;
            if stored_as != self.key {
                // A key that merely has the same name lacks this version.
                self.verifying_key(key_id).await?;
            }
            let plaintext = DataKey::init_with(|key| self.entropy.fill(key));
            let wrapped = self.wrap(&plaintext, context, &stored_as).await?;
            Ok(GeneratedDataKey { plaintext, wrapped })
        })
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(self.wrap(key, context, &self.key))
    }

    fn permission(&self, operation: Operation) -> &'static str {
        match operation {
            Operation::Generate | Operation::Wrap | Operation::CurrentKey => "get, sign",
            Operation::Unwrap => "get, unwrapKey",
            Operation::Rewrap => "get, unwrapKey, sign",
        }
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.client.tokens().renew_if_due() })
    }

    fn caller(&self) -> BoxFuture<'_, Option<String>> {
        Box::pin(identity_of(self.client.tokens()))
    }
}
