//! The storage of records that contain a credential of an outside system.
//!
//! A restore must not replace a working credential with an older one, whether the newer one is in the cluster or in the
//! backup. Such a record is therefore stored under a key that includes the age of its credential. A restore keeps the rows
//! of both sides, the last key wins, and the next write removes the others. A row in an index table lists the record,
//! serializes its writes and carries its deadline.

use hyperion_vault_core::time::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{EngineError, Host, PAGE_ROWS_MAX, Revision, Table, Transaction};

/// Limits the old versions that one write removes. Each restore adds at most one.
const REMOVED_VERSIONS_MAX: usize = 64;

/// A record that contains a credential. Both of its tables need [`OnRestore::Keep`](crate::OnRestore::Keep).
pub trait Versioned: Serialize + DeserializeOwned + Send + Sync {
    const INDEX: &'static Table;
    const VERSIONS: &'static Table;
    /// See [`Transaction::allows_large_values`].
    const IS_LARGE: bool = false;

    /// Returns when the credential was set. It must increase with each new one.
    fn set_at(&self) -> Timestamp;

    fn deadline(&self) -> Option<Timestamp>;
}

pub struct Stored<T> {
    pub name: String,
    /// The revision of the index row, or `None` if the record is new.
    pub revision: Option<Revision>,
    pub value: T,
}

impl<T: Versioned> Stored<T> {
    #[must_use]
    pub fn new(name: &str, value: T) -> Stored<T> {
        Stored { name: name.to_owned(), revision: None, value }
    }

    pub fn load(host: &dyn Host, name: &str) -> Result<Option<Stored<T>>, EngineError> {
        let Some(index) = host.get(T::INDEX, name)? else { return Ok(None) };
        let missing = || EngineError::Internal(format!("{} has no version of {name}", T::VERSIONS.name));
        let key = version_keys::<T>(host, name)?.pop().ok_or_else(missing)?;
        let value = host.get(T::VERSIONS, &key)?.ok_or_else(missing)?.decode()?;
        Ok(Some(Stored { name: name.to_owned(), revision: Some(index.revision), value }))
    }

    /// Loads the record once it passes `check` at the current time, for example after a rotation has ended. Returns the
    /// error of `check` if the request cannot wait that long.
    pub async fn load_when(
        host: &dyn Host,
        name: &str,
        check: fn(&T, Timestamp) -> Result<(), EngineError>,
    ) -> Result<Option<Stored<T>>, EngineError> {
        loop {
            let Some(stored) = Self::load(host, name)? else { return Ok(None) };
            let Err(error) = check(&stored.value, host.now()) else { return Ok(Some(stored)) };
            if !host.wait().await? {
                return Err(error);
            }
        }
    }

    /// Commits the record together with `transaction`, unless it has changed since it was loaded.
    pub async fn save(&mut self, host: &dyn Host, transaction: Transaction) -> Result<(), EngineError> {
        let set_at = self.value.set_at().as_unix_ms();
        let now = host.now().as_unix_ms();
        let key = format!("{}/{set_at:016x}-{now:016x}", self.name);
        let replaced = host.get(T::VERSIONS, &key)?.map(|row| row.revision);
        let transaction = self
            .remove_versions(host, transaction, Some(&key))?
            .put(T::VERSIONS, &key, replaced, &self.value, None)?
            .put(T::INDEX, &self.name, self.revision, &(), self.value.deadline())?;
        let transaction = Transaction { allows_large_values: T::IS_LARGE, ..transaction };
        self.revision = Some(host.commit(transaction).await?);
        Ok(())
    }

    pub async fn delete(&self, host: &dyn Host, transaction: Transaction) -> Result<(), EngineError> {
        let Some(revision) = self.revision else { return Ok(()) };
        let transaction = self.remove_versions(host, transaction, None)?;
        host.commit(transaction.delete(T::INDEX, &self.name, revision)).await.map(drop)
    }

    /// Makes `transaction` fail if the record has changed since it was loaded.
    #[must_use]
    pub fn require(&self, transaction: Transaction) -> Transaction {
        transaction.require(T::INDEX, &self.name, self.revision)
    }

    fn remove_versions(
        &self,
        host: &dyn Host,
        mut transaction: Transaction,
        kept: Option<&str>,
    ) -> Result<Transaction, EngineError> {
        let keys = version_keys::<T>(host, &self.name)?;
        for key in keys.iter().rev().filter(|key| Some(key.as_str()) != kept).take(REMOVED_VERSIONS_MAX) {
            if let Some(row) = host.get(T::VERSIONS, key)? {
                transaction = transaction.delete(T::VERSIONS, key, row.revision);
            }
        }
        Ok(transaction)
    }
}

fn version_keys<T: Versioned>(host: &dyn Host, name: &str) -> Result<Vec<String>, EngineError> {
    host.list(T::VERSIONS, &format!("{name}/"), None, PAGE_ROWS_MAX)
}
