//! The rows of a Transit mount. A key has one row for its settings and one for each version.
//!
//! Restoring a cluster backup only adds keys and versions. Replacing them would make newer ciphertexts unreadable.

use std::ops::RangeInclusive;

use hyperion_vault_engine::{EngineError, Host, OnRestore, PAGE_ROWS_MAX, Revision, Table, Transaction};

use crate::key::Key;
use crate::version::Version;

/// A [`Key`] by name. The deadline is its next scheduled rotation, which pauses in a copy of the cluster: the copy would
/// otherwise give the original's version numbers to other keys.
pub(crate) const KEYS: Table = Table { is_external: true, ..table(0, "keys", OnRestore::Keep) };
/// A [`Version`] by `name/key ID/number`.
pub(crate) const VERSIONS: Table = table(1, "versions", OnRestore::Keep);
/// The names that may have versions to delete. See [`crate::sweep`].
pub(crate) const SWEEPS: Table = table(2, "sweeps", OnRestore::Keep);
/// One row, with the settings of the mount.
pub(crate) const SETTINGS: Table = table(3, "settings", OnRestore::Replace);
/// One row, with the [`Version`] that unwraps imported keys.
pub(crate) const WRAPPING_KEY: Table = table(4, "wrapping_key", OnRestore::Keep);
pub(crate) const TABLES: &[Table] = &[KEYS, VERSIONS, SWEEPS, SETTINGS, WRAPPING_KEY];

/// The key of the row in a table that has only one.
pub(crate) const ONLY_ROW: &str = "mount";

const fn table(id: u8, name: &'static str, on_restore: OnRestore) -> Table {
    Table { id, name, on_restore, is_external: false }
}

/// The number is padded so that byte order is numeric order.
pub(crate) fn version_row(name: &str, key: &Key, number: u32) -> String {
    format!("{name}/{}/{number:010}", key.id)
}

/// A key as of one snapshot, or with changes that are not yet committed.
#[derive(PartialEq, Eq)]
pub(crate) struct NamedKey<'a> {
    pub(crate) name: &'a str,
    pub(crate) key: Key,
    /// `None` for a new key.
    pub(crate) revision: Option<Revision>,
}

impl<'a> NamedKey<'a> {
    pub(crate) fn load(host: &dyn Host, name: &'a str) -> Result<Option<NamedKey<'a>>, EngineError> {
        let Some(row) = host.get(&KEYS, name)? else { return Ok(None) };
        let mut key: Key = row.decode()?;
        while let Some(number) = later_version(host, name, &key)? {
            key.latest_version = number;
        }
        Ok(Some(NamedKey { name, key, revision: Some(row.revision) }))
    }

    pub(crate) fn require(host: &dyn Host, name: &'a str) -> Result<NamedKey<'a>, EngineError> {
        NamedKey::load(host, name)?
            .ok_or_else(|| EngineError::missing(format!("no existing key named {name} could be found")))
    }

    pub(crate) fn version_row(&self, number: u32) -> String {
        version_row(self.name, &self.key, number)
    }

    pub(crate) fn find_version(
        &self,
        host: &dyn Host,
        number: u32,
    ) -> Result<Option<(Version, Revision)>, EngineError> {
        let Some(row) = host.get(&VERSIONS, &self.version_row(number))? else { return Ok(None) };
        Ok(Some((row.decode()?, row.revision)))
    }

    pub(crate) fn version(&self, host: &dyn Host, number: u32) -> Result<(Version, Revision), EngineError> {
        self.find_version(host, number)?.ok_or_else(|| {
            EngineError::Invalid(format!("version {number} of key {} does not exist", self.name))
        })
    }

    /// Skips the gaps that restoring several cluster backups of a trimmed key can leave.
    pub(crate) fn versions(
        &self,
        host: &dyn Host,
        numbers: RangeInclusive<u32>,
    ) -> impl Iterator<Item = Result<(u32, Version), EngineError>> {
        numbers.filter_map(move |number| {
            Some(self.find_version(host, number).transpose()?.map(|(version, _)| (number, version)))
        })
    }

    /// Starts a transaction that writes the settings.
    pub(crate) fn put(&self) -> Result<Transaction, EngineError> {
        self.key.validate()?;
        Transaction::default().put(&KEYS, self.name, self.revision, &self.key, self.key.next_rotation())
    }

    /// Commits the settings, with `version` as the new row of the latest version.
    pub(crate) async fn commit_latest(&self, host: &dyn Host, version: &Version) -> Result<(), EngineError> {
        let row = self.version_row(self.key.latest_version);
        host.commit(self.put()?.put(&VERSIONS, &row, None, version, None)?).await.map(drop)
    }

    pub(crate) async fn append(&mut self, host: &dyn Host, version: &Version) -> Result<(), EngineError> {
        let next = self.key.latest_version.checked_add(1);
        self.key.latest_version =
            next.ok_or_else(|| EngineError::invalid("the key has no version numbers left"))?;
        self.key.rotated_at_ms = version.created_at_ms;
        self.commit_latest(host, version).await
    }
}

/// Returns a version above `latest_version`. Restoring a newer cluster backup adds these, but keeps the key's row.
fn later_version(host: &dyn Host, name: &str, key: &Key) -> Result<Option<u32>, EngineError> {
    let latest = version_row(name, key, key.latest_version);
    let prefix = latest.trim_end_matches(|c: char| c.is_ascii_digit());
    let Some(row) = host.list(&VERSIONS, prefix, Some(&latest), PAGE_ROWS_MAX)?.pop() else {
        return Ok(None);
    };
    let number = row.strip_prefix(prefix).and_then(|number| number.parse().ok());
    let number = number.filter(|number| *number > key.latest_version);
    number.map(Some).ok_or_else(|| EngineError::Internal(format!("invalid version row {row}")))
}
