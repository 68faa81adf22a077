//! Signs and verifies the rows that grant access, using the cluster's integrity key.
//!
//! Anyone with write access to a node's disk could forge an admin role or token. Each such row therefore carries a MAC
//! whose key is wrapped by the KMS. A node accepts no tokens until it has unwrapped that key. A row that fails
//! verification grants nothing, and is reported in the server log and the audit log.
//!
//! This does not detect a deleted row, or a rollback to an older row that was once valid.

mod cache;
mod follow;
mod key;
mod key_set;
mod mark;
mod pass;
mod projects;
mod signed_row;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use hyperion_vault_auth::Declaration;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::identity::StoredIdentity;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_crypto::{IntegrityKey, OneTimeCode};
use parking_lot::{Mutex, RwLock};

pub use cache::ScanCache;
pub use key::{generate_integrity_key, unwrap_integrity_key};
pub use key_set::{KeySet, Phase};
pub(crate) use mark::TOKEN_BYTES;
pub use pass::Pass;
pub(crate) use signed_row::SignedRow;

use hyperion_vault_telemetry::throttle::LogThrottle;

use crate::error::AppError;
use crate::ports::{Consensus, View};
use crate::state::derived::DerivedCache;
use crate::state::replica::request;

/// The error shown to clients until tokens can be verified.
const NOT_READY: &str = "KMS unavailable: roles and tokens cannot be verified yet";

/// Signs and verifies grants on this node. Unavailable until it receives the integrity key.
pub struct GrantVerifier {
    /// The auth methods, which say whom their login roles and tokens stand for.
    pub(crate) methods: &'static [&'static Declaration],
    keys: RwLock<Option<Arc<KeySet>>>,
    /// Tells a row under a new key from an altered one.
    consensus: OnceLock<Weak<dyn Consensus>>,
    ready: AtomicBool,
    /// The most recent initialization error.
    fault: Mutex<Option<String>>,
    altered: AtomicU64,
    /// How often a row has failed verification.
    failures: AtomicU64,
    has_scanned: AtomicBool,
    throttle: LogThrottle,
    /// The verified entities of recent clients, by the key of their lookup.
    pub(crate) entities: DerivedCache<Vec<u8>, StoredIdentity>,
    projects: DerivedCache<(), Vec<Project>>,
}

/// Identifies a row that failed MAC verification.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlteredRow {
    Role(String),
    Token(String),
    Policy(String),
    /// Identified by accessor.
    ServiceToken(String),
    /// Identified by mount and setting name.
    ClusterSetting(String),
    /// Identified by kind and ID.
    Identity(String),
    /// Identified by mount, table and key.
    Engine(String),
    /// Identified by the name of its secret.
    Target(String),
}

impl AlteredRow {
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            AlteredRow::Role(name)
            | AlteredRow::Token(name)
            | AlteredRow::Policy(name)
            | AlteredRow::ServiceToken(name)
            | AlteredRow::Identity(name)
            | AlteredRow::Engine(name)
            | AlteredRow::Target(name)
            | AlteredRow::ClusterSetting(name) => name,
        }
    }

    /// Returns the `detail` value for the audit record.
    #[must_use]
    pub fn detail(&self) -> &'static str {
        match self {
            AlteredRow::Role(_) => "altered role row",
            AlteredRow::Token(_) => "altered token row",
            AlteredRow::Policy(_) => "altered policy row",
            AlteredRow::ServiceToken(_) => "altered service token row",
            AlteredRow::ClusterSetting(_) => "altered auth setting row",
            AlteredRow::Identity(_) => "altered identity row",
            AlteredRow::Target(_) => "altered rotation target",
            AlteredRow::Engine(_) => "altered engine row",
        }
    }
}

