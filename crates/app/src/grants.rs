//! Whether what grants something is what the vault wrote: the cluster's integrity key, opened, and what it vouches for.
//!
//! A row that makes somebody an admin can be written by anybody who can write a node's disk. So a role or a token grants only
//! what the MAC in its row is over, and the key of that MAC is wrapped by key management. Until this node has that key, no
//! token counts here. A row that isn't authentic counts as none, and the log and the audit log say so.
//!
//! Not found out is a row that was authentic once: an older one of the same name, put back, is believed again. So is a row
//! that is gone.

mod key;
mod mark;
mod signed_row;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_crypto::{IntegrityKey, OneTimeCode};

pub(crate) use key::{make_integrity_key, open_integrity_key};
pub(crate) use mark::TOKEN_BYTES;
pub(crate) use signed_row::SignedRow;

use hyperion_vault_telemetry::throttle::LogThrottle;

use crate::error::AppError;
use crate::ports::View;

/// All that a caller learns while no token counts.
const CLOSED: &str = "key management unavailable: roles and tokens can't be checked yet";

/// What vouches for roles and tokens on this node. Closed at first.
#[derive(Default)]
pub struct GrantVerifier {
    key: OnceLock<IntegrityKey>,
    in_force: AtomicBool,
    /// Why the latest try to put it in force failed.
    fault: Mutex<Option<String>>,
    altered: AtomicU64,
    throttle: LogThrottle,
}

/// A row that was altered, by its name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlteredRow {
    Role(String),
    Token(String),
    Policy(String),
    /// By its accessor.
    ServiceToken(String),
    /// Of a login method: by its mount and its own name.
    AuthSetting(String),
}

impl AlteredRow {
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            AlteredRow::Role(name)
            | AlteredRow::Token(name)
            | AlteredRow::Policy(name)
            | AlteredRow::ServiceToken(name)
            | AlteredRow::AuthSetting(name) => name,
        }
    }

    /// What the audit log says of it.
    #[must_use]
    pub fn detail(&self) -> &'static str {
        match self {
            AlteredRow::Role(_) => "altered role row",
            AlteredRow::Token(_) => "altered token row",
            AlteredRow::Policy(_) => "altered policy row",
            AlteredRow::ServiceToken(_) => "altered service token row",
            AlteredRow::AuthSetting(_) => "altered login setting row",
        }
    }
}

impl GrantVerifier {
    /// Grants can be made and checked from here on; the first key is the one that stays.
    pub fn open(&self, key: IntegrityKey) {
        self.key.get_or_init(|| key);
    }

    /// Tokens count from here on.
    pub(crate) fn put_in_force(&self) {
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner) = None;
        self.in_force.store(true, Ordering::Release);
    }

    /// Tokens don't count yet, for this reason.
    pub(crate) fn note_fault(&self, reason: String) {
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason);
    }

    /// Why the latest try to have tokens count failed, for people; absent before any, and once they do.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        self.fault.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether tokens count on this node.
    #[must_use]
    pub fn are_in_force(&self) -> bool {
        self.in_force.load(Ordering::Acquire)
    }

    /// # Errors
    /// [`AppError::Unavailable`] while no token counts.
    pub(crate) fn check_in_force(&self) -> Result<(), AppError> {
        if self.are_in_force() { Ok(()) } else { Err(self.closed()) }
    }

    /// The MAC over what a row is to grant.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub fn mac(&self, granted: &[u8]) -> Result<GrantMac, AppError> {
        Ok(self.key()?.mac(granted))
    }

    /// As [`IntegrityKey::code_for`].
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub(crate) fn code_for(&self, place: &[u8]) -> Result<OneTimeCode, AppError> {
        Ok(self.key()?.code_for(place))
    }

    /// Marks random bytes as a token that this vault issued.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub(crate) fn mark(&self, token: &mut [u8; TOKEN_BYTES]) -> Result<(), AppError> {
        mark::mark(self.key()?, token);
        Ok(())
    }

    /// Whether these are the bytes of a token that this vault issued, whatever became of it.
    pub(crate) fn is_marked(&self, token: &[u8; TOKEN_BYTES]) -> bool {
        self.key.get().is_some_and(|key| mark::is_marked(key, token))
    }

    /// Verifies a row's MAC, and raises an alarm if it is wrong.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub(crate) fn is_authentic(&self, row: &impl SignedRow) -> Result<bool, AppError> {
        let is_authentic = row.is_authentic(self.key()?);
        if !is_authentic {
            self.alarm(&row.label());
        }
        Ok(is_authentic)
    }

    pub(crate) fn is_authentic_bearer(&self, bearer: &Bearer) -> Result<bool, AppError> {
        match bearer {
            Bearer::Named(token) => self.is_authentic(&**token),
            Bearer::Service(token) => self.is_authentic(&**token),
        }
    }

    /// Returns the row, or `None` if it was altered.
    pub(crate) fn authentic<R: SignedRow>(&self, row: R) -> Result<Option<R>, AppError> {
        Ok(self.is_authentic(&row)?.then_some(row))
    }

    /// Verifies the result of a lookup, for callers that must not mistake an altered row for a missing one.
    pub(crate) fn verified<R: SignedRow>(&self, found: Option<R>) -> Result<Option<R>, AppError> {
        match found {
            Some(row) if !self.is_authentic(&row)? => Err(AppError::internal(row.label().detail())),
            found => Ok(found),
        }
    }

    /// All rows that were altered. Blocking: it reads every role, token, policy and setting of a login method.
    ///
    /// # Errors
    /// [`AppError`] before the integrity key is open, or when the state can't be read. The latter counts as one row.
    pub(crate) fn find_altered(&self, view: &View) -> Result<Vec<AlteredRow>, AppError> {
        let altered = signed_row::altered_rows(self.key()?, &**view);
        self.altered.store(altered.as_ref().map_or(1, |rows| rows.len() as u64), Ordering::Relaxed);
        Ok(altered?)
    }

    /// How many rows were found altered when all were last looked at.
    #[must_use]
    pub fn altered(&self) -> u64 {
        self.altered.load(Ordering::Relaxed)
    }

    fn key(&self) -> Result<&IntegrityKey, AppError> {
        self.key.get().ok_or_else(|| self.closed())
    }

    fn closed(&self) -> AppError {
        let reason = self.fault().unwrap_or_else(|| "the cluster's integrity key is not open yet".to_owned());
        AppError::unavailable(CLOSED, reason)
    }

    /// Rows come to be used often: one line for each now and then is enough.
    fn alarm(&self, row: &AlteredRow) {
        let (name, what) = (row.name(), row.detail());
        if self.throttle.allows(&format!("{what} {name}")) {
            tracing::error!(name, "{what}: somebody else than the vault wrote it, and it grants nothing");
        }
    }
}
