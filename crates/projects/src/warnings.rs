//! Warns about roles and policies that gain or lose access because a secret is created or renamed. For example, an
//! existing role that reads `shop/*` can read a new environment `shop/prod`, although no owner gave it access.

use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::scan_table;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Acl, Action, Attempt, Decision, Operation, Policy, Role};
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::roles;

use super::plan::Planner;

/// The most secrets that a warning names.
const NAMED_MAX: usize = 4;

/// A secret's old name, which is `None` for a new secret, and its new name.
type Naming = (Option<SecretName>, SecretName);

impl Planner<'_, '_> {
    /// `updated` has the roles whose rules the plan changes, with their new rules.
    pub(super) fn warn_about_readers(&mut self, names: &[Naming], updated: &[Role]) -> Result<(), AppError> {
        if names.is_empty() || !self.is_reported {
            return Ok(());
        }
        let mount = self.mount();
        let reads = |role: &Role, name: &SecretName| {
            let mut rules =
                role.rules.iter().filter(|rule| matches!(rule.action, Action::Read | Action::Any));
            rules.any(|rule| rule.path.covers(mount.path(), name.as_str()))
        };
        for role in roles::all(&**self.view)?.iter().filter(|role| !role.is_admin) {
            let after = updated.iter().find(|updated| updated.name == role.name).unwrap_or(role);
            for effect in effects(names, |name| reads(role, name), |name| reads(after, name)) {
                let holders = self.holders.describe(&role.name);
                self.warn(format!("the existing role {} {effect}; holders: {holders}", role.name));
            }
        }
        self.warn_about_policies(names)
    }

    fn warn_about_policies(&mut self, names: &[Naming]) -> Result<(), AppError> {
        let mount = self.mount();
        let built_in = self.projects.mounts.as_served(Mount::default())?.version();
        let view = self.view;
        for stored in scan_table::<StoredPolicy>(&**view).small_pages() {
            let stored = stored?;
            let Ok(policy) = Policy::parse(&stored.text) else { continue };
            let acl = Arc::new(Acl::of_policy_alone(&policy, built_in));
            let reads = |name: &SecretName| {
                let read =
                    Attempt::Secret { mount: mount.clone(), operation: Operation::Read, name: name.clone() };
                !acl.is_admin() && acl.decide(&read) != Decision::Denied
            };
            for effect in effects(names, reads, reads) {
                self.warn(format!("the policy {} {effect}", stored.name));
            }
        }
        Ok(())
    }
}

fn effects(
    names: &[Naming],
    read_before: impl Fn(&SecretName) -> bool,
    reads_after: impl Fn(&SecretName) -> bool,
) -> Vec<String> {
    let mut effects = Vec::new();
    for (gains, verb) in [(true, "can read"), (false, "can no longer read")] {
        let changed = names.iter().filter(|(old, new)| {
            reads_after(new) == gains && old.as_ref().is_some_and(&read_before) != gains
        });
        let mut changed: Vec<_> = changed.map(|(_, new)| new.as_str()).collect();
        let more = if changed.len() > NAMED_MAX { " and others" } else { "" };
        changed.truncate(NAMED_MAX);
        if !changed.is_empty() {
            effects.push(format!("{verb} {}{more}", changed.join(", ")));
        }
    }
    effects
}
