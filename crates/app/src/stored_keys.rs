//! The keys that a master key wraps: the data key of each version, and the integrity key. Mount keys are versions.

use std::fmt;
use std::time::Duration;

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::{SealedVersion, VersionNumber};
use hyperion_vault_core::state::table::meta::{self, WrappedIntegrityKey};
use hyperion_vault_core::state::table::versions;
use hyperion_vault_core::state::table::wraps::{self, Wrap};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::wrap::KeyVersion;
use hyperion_vault_kms::{EncryptionContext, KeyProvider, KmsError, Outage, WrappedDataKey};

const PAGE_KEYS: usize = 256;
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
/// Consecutive throttled calls for one key before giving up.
const THROTTLED_CALLS_MAX: u32 = 30;

/// What a wrapped key belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeyOwner {
    IntegrityKey,
    Version(SecretName, VersionNumber),
}

pub(crate) struct StoredKey {
    pub(crate) owner: KeyOwner,
    pub(crate) wrapped: WrappedDataKey,
    pub(crate) context: EncryptionContext,
}

impl KeyOwner {
    pub(crate) fn load(&self, rows: &dyn Rows) -> Result<Option<StoredKey>, StateFault> {
        Ok(match self {
            KeyOwner::IntegrityKey => {
                let stored = meta::integrity_key(rows)?.zip(meta::cluster(rows)?);
                stored.map(|(key, cluster)| StoredKey::of_integrity_key(&key, &cluster.id))
            }
            KeyOwner::Version(name, number) => versions::get(rows, name, *number)?
                .map(|version| StoredKey::of_version(name, *number, &version.sealed)),
        })
    }
}

impl From<Wrap> for KeyOwner {
    fn from(wrap: Wrap) -> KeyOwner {
        KeyOwner::Version(wrap.name, wrap.version)
    }
}

impl fmt::Display for KeyOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyOwner::IntegrityKey => f.write_str("the integrity key"),
            KeyOwner::Version(name, _) if name.is_engine_key() => f.write_str("the key of a secrets engine"),
            KeyOwner::Version(name, number) => write!(f, "secret {name} version {}", number.get()),
        }
    }
}

impl StoredKey {
    pub(crate) fn of_version(name: &SecretName, number: VersionNumber, sealed: &SealedVersion) -> StoredKey {
        StoredKey {
            owner: KeyOwner::Version(name.clone(), number),
            wrapped: WrappedDataKey {
                key_id: sealed.kms_key_id.clone(),
                bytes: sealed.wrapped_data_key.clone(),
            },
            context: EncryptionContext::for_version(name, number),
        }
    }

    pub(crate) fn of_integrity_key(key: &WrappedIntegrityKey, cluster_id: &[u8; 16]) -> StoredKey {
        StoredKey {
            owner: KeyOwner::IntegrityKey,
            wrapped: WrappedDataKey { key_id: key.kms_key_id.clone(), bytes: key.wrapped.clone() },
            context: EncryptionContext::for_integrity_key(cluster_id),
        }
    }

    /// Unwraps and discards the key, and waits while the KMS throttles. `keys` must not be cached.
    pub(crate) async fn test(&self, keys: &dyn KeyProvider) -> Result<(), KmsError> {
        let mut calls = 1;
        loop {
            match keys.unwrap_data_key(&self.wrapped, &self.context).await.map(drop) {
                Err(KmsError::Unavailable { outage: Outage::Throttled, .. })
                    if calls < THROTTLED_CALLS_MAX =>
                {
                    calls += 1
                }
                result => return result,
            }
            tokio::time::sleep(THROTTLED_PAUSE).await;
        }
    }
}

pub(crate) fn key_version(wrapped: &WrappedDataKey) -> KeyVersion {
    KeyVersion { key_id: wrapped.key_id.clone(), version: wrapped.key_version() }
}

/// Reads all stored keys of one view, a page at a time.
#[derive(Default)]
pub(crate) struct KeyPages {
    last: Option<Wrap>,
    is_done: bool,
}

impl KeyPages {
    pub(crate) fn next(&mut self, rows: &dyn Rows) -> Result<Option<Vec<StoredKey>>, StateFault> {
        if self.is_done {
            return Ok(None);
        }
        let integrity_key = self.last.is_none().then_some(KeyOwner::IntegrityKey);
        let page = wraps::all(rows, self.last.as_ref(), PAGE_KEYS)?;
        (self.last, self.is_done) = (page.last().cloned(), page.len() < PAGE_KEYS);
        let owners = integrity_key.into_iter().chain(page.into_iter().map(KeyOwner::from));
        owners.filter_map(|owner| owner.load(rows).transpose()).collect::<Result<_, _>>().map(Some)
    }
}

/// Tells an operator whose master key no longer opens the stored keys what can still be saved.
/// `/readyz` shows it to anyone, so it must not reveal whether there is a recovery key.
pub(crate) const RESCUE_ADVICE: &str = "Nothing is lost if you bring back the original key or version, or if another node \
    still has it. Otherwise, if you have a recovery key, stop a node and run `hyperion-vault backup recover --data-dir`. \
    Without one, only values in the key cache of a running node can be saved: read them now, before any restart";
