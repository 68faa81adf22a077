//! The tables of ACME, and what their rows share. Stored times are Unix seconds.
//!
//! A restore keeps the state of clients, so it neither loses an account nor revives a replaced or used key.

use aws_lc_rs::hmac;
use hyperion_vault_engine::{EngineError, Host, OnRestore, Revision, Table, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

pub(super) use crate::store::{load as load_or_default, now, timestamp};
use crate::x509::asn1::date;

pub(crate) const CONFIG: Table = Table { on_restore: OnRestore::Replace, ..kept(32, "acme_config") };
pub(crate) const ACCOUNTS: Table = kept(33, "acme_accounts");
/// An account's ID by `THUMBPRINT/DIRECTORY`.
pub(crate) const ACCOUNT_KEYS: Table = kept(34, "acme_account_keys");
/// By `ACCOUNT/ORDER`.
pub(crate) const ORDERS: Table = kept(35, "acme_orders");
pub(crate) const BINDINGS: Table = kept(36, "acme_binding_keys");
pub(crate) const NONCES: Table = kept(37, "acme_nonces");
pub(crate) const USAGE: Table = kept(38, "acme_usage");

pub(super) const DAY_SECS: u64 = 86_400;
/// The host repeats no handler that has committed something, and a signed request first commits its nonce.
pub(super) const ATTEMPTS_MAX: u32 = 32;

const fn kept(id: u8, name: &'static str) -> Table {
    Table { id, name, on_restore: OnRestore::Keep, is_external: false }
}

pub(super) fn load<T: DeserializeOwned>(
    host: &dyn Host,
    table: &Table,
    key: &str,
) -> Result<Option<(T, Revision)>, EngineError> {
    host.get(table, key)?.map(|row| Ok((row.decode()?, row.revision))).transpose()
}

/// Like [`load`], for an ID from a client, which may be too long for a key.
pub(super) fn load_by_id<T: DeserializeOwned>(
    host: &dyn Host,
    table: &Table,
    id: &str,
) -> Result<Option<(T, Revision)>, EngineError> {
    if id.is_empty() || id.len() > hyperion_vault_engine::KEY_BYTES_MAX {
        Ok(None)
    } else {
        load(host, table, id)
    }
}

pub(super) fn rfc3339(unix_seconds: u64) -> String {
    date(unix_seconds).to_string()
}

/// Returns 128 random bits as text that is also valid base64url.
pub(super) fn random_id(host: &dyn Host) -> String {
    let mut bytes = [0; 16];
    host.entropy().fill(&mut bytes);
    format!("{:032x}", u128::from_be_bytes(bytes))
}

/// Commits one change at a time, so that changes to shared rows conflict only between nodes.
#[derive(Default)]
pub(super) struct Writer(tokio::sync::Mutex<()>);

impl Writer {
    /// Commits the transaction that `plan` derives from the latest state, and plans again after a conflict.
    pub(super) async fn change<T: Send, E: From<EngineError> + Send>(
        &self,
        host: &dyn Host,
        plan: impl Fn() -> Result<(Transaction, T), E> + Send,
    ) -> Result<T, E> {
        let _turn = self.0.lock().await;
        host.catch_up().await?;
        for _ in 0..ATTEMPTS_MAX {
            let (transaction, value) = plan()?;
            if transaction.steps.is_empty() || try_commit(host, transaction).await? {
                return Ok(value);
            }
        }
        Err(EngineError::Conflict.into())
    }
}

/// Returns false after a conflict.
pub(super) async fn try_commit(host: &dyn Host, transaction: Transaction) -> Result<bool, EngineError> {
    match host.commit(transaction).await {
        Err(EngineError::Conflict) => Ok(false),
        result => result.map(|_| true),
    }
}

#[derive(Default)]
pub(super) struct MacKey(Zeroizing<[u8; 32]>);

impl MacKey {
    pub(super) fn generate(host: &dyn Host) -> MacKey {
        let mut key = MacKey::default();
        host.entropy().fill(key.0.as_mut_slice());
        // Encoded, a key that began with a hyphen would look like an option on a client's command line.
        let [first, ..] = &mut *key.0;
        *first &= 0x7f;
        key
    }

    pub(super) fn for_algorithm(&self, algorithm: hmac::Algorithm) -> hmac::Key {
        hmac::Key::new(algorithm, self.expose())
    }

    pub(super) fn expose(&self) -> &[u8] {
        self.0.as_slice()
    }
}

impl Serialize for MacKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (*self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for MacKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<MacKey, D::Error> {
        <[u8; 32]>::deserialize(deserializer).map(|bytes| MacKey(Zeroizing::new(bytes)))
    }
}
