//! What an allowed address may read without a token (`VAULT_READ_AUTH`).

use std::sync::Arc;

use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Policy, Protection, ProtectionBuilder};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::{kv_mounts, policies};
use parking_lot::Mutex;

use crate::error::AppError;
use crate::mounts::served_version;
use crate::ports::View;
use crate::state::derived::DerivedCache;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;
use crate::state::replica::protection_check::ProtectionSource;
use crate::state::scan::{scan_settings, scan_table};

/// Shown in API responses, the log, `status` and the web UI. ASCII, because it is also sent as a header.
pub const WARNING: &str = "With VAULT_READ_AUTH=none, policies do not restrict reads through the native API: any address in \
    VAULT_ALLOWED_IPS can read every secret without a token. Set VAULT_READ_AUTH=token on every node to enforce them.";

/// Which reads need a token in addition to an allowed address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadAuth {
    /// No read in the built-in mount.
    None,
    /// Those of the secrets that the [`Protection`] covers.
    #[default]
    Protected,
    /// Every read.
    Token,
}

/// A project or policy that a plan would remove or replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Omitted<'a> {
    Nothing,
    Project(&'a SecretName),
    Policy(&'a PolicyName),
}

/// Derives the [`Protection`] from the state, and keeps it until a project or policy changes.
pub struct TokenlessReads {
    mode: ReadAuth,
    grants: Arc<GrantVerifier>,
    /// The protection of [`ReadAuth::None`].
    empty: Arc<Protection>,
    cache: DerivedCache<(), Protection>,
    /// Keeps concurrent reads from all parsing the policies after a change.
    deriving: Mutex<()>,
}

impl TokenlessReads {
    #[must_use]
    pub fn new(mode: ReadAuth, grants: Arc<GrantVerifier>) -> TokenlessReads {
        let cache = DerivedCache::unbounded();
        TokenlessReads { mode, grants, empty: Arc::default(), cache, deriving: Mutex::default() }
    }

    #[must_use]
    pub fn mode(&self) -> ReadAuth {
        self.mode
    }

    /// Whether an allowed address can read the secret without a token.
    pub fn is_open(&self, view: &View, name: &SecretName) -> Result<bool, AppError> {
        Ok(self.protection(view)?.is_some_and(|protection| !protection.covers(name)))
    }

    /// Returns the secrets that need a token, or `None` if all do.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] until this node can verify projects and policies, and [`AppError::Internal`] if one was
    /// altered. Either way, nobody knows what it protects.
    pub fn protection(&self, view: &View) -> Result<Option<Arc<Protection>>, AppError> {
        match self.mode {
            ReadAuth::None => Ok(Some(Arc::clone(&self.empty))),
            ReadAuth::Protected => self.cached(view).map(Some),
            ReadAuth::Token => Ok(None),
        }
    }

    fn cached(&self, view: &View) -> Result<Arc<Protection>, AppError> {
        if let Some(cached) = self.cache.get(&(), view)? {
            return Ok(cached);
        }
        let _deriving = self.deriving.lock();
        self.cache.get_or_derive((), view, |view| Ok(self.collect(&**view, Omitted::Nothing)?.build()))
    }

    /// Reads all projects and policies.
    pub fn collect(&self, rows: &dyn Rows, omitted: Omitted<'_>) -> Result<ProtectionBuilder, AppError> {
        let built_in = served_version(self.grants.verified(kv_mounts::built_in(rows)?)?.as_ref());
        let mut builder = ProtectionBuilder::new(built_in);
        for row in scan_settings(rows, &Project::namespace(), SettingKind::Project) {
            if let Some(ClusterSetting::Project(project)) =
                self.grants.verified(Some(row?))?.map(|row| row.setting)
                && omitted != Omitted::Project(&project.folder)
            {
                builder.add_project(&project.folder);
                for login in project.logins().iter().filter(|login| login.is_protected()) {
                    builder.add_secret(&login.path);
                }
            }
        }
        for row in scan_table::<StoredPolicy>(rows).small_pages() {
            if let Some(stored) = self.grants.verified(Some(row?))?
                && omitted != Omitted::Policy(&stored.name)
            {
                let policy = Policy::parse(&stored.text).map_err(AppError::internal)?;
                builder.add_policy(&policy.allowing_slashes(stored.allows_slashes == Some(true)));
            }
        }
        Ok(builder)
    }
}

impl ProtectionSource for TokenlessReads {
    fn protection_in(&self, view: &View) -> Result<Arc<Protection>, AppError> {
        self.cached(view)
    }
}

/// Whether any policy has been written.
pub fn has_policies(replica: &Replica) -> Result<bool, AppError> {
    Ok(!policies::page(&*replica.view(), None, 1)?.is_empty())
}