impl GrantVerifier {
    #[must_use]
    pub fn new(methods: &'static [&'static Declaration]) -> GrantVerifier {
        GrantVerifier {
            methods,
            keys: RwLock::default(),
            consensus: OnceLock::new(),
            ready: AtomicBool::default(),
            fault: Mutex::default(),
            altered: AtomicU64::default(),
            failures: AtomicU64::default(),
            has_scanned: AtomicBool::default(),
            throttle: LogThrottle::default(),
            entities: DerivedCache::default(),
            projects: DerivedCache::new(projects::CACHED_BYTES_MAX),
        }
    }

    /// Installs the integrity key. Later calls have no effect.
    pub fn open(&self, key: IntegrityKey) {
        self.install(Arc::new(KeySet::without_ring(Arc::new(key))));
    }

    pub(crate) fn attach(&self, consensus: &Arc<dyn Consensus>) {
        self.consensus.get_or_init(|| Arc::downgrade(consensus));
    }

    /// Starts accepting tokens.
    pub fn mark_ready(&self) {
        *self.fault.lock() = None;
        self.ready.store(true, Ordering::Release);
    }

    /// Records why tokens cannot be verified yet.
    pub fn record_fault(&self, reason: String) {
        *self.fault.lock() = Some(reason);
    }

    /// Returns the most recent initialization error, or `None` before the first failure and after success.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        self.fault.lock().clone()
    }

    /// Returns whether this node accepts tokens.
    #[must_use]
    pub fn accepts_tokens(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    /// Fails with [`AppError::Unavailable`] until this node accepts tokens.
    pub fn ensure_ready(&self) -> Result<(), AppError> {
        if self.accepts_tokens() { Ok(()) } else { Err(self.not_ready()) }
    }

    /// Computes the MAC of an encoded grant.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] until the integrity key is installed.
    pub fn mac(&self, mac_input: &[u8]) -> Result<GrantMac, AppError> {
        Ok(self.signing_key()?.mac(mac_input))
    }

    /// Calls [`IntegrityKey::derive_code`]. Fails until the integrity key is installed.
    pub(crate) fn derive_code(&self, context: &[u8]) -> Result<OneTimeCode, AppError> {
        Ok(self.signing_key()?.derive_code(context))
    }

    /// Marks random bytes as a token that this vault issued.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub(crate) fn mark(&self, token: &mut [u8; TOKEN_BYTES]) -> Result<(), AppError> {
        mark::mark(&*self.key()?, token);
        Ok(())
    }

    /// Returns whether this vault issued the token, even if it has since expired or been revoked.
    pub(crate) fn is_marked(&self, token: &[u8; TOKEN_BYTES]) -> bool {
        self.installed().is_some_and(|keys| keys.all().any(|key| mark::is_marked(key, token)))
    }

    /// Verifies a row's MAC, and raises an alarm if it is wrong.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] before the integrity key is open.
    pub fn is_authentic(&self, row: &impl SignedRow) -> Result<bool, AppError> {
        let is_authentic = row.is_authentic(&*self.keys()?);
        if !is_authentic {
            self.failures.fetch_add(1, Ordering::Relaxed);
            self.check_current()?;
            self.alarm(&row.label());
        }
        Ok(is_authentic)
    }

    pub fn is_authentic_bearer(&self, bearer: &Bearer) -> Result<bool, AppError> {
        match bearer {
            Bearer::Named(token) => self.is_authentic(&**token),
            Bearer::Service(token) => self.is_authentic(&**token),
        }
    }

    /// Returns the row, or `None` if it was altered.
    pub fn authentic<R: SignedRow>(&self, row: R) -> Result<Option<R>, AppError> {
        Ok(self.is_authentic(&row)?.then_some(row))
    }

    /// Verifies the result of a lookup, for callers that must not mistake an altered row for a missing one.
    pub fn verified<R: SignedRow>(&self, found: Option<R>) -> Result<Option<R>, AppError> {
        match found {
            Some(row) if !self.is_authentic(&row)? => Err(AppError::internal(row.label().detail())),
            found => Ok(found),
        }
    }

    /// Continues `pass` by at least `rows_min` rows, or to its end. Blocks the calling thread. A failed pass is counted as
    /// one altered row.
    pub fn find_altered(&self, view: &View, pass: &mut Pass, rows_min: usize) -> Result<(), AppError> {
        let advanced = pass.advance(&*self.keys_for(InternalCall, &**view)?, &**view, rows_min);
        if advanced.is_err() || pass.is_complete() {
            self.altered
                .store(if advanced.is_ok() { pass.altered.len() as u64 } else { 1 }, Ordering::Relaxed);
            self.has_scanned.store(true, Ordering::Release);
        } else {
            self.altered.fetch_max(pass.altered.len() as u64, Ordering::Relaxed);
        }
        Ok(advanced?)
    }

    /// Whether a full scan has ended since the node started.
    #[must_use]
    pub fn has_scanned(&self) -> bool {
        self.has_scanned.load(Ordering::Acquire)
    }

    /// Returns the number of altered rows found by the last full scan, and at least 1 if a request has met one since.
    #[must_use]
    pub fn altered(&self) -> u64 {
        self.altered.load(Ordering::Relaxed)
    }

    /// Fails until the integrity key is installed.
    pub(crate) fn key(&self) -> Result<Arc<IntegrityKey>, AppError> {
        Ok(Arc::clone(&self.keys()?.current))
    }

    /// Like [`GrantVerifier::key`], and makes the request's commands fail once that key is retired.
    fn signing_key(&self) -> Result<Arc<IntegrityKey>, AppError> {
        let keys = self.keys()?;
        request::note_signing(keys.generation());
        Ok(Arc::clone(&keys.current))
    }

    pub(crate) fn keys(&self) -> Result<Arc<KeySet>, AppError> {
        self.installed().ok_or_else(|| self.not_ready())
    }

    /// The keys that this node has now. [`GrantVerifier::keys_for`] first follows the changes in a view.
    pub fn current_keys(&self, _: InternalCall) -> Result<Arc<KeySet>, AppError> {
        self.keys()
    }

    pub(crate) fn installed(&self) -> Option<Arc<KeySet>> {
        self.keys.read().clone()
    }

    fn not_ready(&self) -> AppError {
        let reason = self
            .fault()
            .unwrap_or_else(|| "the cluster's integrity key has not been unwrapped yet".to_owned());
        AppError::unavailable(NOT_READY, reason)
    }

    /// Logs an altered row. Throttled per row, because every request may hit it.
    fn alarm(&self, row: &AlteredRow) {
        // The problem must not wait for the next scan.
        self.altered.fetch_max(1, Ordering::Relaxed);
        let name = row.name();
        let detail = row.detail();
        if self.throttle.allows(&format!("{detail} {name}")) {
            tracing::error!(name, "{detail}: integrity check failed, so the row grants no access");
        }
    }
}
