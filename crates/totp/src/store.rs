//! The row of a key, with its current and earlier versions. Times are Unix seconds.

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{EngineError, Host, OnRestore, Revision, Table, Transaction};
use serde::{Deserialize, Serialize};

use crate::generator::Generator;

/// A [`Key`] by name.
pub(crate) const KEYS: Table = Table { id: 0, name: "keys", on_restore: OnRestore::Keep, is_external: false };
const EARLIER_VERSIONS_MAX: usize = 10;

#[derive(Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) current: Version,
    /// Newest first.
    earlier: Vec<Version>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) number: u64,
    pub(crate) created_at: u64,
    pub(crate) generator: Generator,
    /// How many time steps a code may be early or late.
    pub(crate) skew: u64,
    /// When the key first had this seed.
    pub(crate) seed_since: u64,
    /// The end of the last time step for which a code of this seed was accepted.
    pub(crate) used_until: u64,
    /// Wrong codes since the last right one.
    #[serde(default)]
    pub(crate) failures: u32,
    /// No code is checked before this time.
    #[serde(default)]
    pub(crate) locked_until: u64,
}

pub(crate) fn unix_seconds(time: Timestamp) -> u64 {
    time.as_unix_ms() / 1_000
}

impl Key {
    pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Option<(Key, Revision)>, EngineError> {
        host.get(&KEYS, name)?.map(|row| Ok((row.decode()?, row.revision))).transpose()
    }

    pub(crate) fn require(host: &dyn Host, name: &str) -> Result<(Key, Revision), EngineError> {
        Key::load(host, name)?.ok_or_else(|| EngineError::missing(format!("unknown key: {name}")))
    }

    /// Newest first.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Version> {
        [&self.current].into_iter().chain(&self.earlier)
    }

    pub(crate) async fn commit(
        &self,
        host: &dyn Host,
        name: &str,
        expected: Option<Revision>,
    ) -> Result<(), EngineError> {
        host.commit(Transaction::default().put(&KEYS, name, expected, self, None)?).await.map(drop)
    }

    /// Creates the key or adds a version. Repeating a write changes nothing, so it cannot push out earlier seeds.
    pub(crate) async fn write(
        host: &dyn Host,
        name: &str,
        generator: Generator,
        skew: u64,
    ) -> Result<(), EngineError> {
        let now = unix_seconds(host.present_time());
        let mut new = Version {
            number: 1,
            created_at: now,
            generator,
            skew,
            seed_since: now,
            used_until: 0,
            failures: 0,
            locked_until: 0,
        };
        let Some((mut key, revision)) = Key::load(host, name)? else {
            return Key { current: new, earlier: Vec::new() }.commit(host, name, None).await;
        };
        if key.current.generator == new.generator && key.current.skew == skew {
            return Ok(());
        }
        if let Some(same) = key.versions().find(|version| version.generator.seed == new.generator.seed) {
            new.seed_since = same.seed_since;
            new.used_until = same.used_until;
            new.failures = same.failures;
            new.locked_until = same.locked_until;
        }
        new.number = key.current.number + 1;
        key.earlier.insert(0, std::mem::replace(&mut key.current, new));
        key.earlier.truncate(EARLIER_VERSIONS_MAX);
        key.commit(host, name, Some(revision)).await
    }
}
