//! Refuses a change of a mount's API paths that would lift a policy's restriction. A wider rule, such as one for `+/data/*`,
//! would then grant what the policy denied.

use hyperion_vault_core::policy::call::{ListPolicies, PolicyApi, PolicyListRoute};
use hyperion_vault_core::policy::{Policy, Principal};
use hyperion_vault_core::state::table::policies::StoredPolicy;

use super::version::abbreviated;
use crate::error::AppError;
use crate::ports::View;
use crate::state::scan::visit_table;

/// More than a vault can have.
const POLICIES_MAX: usize = 50_000;
/// The routes of KV version 2 that continue with a secret's name.
const VERSIONED_ROUTES: [&str; 7] =
    ["data", "delete", "destroy", "metadata", "rotate", "subkeys", "undelete"];

/// What becomes of the restrictions that policies have for a mount's former paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restrictions {
    /// The change is refused unless the policies already have them for the new paths.
    Keep,
    /// As in Vault. Terraform changes the mount first, and then the policies that refer to it.
    MayLapse,
}

impl Restrictions {
    /// `from` and `to` are API paths without a trailing slash.
    pub(crate) async fn check_move(
        self,
        view: &View,
        caller: &Principal,
        from: &str,
        to: &str,
    ) -> Result<(), AppError> {
        self.check(view, caller, from, to, &[to.to_owned()]).await
    }

    /// Checks the upgrade of a mount to KV version 2.
    pub(super) async fn check_upgrade(
        self,
        view: &View,
        caller: &Principal,
        mount: &str,
    ) -> Result<(), AppError> {
        let prepared = VERSIONED_ROUTES.map(|route| format!("{mount}/{route}"));
        self.check(view, caller, mount, &format!("{mount}/data"), &prepared).await
    }

    async fn check(
        self,
        view: &View,
        caller: &Principal,
        from: &str,
        to: &str,
        prepared: &[String],
    ) -> Result<(), AppError> {
        if self == Restrictions::MayLapse {
            return Ok(());
        }
        let mut names = Vec::new();
        let visit = |StoredPolicy { name, text, .. }| {
            if Policy::parse(&text).is_ok_and(|policy| policy.loses_restriction(from, to, prepared)) {
                names.push(name.to_string());
            }
        };
        if !visit_table(view, POLICIES_MAX, visit).await?.is_complete() {
            return Err(AppError::Conflict(format!("cannot check more than {POLICIES_MAX} policies")));
        }
        if names.is_empty() {
            return Ok(());
        }
        let names = if caller.permit(ListPolicies(PolicyListRoute::List(PolicyApi::Current))).is_ok() {
            abbreviated(names)
        } else {
            format!("{} (their names need list on sys/policies/acl)", names.len())
        };
        Err(AppError::Conflict(format!(
            "nothing was changed, because these policies deny or restrict paths in {from}/ but not in {to}/: {names}; \
             add the same rules for {to}/ to them first"
        )))
    }
}
