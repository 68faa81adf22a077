//! Leases on credentials in external systems.
//!
//! A lease is committed as pending before its credential is created, and removed only after the credential was revoked.
//! So whatever fails, each credential has a row that eventually becomes due. Every transition is a compare-and-swap:
//!
//! ```text
//! pending ──▶ active ──▶ revoking ──▶ removed
//!    └──────────────────────▲
//! ```

mod backlog;
mod issue;
mod late;
mod lifetime;
mod misdated;
mod prefix;
mod queue;
mod record;
mod removal;
mod renew;
mod revoke;
mod status;
mod wait;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::{Capability, Principal, Requirement};
use hyperion_vault_core::state::table::leases;
use hyperion_vault_core::time::{Seconds, Timestamp};

pub(super) use backlog::Backlogs;
pub(super) use issue::{BegunLease, PENDING_MAX};
pub use revoke::{Revocation, Revoked};
pub use status::LeaseStatus;

use self::record::{LeaseState, StoredLease};
use super::{EngineMount, Engines};
use crate::error::AppError;

const PAGE_LEASES: usize = 256;
/// Maximum number of entries in the listing of one folder.
const LISTED_KEYS_MAX: usize = 200_000;
/// Maximum number of folders that one page of leases skips.
const DENIED_FOLDERS_MAX: usize = 1_000;
const LIST: Requirement = Requirement::WithSudo(Capability::List);
const UPDATE: Requirement = Requirement::Only(Capability::Update);

/// Leases are served under two paths, which are authorized separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseApi {
    /// `sys/leases/renew` and so on.
    Current,
    /// `sys/renew` and so on.
    Legacy,
}

/// A lease ID or prefix, and how the request named it. That determines the path that policies are matched against.
#[derive(Debug, Clone, Copy)]
pub struct LeaseRef<'a> {
    pub id: &'a str,
    pub api: LeaseApi,
    /// Whether the ID is part of the request path, which lets a policy grant access to some leases only.
    pub is_in_path: bool,
}

impl<'a> LeaseRef<'a> {
    #[must_use]
    pub fn new(id: &'a str) -> LeaseRef<'a> {
        LeaseRef { id, api: LeaseApi::Current, is_in_path: false }
    }

    fn authorize(
        &self,
        caller: &Principal,
        operation: &str,
        needed: Requirement,
    ) -> Result<&'a str, AppError> {
        needed.check(&caller.acl, &self.path(operation))?;
        Ok(self.id.trim_end_matches('/'))
    }

    fn path(&self, operation: &str) -> String {
        let root = if self.api == LeaseApi::Legacy { "sys" } else { "sys/leases" };
        let id = self.id.trim_end_matches('/');
        if self.is_in_path { format!("{root}/{operation}/{id}") } else { format!("{root}/{operation}") }
    }
}

/// A new or renewed lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseGrant {
    pub id: String,
    pub ttl: Seconds,
    /// Set if neither renewal nor revocation can change when the credential stops working.
    pub valid_until: Option<Timestamp>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseInfo {
    pub id: String,
    pub username: Option<String>,
    pub issued_at: Timestamp,
    pub expires_at: Timestamp,
    pub renewed_at: Option<Timestamp>,
    /// The time left.
    pub ttl: Seconds,
    /// `false` while the credential is being created or revoked.
    pub is_active: bool,
    /// As in [`LeaseGrant`].
    pub valid_until: Option<Timestamp>,
}

impl Engines {
    /// # Errors
    /// [`AppError::Invalid`] if there is no such lease.
    pub async fn look_up_lease(
        &self,
        caller: &Principal,
        lease: LeaseRef<'_>,
    ) -> Result<LeaseInfo, AppError> {
        let id = lease.authorize(caller, "lookup", UPDATE)?;
        let mount = leases::mount_of(&*self.replica.view(), id)?;
        let found = match mount {
            Some(mount) => self.describe_lease(&mount, id).await?,
            None => None,
        };
        found.ok_or_else(|| AppError::missing("invalid lease"))
    }

