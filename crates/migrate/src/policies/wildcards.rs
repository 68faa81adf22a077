//! Reports the routes that a wildcard grants at the source, but that a rule must name at the destination.

use hyperion_vault_core::policy::{Acl, Capability, Policy, Requirement};

use crate::report::Category;
use crate::run::Run;

const SNAPSHOT: &str = "sys/storage/raft/snapshot";

pub(super) fn report(run: &Run<'_>, path: &str, policy: &Policy) {
    let acl = Acl::compile(&[], &[policy]);
    if loses_snapshots(&acl) {
        let problem = "These allow saving a snapshot only through a wildcard, so backup jobs that use them will be denied.";
        let next_step =
            "If a job needs it, grant `read` on sys/storage/raft/snapshot at the source, and run again.";
        run.report(Category::Manual.at(path, problem, next_step));
    }
    if policy.text().split('"').any(|pattern| loses_role_fields(&acl, pattern)) {
        let problem = "A wildcard below an AppRole role does not allow reading or changing the role's fields, as it does at the source.";
        let next_step = "If a tool uses one, add a rule that names it, such as role/NAME/token-ttl.";
        run.report(Category::Manual.at(path, problem, next_step));
    }
}

fn loses_snapshots(acl: &Acl) -> bool {
    acl.permits(SNAPSHOT, Capability::Read)
        && Requirement::Explicit(Capability::Read).check(acl, SNAPSHOT).is_err()
}

fn loses_role_fields(acl: &Acl, pattern: &str) -> bool {
    let Some((role, "*" | "+")) = pattern.trim_start_matches('/').rsplit_once('/') else { return false };
    role.starts_with("auth/")
        && role.rsplit('/').nth(1) == Some("role")
        && [Capability::Read, Capability::Update]
            .into_iter()
            .any(|needed| acl.permits(&format!("{role}/policies"), needed) && !acl.permits(role, needed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_the_wildcards_that_grant_less() {
        for (pattern, expected) in [
            ("sys/storage/raft/*", (true, false)),
            (SNAPSHOT, (false, false)),
            ("auth/apps/role/shop/*", (false, true)),
            ("auth/apps/role/shop/secret-id", (false, false)),
            ("auth/apps/role/*", (false, false)),
        ] {
            let text = format!(r#"path "{pattern}" {{ capabilities = ["read", "update"] }}"#);
            let acl = Acl::compile(&[], &[&Policy::parse(&text).unwrap()]);
            assert_eq!((loses_snapshots(&acl), loses_role_fields(&acl, pattern)), expected, "{pattern}");
        }
    }
}
