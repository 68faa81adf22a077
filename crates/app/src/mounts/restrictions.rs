//! Refuses a change of a mount's API paths that would lift a policy's restriction. A wider rule, such as one for `+/data/*`,
//! would then grant what the policy denied.

use hyperion_vault_core::policy::call::{ListPolicies, PolicyApi, PolicyListRoute};
use hyperion_vault_core::policy::{Acl, AclMounts, Policy, Principal};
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

/// `from` and `to` are API paths without a trailing slash.
pub(crate) async fn check_move(
    view: &View,
    caller: &Principal,
    from: &str,
    to: &str,
) -> Result<(), AppError> {
    check(view, caller, from, to, &[to.to_owned()]).await
}

/// Checks the upgrade of a mount to KV version 2.
pub(super) async fn check_upgrade(view: &View, caller: &Principal, mount: &str) -> Result<(), AppError> {
    let prepared = VERSIONED_ROUTES.map(|route| format!("{mount}/{route}"));
    check(view, caller, mount, &format!("{mount}/data"), &prepared).await
}

async fn check(
    view: &View,
    caller: &Principal,
    from: &str,
    to: &str,
    prepared: &[String],
) -> Result<(), AppError> {
    let mut names = Vec::new();
    let visit = |StoredPolicy { name, text, .. }| {
        if Policy::parse(&text).is_ok_and(|policy| loses_restriction(&policy, from, to, prepared)) {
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

/// Rules that are written for a folder in `prepared` don't count. Neither does one that only allows listing a folder.
fn loses_restriction(policy: &Policy, from: &str, to: &str, prepared: &[String]) -> bool {
    // Without values, a templated rule applies only if it denies.
    let samples = policy.placeholders().map(|placeholder| (placeholder, "sample")).collect();
    let acls = [
        Acl::compile(&[], &[policy]),
        Acl::compile_for_entity(&[], AclMounts::default(), &[policy], &[], &samples),
    ];
    let is_prepared = |path: &str| {
        prepared.iter().any(|folder| path.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/')))
    };
    let mut lifted = acls.iter().flat_map(|acl| {
        [acl.lifted_rules(from, to), acl.lifted_rules(&format!("{from}/"), &format!("{to}/"))].concat()
    });
    lifted.any(|rule| !is_prepared(&rule.old_path) && (rule.is_denial || !rule.old_path.ends_with('/')))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const DENY: &str = r#"capabilities = ["deny"]"#;
    const LIST: &str = r#"capabilities = ["list"]"#;
    const READ: &str = r#"capabilities = ["read"]"#;
    const WRITE: &str = r#"capabilities = ["read", "update"]"#;

    fn policy(rules: &[(&str, &str)]) -> Policy {
        let rules = rules.iter().map(|(path, rule)| format!("path {path:?} {{ {rule} }}\n"));
        Policy::parse(&rules.collect::<String>()).unwrap()
    }

    #[test]
    fn a_move_needs_the_restriction_at_the_new_path() {
        let wrapped = format!("{READ}\nmin_wrapping_ttl = \"1m\"");
        let constrained = format!("{READ}\nrequired_parameters = [\"a\"]");
        for (rules, is_lost) in [
            (&[("pay/data/card", DENY)][..], true),
            (&[("pa*", DENY)], true),
            (&[("pay/data/{{identity.entity.name}}", DENY)], true),
            (&[("+/data/card", DENY)], true),
            (&[("pay/data/card", DENY), ("eu/hr/data/other", DENY)], true),
            (&[("pay/data/card", READ), ("*", WRITE)], true),
            (&[("pay/x", &wrapped)], true),
            (&[("pay/{{identity.entity.name}}", &wrapped)], true),
            (&[("pay/x", &constrained)], true),
            (&[("pay/data/card", DENY), ("eu/hr/data/card", DENY)], false),
            (&[("pay/data/card", DENY), ("eu/*", DENY)], false),
            (&[("payroll/*", DENY)], false),
            (&[("*", DENY)], false),
            (&[("pay/x", READ)], false),
        ] {
            assert_eq!(loses_restriction(&policy(rules), "pay", "eu/hr", &[]), is_lost, "{rules:?}");
        }
    }

    #[test]
    fn an_upgrade_needs_the_restriction_below_data() {
        let prepared = ["kv/data".to_owned()];
        for (rules, is_lost) in [
            (&[("kv/root", DENY)][..], true),
            (&[("kv/+/root", DENY)], true),
            (&[("kv/*", WRITE), ("kv/prod/*", READ)], true),
            (&[("kv/*", WRITE), ("kv/prod/*", READ), ("kv/data/prod/*", READ)], false),
            (&[("kv/root", DENY), ("kv/data/root", DENY)], false),
            (&[("kv/app/*", READ), ("kv/data/app/*", WRITE)], false),
            (&[("kv/", LIST), ("kv/*", READ)], false),
            (&[("kv/*", DENY)], false),
        ] {
            assert_eq!(loses_restriction(&policy(rules), "kv", "kv/data", &prepared), is_lost, "{rules:?}");
        }
    }
}
