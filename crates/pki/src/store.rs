//! The rows of a PKI mount. Times in them are Unix seconds.
//!
//! A restore only adds keys, issuers, certificates and revocations, and returns roles and settings to the backup's state.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{EngineError, Host, OnRestore, Revision, Table};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::acme;

pub(crate) const ROLES: Table = table(0, "roles", OnRestore::Replace);
/// One row for each [`Setting`](crate::settings::Setting).
pub(crate) const SETTINGS: Table = table(1, "settings", OnRestore::Replace);
/// By an ID that is a hash of the certificate, so that no import or restore can duplicate one.
pub(crate) const ISSUERS: Table = table(2, "issuers", OnRestore::Keep);
/// By an ID that is a hash of the public key.
pub(crate) const KEYS: Table = table(3, "keys", OnRestore::Keep);
/// One row, which every change of the [`Catalog`](crate::catalog::Catalog) writes.
pub(crate) const DEFAULTS: Table = table(4, "defaults", OnRestore::Keep);
/// By serial number.
pub(crate) const CERTIFICATES: Table = table(5, "certificates", OnRestore::Keep);
/// By `authority/serial number`.
pub(crate) const REVOCATIONS: Table = table(6, "revocations", OnRestore::Keep);
/// The time of an issuer's revocation, by its ID. The row outlives the issuer. If the mount has its key or its
/// parent's, a second row by that `authority/serial number` tells the [other mounts](crate::hierarchy).
pub(crate) const REVOKED_ISSUERS: Table = table(7, "revoked_issuers", OnRestore::Keep);
/// One row, with the current [`Period`](crate::crl::Period). The deadline starts the next.
pub(crate) const CRL_PERIOD: Table = table(8, "crl_periods", OnRestore::Keep);
/// One row, with the progress of tidying. The deadline continues it.
pub(crate) const TIDY: Table = table(9, "tidy_runs", OnRestore::Keep);
/// Apart from the other settings, because restoring `disable` would undo every revocation.
pub(crate) const CRL_SETTINGS: Table = table(10, "crl_settings", OnRestore::Keep);
/// The deleted and purged issuers whose keys the mount had, by ID. They tell which revocations apply to a certificate.
pub(crate) const FORMER_ISSUERS: Table = table(11, "former_issuers", OnRestore::Keep);
pub(crate) const TABLES: &[Table] = &[
    ROLES,
    SETTINGS,
    ISSUERS,
    KEYS,
    DEFAULTS,
    CERTIFICATES,
    REVOCATIONS,
    REVOKED_ISSUERS,
    CRL_PERIOD,
    TIDY,
    CRL_SETTINGS,
    FORMER_ISSUERS,
    acme::CONFIG,
    acme::ACCOUNTS,
    acme::ACCOUNT_KEYS,
    acme::BINDINGS,
    acme::NONCES,
    acme::ORDERS,
    acme::USAGE,
];

/// The key of the row in a table that has only one.
pub(crate) const ONLY_ROW: &str = "mount";
/// The rows that a scan handles before it lets other requests run. Their deletions fit in one transaction.
pub(crate) const SCAN_ROWS: usize = 250;

const fn table(id: u8, name: &'static str, on_restore: OnRestore) -> Table {
    Table { id, name, on_restore, is_external: false }
}

pub(crate) fn now(host: &dyn Host) -> u64 {
    // Rounds down, because verifiers reject a CRL from the future.
    host.present_time().as_unix_ms() / 1_000
}

/// Certificates that ended before this time have expired, even if the clocks have just jumped.
pub(crate) fn settled(host: &dyn Host) -> u64 {
    host.settled_time().as_unix_ms() / 1_000
}

pub(crate) fn timestamp(unix_seconds: u64) -> Timestamp {
    Timestamp::EPOCH.plus(Seconds::new(unix_seconds))
}

pub(crate) fn find<T: DeserializeOwned>(
    host: &dyn Host,
    table: &Table,
    key: &str,
) -> Result<Option<T>, EngineError> {
    host.get(table, key)?.map(|row| row.decode()).transpose()
}

/// Returns the default if there is no row.
pub(crate) fn load<T: DeserializeOwned + Default>(
    host: &dyn Host,
    table: &Table,
    key: &str,
) -> Result<(T, Option<Revision>), EngineError> {
    let Some(row) = host.get(table, key)? else { return Ok((T::default(), None)) };
    Ok((row.decode()?, Some(row.revision)))
}

pub(crate) fn revision(host: &dyn Host, table: &Table, key: &str) -> Result<Option<Revision>, EngineError> {
    Ok(host.get(table, key)?.map(|row| row.revision))
}

/// Visits every key with the prefix, in one snapshot.
pub(crate) async fn scan(
    host: &dyn Host,
    table: &Table,
    prefix: &str,
    mut visit: impl FnMut(&str) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut after: Option<String> = None;
    loop {
        let mut page = host.list(table, prefix, after.as_deref(), SCAN_ROWS)?;
        page.iter().try_for_each(|key| visit(key))?;
        if page.len() < SCAN_ROWS {
            return Ok(());
        }
        after = page.pop();
        tokio::task::yield_now().await;
    }
}

/// Public bytes in a row.
#[derive(Clone)]
pub(crate) struct Base64(pub(crate) Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Base64, D::Error> {
        STANDARD.decode(<&str>::deserialize(deserializer)?).map(Base64).map_err(D::Error::custom)
    }
}
