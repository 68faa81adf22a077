//! The keys that a master key wraps: the integrity key, the branch keys, and the data key of each version, which may be
//! under a branch key instead. Mount keys are versions.

use std::fmt;
use std::time::Duration;

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::{SealedVersion, VersionNumber};
use hyperion_vault_core::state::table::branch_keys::{self, BranchKey};
use hyperion_vault_core::state::table::meta::{self, WrappedIntegrityKey};
use hyperion_vault_core::state::table::versions;
use hyperion_vault_core::state::table::wraps::{self, Wrap};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::wrap::{BranchKeyId, KeyVersion};
use hyperion_vault_kms::{EncryptionContext, KeyProvider, KmsError, Outage, WrappedDataKey};

use crate::state::scan::PAGE_ROWS;

const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
/// Consecutive throttled calls for one key before giving up.
const THROTTLED_CALLS_MAX: u32 = 30;

/// What a wrapped key belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyOwner {
    IntegrityKey,
    BranchKey(BranchKeyId),
    Version(SecretName, VersionNumber),
}

pub struct StoredKey {
    pub owner: KeyOwner,
    pub wrapped: WrappedDataKey,
    pub context: EncryptionContext,
}

impl KeyOwner {
    pub fn load(&self, rows: &dyn Rows) -> Result<Option<StoredKey>, StateFault> {
        Ok(match self {
            KeyOwner::IntegrityKey => {
                let stored = meta::integrity_key(rows)?.zip(meta::cluster(rows)?);
                stored.map(|(key, cluster)| StoredKey::of_integrity_key(&key, &cluster.id))
            }
            KeyOwner::BranchKey(id) => branch_keys::get(rows, *id)?.as_ref().map(StoredKey::of_branch_key),
            KeyOwner::Version(name, number) => versions::get(rows, name, *number)?
                .map(|version| StoredKey::of_version(name, *number, &version.sealed)),
        })
    }
}

/// Returns the owners of the keys that belong to the cluster and not to a version.
pub fn cluster_keys(rows: &dyn Rows) -> Result<Vec<KeyOwner>, StateFault> {
    let branch_keys = branch_keys::all(rows)?.into_iter().map(|key| KeyOwner::BranchKey(key.id));
    Ok(std::iter::once(KeyOwner::IntegrityKey).chain(branch_keys).collect())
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
            KeyOwner::BranchKey(id) => write!(f, "the key {id}"),
            KeyOwner::Version(name, _) if name.is_engine_key() => f.write_str("the key of a secrets engine"),
            KeyOwner::Version(name, number) => write!(f, "secret {name} version {}", number.get()),
        }
    }
}

impl StoredKey {
    pub fn of_version(name: &SecretName, number: VersionNumber, sealed: &SealedVersion) -> StoredKey {
        StoredKey {
            owner: KeyOwner::Version(name.clone(), number),
            wrapped: WrappedDataKey {
                key_id: sealed.kms_key_id.clone(),
                bytes: sealed.wrapped_data_key.clone(),
            },
            context: EncryptionContext::for_version(name, number),
        }
    }

    pub fn of_integrity_key(key: &WrappedIntegrityKey, cluster_id: &[u8; 16]) -> StoredKey {
        StoredKey {
            owner: KeyOwner::IntegrityKey,
            wrapped: WrappedDataKey { key_id: key.kms_key_id.clone(), bytes: key.wrapped.clone() },
            context: EncryptionContext::for_integrity_key(cluster_id),
        }
    }

    pub fn of_branch_key(key: &BranchKey) -> StoredKey {
        StoredKey {
            owner: KeyOwner::BranchKey(key.id),
            wrapped: WrappedDataKey { key_id: key.kms_key_id.clone(), bytes: key.wrapped.clone() },
            context: EncryptionContext::for_branch_key(key.id),
        }
    }

    /// Returns the master key version that this key depends on, directly or through one of `branch_keys`.
    pub fn master_key(&self, branch_keys: &[BranchKey]) -> KeyVersion {
        let id = BranchKeyId::parse(&self.wrapped.key_id);
        match branch_keys.iter().find(|key| Some(key.id) == id) {
            Some(branch_key) => key_version(&StoredKey::of_branch_key(branch_key).wrapped),
            None => key_version(&self.wrapped),
        }
    }

    /// Unwraps and discards the key, and waits while the KMS throttles. `keys` must not be cached.
    pub async fn test(&self, keys: &dyn KeyProvider) -> Result<(), KmsError> {
        self.material(keys).await.map(drop)
    }

    /// Like [`StoredKey::test`], and returns the ID of the key material if the KMS reports one.
    pub async fn material(&self, keys: &dyn KeyProvider) -> Result<Option<String>, KmsError> {
        let mut calls = 1;
        loop {
            match keys.key_material(&self.wrapped, &self.context).await {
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

pub fn key_version(wrapped: &WrappedDataKey) -> KeyVersion {
    KeyVersion { key_id: wrapped.key_id.clone(), version: wrapped.key_version() }
}

/// Reads all stored keys of one view, a page at a time.
#[derive(Default)]
pub struct KeyPages {
    last: Option<Wrap>,
    is_done: bool,
}

impl KeyPages {
    pub fn next(&mut self, rows: &dyn Rows) -> Result<Option<Vec<StoredKey>>, StateFault> {
        if self.is_done {
            return Ok(None);
        }
        let of_cluster = if self.last.is_none() { cluster_keys(rows)? } else { Vec::new() };
        let page = wraps::all(rows, self.last.as_ref(), PAGE_ROWS)?;
        (self.last, self.is_done) = (page.last().cloned(), page.len() < PAGE_ROWS);
        let owners = of_cluster.into_iter().chain(page.into_iter().map(KeyOwner::from));
        owners.filter_map(|owner| owner.load(rows).transpose()).collect::<Result<_, _>>().map(Some)
    }
}

/// Tells an operator whose master key no longer opens the stored keys what can still be saved.
/// `/readyz` shows it to anyone, so it must not reveal whether there is a recovery key.
pub const RESCUE_ADVICE: &str = "Nothing is lost if you bring back the original key or version, or if another node \
    still has it. Otherwise, if you have a recovery key, stop a node and run `hyperion-vault backup recover --data-dir`. \
    Without one, only values in the key cache of a running node can be saved: read them now, before any restart";