    /// Lists the next segment of the lease IDs below `prefix`. Segments that have more below them end with a slash.
    pub fn list_leases(&self, caller: &Principal, prefix: &str) -> Result<Vec<String>, AppError> {
        let prefix = listed_folder(caller, prefix)?;
        let view = self.replica.view();
        let mut keys = Vec::new();
        let mut after = None::<String>;
        while keys.len() <= LISTED_KEYS_MAX {
            let page = leases::page(&*view, &prefix, after.as_deref(), PAGE_LEASES)?;
            if page.is_empty() {
                return Ok(keys);
            }
            for (id, _) in page {
                let rest = id.get(prefix.len()..).unwrap_or_default();
                if let Some((folder, _)) = rest.split_once('/') {
                    keys.push(format!("{folder}/"));
                    after = Some(end_of_folder(&format!("{prefix}{folder}")));
                    break;
                }
                keys.push(rest.to_owned());
                after = Some(id);
            }
        }
        Err(AppError::Invalid(format!(
            "cannot list more than {LISTED_KEYS_MAX} leases; use the web UI, which pages them"
        )))
    }

    /// Returns the first leases below `prefix` whose IDs follow `after`, at any depth.
    pub async fn leases_under(
        &self,
        caller: &Principal,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<LeaseInfo>, AppError> {
        let prefix = listed_folder(caller, prefix)?;
        let mut found = Vec::new();
        let mut after = after.map(str::to_owned);
        let limit = limit.min(PAGE_LEASES);
        for _ in 0..DENIED_FOLDERS_MAX {
            let page = leases::page(&*self.replica.view(), &prefix, after.as_deref(), limit - found.len())?;
            if page.is_empty() {
                break;
            }
            for (id, mount) in page {
                let folder = id.rsplit_once('/').map_or("", |(folder, _)| folder);
                // A policy may deny a folder below the one that it grants.
                if listed_folder(caller, folder).is_err() {
                    after = Some(end_of_folder(folder));
                    break;
                }
                found.extend(self.describe_lease(&mount, &id).await?);
                after = Some(id);
            }
            if found.len() >= limit {
                break;
            }
        }
        Ok(found)
    }

    async fn describe_lease(&self, mount: &[u8; 16], id: &str) -> Result<Option<LeaseInfo>, AppError> {
        let rows = self.store.open(mount).await?;
        let view = self.replica.view();
        let Some(lease) = StoredLease::read(&rows, &view, id)? else { return Ok(None) };
        let now = self.replica.now(&view)?;
        let expires_at = lease.record.expires_at.min(lease.due_at);
        let engine = self.of_kind(self.mount(mount)?.kind);
        Ok(Some(LeaseInfo {
            username: engine.and_then(|engine| engine.lease_username(&lease.for_engine())),
            issued_at: lease.record.issued_at,
            expires_at,
            renewed_at: lease.record.renewed_at,
            ttl: expires_at.since(now),
            is_active: lease.is_active(now),
            valid_until: lease.record.valid_until,
            id: lease.id,
        }))
    }

    /// Authorizes a renewal or revocation by policy, or by the role with which the caller created the lease.
    async fn authorize_change<'a>(
        &self,
        caller: &Principal,
        lease: LeaseRef<'a>,
        operation: &str,
    ) -> Result<&'a str, AppError> {
        let by_policy = lease.authorize(caller, operation, UPDATE);
        if by_policy.is_ok() || !caller.acl.permits_for_own_lease(&lease.path(operation)) {
            return by_policy;
        }
        self.replica.barrier().await?;
        let id = lease.id.trim_end_matches('/');
        // A lease that is ending or gone has no owner, and a repeated revocation must succeed.
        let Some(mount) = leases::mount_of(&*self.replica.view(), id)? else { return Ok(id) };
        let rows = self.store.open(&mount).await?;
        match StoredLease::read(&rows, &self.replica.view(), id)? {
            Some(found)
                if found.owner != Some(caller.fingerprint) && found.record.state != LeaseState::Revoking =>
            {
                by_policy
            }
            _ => Ok(id),
        }
    }

    /// Returns the mount of a lease, and names both in the audit record.
    fn mount_of_lease(&self, id: &str, audit: &mut AuditContext) -> Result<Option<EngineMount>, AppError> {
        audit.set_name(id);
        let mount =
            leases::mount_of(&*self.replica.view(), id)?.map(|mount| self.mount(&mount)).transpose()?;
        audit.set_mount(mount.as_ref().map(|mount| mount.path.as_str()));
        Ok(mount)
    }
}

/// Authorizes a listing. Returns the prefix with a trailing slash, unless it is empty.
fn listed_folder(caller: &Principal, prefix: &str) -> Result<String, AppError> {
    let prefix = prefix.trim_end_matches('/');
    let folder = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
    LIST.check(&caller.acl, &format!("sys/leases/lookup/{folder}"))?;
    Ok(folder)
}

/// Returns a key that follows every lease ID below `folder`, because `0` is the character after the slash.
fn end_of_folder(folder: &str) -> String {
    format!("{folder}0")
}
