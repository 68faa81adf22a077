//! Revokes all that was issued below a path: the leases of engines, or the tokens of auth methods.

use std::time::Duration;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::engine_row::LEASE_TABLE;
use hyperion_vault_core::policy::{Capability, Principal, Requirement};
use hyperion_vault_core::state::table::{engine_rows, leases};
use hyperion_vault_core::state::token_index::TokenProfile;
use hyperion_vault_engine::{Disclosure, Effect, Route};

use super::queue::{Attempt, queued_error};
use super::{LeaseRef, Revocation, Revoked};
use crate::access::token_selection::TokenSelection;
use crate::engines::{EngineMount, Engines};
use crate::error::AppError;
use crate::progress::{self, WaitLimit};

const BATCH_LEASES: usize = 64;
/// After this time, a request leaves the remaining leases to the worker, unless its caller follows the progress.
const WAIT_MAX: Duration = Duration::from_secs(45);

impl Engines {
    /// Revokes the lease with this ID, or all that was issued at or below this path. After a failure, the remaining
    /// leases are queued.
    pub async fn revoke_prefix(
        &self,
        caller: &Principal,
        prefix: LeaseRef<'_>,
        mode: Revocation,
        audit: &mut AuditContext,
    ) -> Result<Revoked, AppError> {
        let operation = if mode == Revocation::Force { "revoke-force" } else { "revoke-prefix" };
        let prefix = LeaseRef { is_in_path: true, ..prefix };
        let prefix = prefix.authorize(caller, operation, Requirement::WithSudo(Capability::Update))?;
        if let Some(mount) = self.mount_of_lease(prefix, audit)? {
            return self
                .revoke_or_queue(&mount, &[prefix], mode, audit)
                .await?
                .result(mode)
                .inspect(Revoked::announce);
        }
        if !is_within(prefix, "auth") {
            return self.revoke_leases_within(prefix, mode, audit).await;
        }
        let prefix = prefix.to_owned();
        let is_selected = move |token: &TokenProfile| {
            is_within(&canonical_login(token.path.as_str()), &canonical_login(&prefix))
        };
        let selection = TokenSelection::find(&self.replica, is_selected).await?;
        let before = self.replica.view();
        selection.revoke(&self.replica, audit).await?;
        if mode != Revocation::Queued && selection.leases > 0 {
            self.await_ended_tokens(before, audit).await?;
        }
        Ok(Revoked {
            tokens: selection.accessors.len(),
            queued_leases: selection.leases,
            ..Revoked::default()
        })
    }

    async fn revoke_leases_within(
        &self,
        prefix: &str,
        mut mode: Revocation,
        audit: &mut AuditContext,
    ) -> Result<Revoked, AppError> {
        let mut limit = WaitLimit::start(WAIT_MAX);
        let mut total = Revoked::default();
        let mut outcome = Ok(());
        let mounts = leases::mounts(&*self.replica.view())?;
        for id in mounts {
            let mount = self.mount(&id)?;
            // A lease keeps its ID when its mount moves, so any lease of such a mount can be meant.
            // A disabled mount answers to its last path until another mount takes that.
            let has_path = self.is_enabled(&id)? || self.secret_mounts.any_containing(prefix)?.is_none();
            let is_addressed = has_path && (is_within(prefix, &mount.path) || is_within(&mount.path, prefix));
            let start = if is_addressed { "" } else { prefix };
            let mut after = None::<String>;
            // Each further attempt would wait for the KMS again.
            let mut awaits_kms = false;
            loop {
                let page = engine_rows::keys(
                    &*self.replica.view(),
                    (&id, LEASE_TABLE),
                    start,
                    after.as_deref(),
                    BATCH_LEASES,
                )?;
                let Some(last) = page.last() else { break };
                after = Some(last.clone());
                let mut ids: Vec<&str> = page.iter().map(String::as_str).collect();
                ids.retain(|id| {
                    is_within(id, prefix) || (is_addressed && is_within(&self.current_id(&mount, id), prefix))
                });
                if ids.is_empty() {
                    tokio::task::yield_now().await;
                    continue;
                }
                progress::advance("revoking leases", ids.len());
                if mode != Revocation::Queued && limit.is_exceeded() {
                    let message = "too many leases for one request; the rest are revoked in the background";
                    (mode, outcome) = (Revocation::Queued, Err(AppError::unavailable(message, "timeout")));
                }
                if awaits_kms {
                    total.add(self.queue(&mount, &ids, audit).await?);
                    continue;
                }
                match self.revoke_or_queue(&mount, &ids, mode, audit).await {
                    Ok(Attempt::Done(batch)) => total.add(batch),
                    Ok(Attempt::AwaitsKms(batch, cause)) => {
                        total.add(batch);
                        awaits_kms = true;
                        if mode != Revocation::Queued {
                            outcome = Err(queued_error(&cause));
                        }
                    }
                    Err(error) if mode == Revocation::Queued || error.is_unavailability() => {
                        return Err(error);
                    }
                    Err(error) => (mode, outcome) = (Revocation::Queued, Err(error)),
                }
            }
        }
        total.announce();
        outcome.map(|()| total)
    }

    /// Returns the ID that a lease would get at its mount's current path. The old path ends where a leasing route begins.
    fn current_id(&self, mount: &EngineMount, id: &str) -> String {
        let routes = self.of_kind(mount.kind).map(hyperion_vault_engine::Engine::routes).unwrap_or_default();
        let (path, random) = id.rsplit_once('/').unwrap_or_default();
        let find = |may_lease: fn(&Route) -> bool| {
            let mut suffixes = path.match_indices('/').filter_map(|(at, _)| path.get(at + 1..));
            suffixes
                .find(|rest| routes.iter().any(|route| may_lease(route) && route.parameters(rest).is_some()))
        };
        // A role can ask for leases on routes that usually have none, such as those that issue certificates.
        let route = find(|route| route.disclosure == Some(Disclosure::Leased))
            .or_else(|| find(|route| route.effect == Effect::Change));
        format!("{}/{}/{random}", mount.path, route.unwrap_or_default())
    }
}

fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// A user can log in with any spelling of their name.
fn canonical_login(path: &str) -> String {
    path.rsplit_once("/login/")
        .map_or_else(|| path.to_owned(), |(mount, user)| format!("{mount}/login/{}", user.to_lowercase()))
}
