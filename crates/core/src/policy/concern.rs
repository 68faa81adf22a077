//! Tells without compiling an ACL whether a role or policy has any rule about some secrets.
//!
//! A token that holds no such role or policy is denied every operation on them. The reverse does not hold.

use std::collections::BTreeSet;

use super::operation::Folder;
use super::template::PathSource;
use super::{Attempt, Policy, Role};

/// The secrets of some attempts.
pub struct Concern<'a> {
    /// The path of each one's mount, and its name.
    secrets: BTreeSet<(&'a str, &'a str)>,
    /// Their API paths and those of their folders, in both KV versions.
    paths: BTreeSet<String>,
}

impl<'a> Concern<'a> {
    /// Returns `None` unless every attempt is on a secret.
    pub fn of(attempts: impl IntoIterator<Item = &'a Attempt>) -> Option<Concern<'a>> {
        let mut secrets = BTreeSet::new();
        for attempt in attempts {
            let Attempt::Secret { mount, name, .. } = attempt else { return None };
            secrets.insert((mount.path(), name.as_str()));
        }
        let mut paths = BTreeSet::new();
        for &(mount, name) in &secrets {
            let sections = Folder::ALL.map(Folder::path).into_iter().chain(["/"]);
            paths.extend(sections.map(|section| [mount, section, name].concat()));
            let parent = name.trim_end_matches(|character| character != '/');
            for section in [Folder::Metadata.path(), "/"] {
                let folder = [mount, section, parent].concat();
                paths.extend([folder.trim_end_matches('/').to_owned(), folder]);
            }
        }
        Some(Concern { secrets, paths })
    }

    #[must_use]
    pub fn is_in_role(&self, role: &Role) -> bool {
        role.is_admin
            || role
                .rules
                .iter()
                .any(|rule| self.secrets.iter().any(|(mount, name)| rule.path.covers(mount, name)))
    }

    #[must_use]
    pub fn is_in_policy(&self, policy: &Policy) -> bool {
        policy.rules().iter().any(|(source, _)| {
            let rule = match source {
                PathSource::Fixed(path) => path,
                PathSource::Template(template) => &template.enclosing,
            };
            self.paths.iter().any(|path| rule.matches(path))
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;
    use crate::mount::{KvVersion, Mount};
    use crate::policy::{
        ACTIONS, Acl, AclMounts, Action, Decision, Operation, PathPattern, Rule, TemplateValues,
    };
    use crate::time::Timestamp;

    fn attempt(operation: Operation, name: &str) -> Attempt {
        let mount = Mount::default();
        Attempt::Secret { name: mount.name(name).unwrap(), mount, operation }
    }

    fn policy(path: &str) -> Policy {
        let all = ["create", "read", "update", "patch", "delete", "list", "sudo"];
        Policy::parse(&format!("path {path:?} {{ capabilities = {all:?} }}")).unwrap()
    }

    fn role(path: &str) -> Role {
        let rules = vec![Rule { action: Action::Any, path: PathPattern::parse(path).unwrap() }];
        Role { rules, is_admin: false, ..Role::built_in(Timestamp::EPOCH).unwrap() }
    }

    #[test]
    fn rules_for_other_folders_are_of_no_concern() {
        let read = attempt(Operation::Read, "shop/db");
        let concern = Concern::of([&read]).unwrap();
        assert!(!concern.is_in_role(&role("mail/*")));
        assert!(!concern.is_in_policy(&policy("secret/+/mail/*")));
        assert!(!concern.is_in_policy(&Policy::built_in_default()));
        assert!(concern.is_in_policy(&policy("secret/data/{{identity.entity.name}}/*")));
    }

    proptest! {
        #[test]
        fn other_rules_allow_nothing(
            in_policy in r"secret(/(data|metadata|delete|undelete|destroy|rotate|\+))?(/[ab+]){0,2}(/|/\*)?",
            in_role in r"[ab](/[ab])?(\*|/\*)?",
        ) {
            let policy = policy(&in_policy);
            let role = role(&in_role);
            for built_in in [KvVersion::V1, KvVersion::V2] {
                let mounts = AclMounts { built_in, additional: &[] };
                let acl = Arc::new(Acl::compile_for_entity(&[&role], mounts, &[&policy], &[], &TemplateValues::new()));
                for name in ["a", "a/b", "b/a/b"] {
                    let attempts = ACTIONS.map(|(_, operation)| attempt(operation, name));
                    let concern = Concern::of(&attempts).unwrap();
                    let is_concerned = concern.is_in_role(&role) || concern.is_in_policy(&policy);
                    prop_assert!(is_concerned || attempts.iter().all(|one| acl.decide(one) == Decision::Denied));
                }
            }
        }
    }
}
