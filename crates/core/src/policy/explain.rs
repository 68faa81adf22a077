//! Decides a request that nobody has sent yet, and names the rules behind the decision.

use std::sync::Arc;

use super::capability::CapabilitySet;
use super::operation::Folder;
use super::parameters::ANY;
use super::{Acl, Operation, ParameterRules, Requirement, WrappingLimits};
use crate::mount::{KvVersion, Mount};
use crate::name::SecretName;

/// The rule that applies to one API path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatchedRule {
    /// The rule's path, with templates filled in. `None` for a templated `deny` that lacks a value.
    pub path: Option<String>,
    pub capabilities: CapabilitySet,
    pub has_constraints: bool,
    pub requires_wrapping: bool,
}

/// What someone might try to do.
#[derive(Debug, Clone)]
pub enum Attempt {
    /// An operation on a secret, through any of the APIs.
    Secret { mount: Mount, operation: Operation, name: SecretName },
    /// Any other request to the Vault API. The path of a listing ends with a slash.
    Route { path: String, requirement: Requirement },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Allowed,
    /// Allowed if the request's parameters satisfy these constraints.
    Constrained(ParameterRules),
    /// Allowed if the response is wrapped within these limits, and the parameters satisfy any constraints.
    Wrapped(WrappingLimits, Option<ParameterRules>),
    Denied,
}

impl Attempt {
    /// Returns the API paths whose rules can affect the decision.
    #[must_use]
    pub fn paths(&self) -> Vec<String> {
        match self {
            Attempt::Secret { mount, operation, name } => {
                secret_paths(mount.version(), mount, *operation, name)
            }
            Attempt::Route { path, .. } => vec![path.clone()],
        }
    }
}

impl Acl {
    #[must_use]
    pub fn decide(self: &Arc<Acl>, attempt: &Attempt) -> Decision {
        match attempt {
            Attempt::Secret { mount, operation, name } => self.decide_secret(mount, *operation, name),
            Attempt::Route { path, requirement } => {
                self.with_conditions(std::slice::from_ref(path), None, |acl| {
                    requirement.check(acl, path).is_ok()
                })
            }
        }
    }

    /// Returns the rules on [`Attempt::paths`], without duplicates.
    #[must_use]
    pub fn rules_for(&self, attempt: &Attempt) -> Vec<MatchedRule> {
        let mut found = Vec::new();
        for path in attempt.paths() {
            for acl in [self].into_iter().chain(self.policies_only()) {
                found.extend(acl.deciding_rule(&path).filter(|rule| !found.contains(rule)));
            }
        }
        found
    }

    /// Unlike the other frontends, the Vault API can satisfy parameter constraints and wrapping limits, and lists,
    /// deletes and undeletes without access to the data path.
    fn decide_secret(self: &Arc<Acl>, mount: &Mount, operation: Operation, name: &SecretName) -> Decision {
        let (operation, needed) = match operation {
            Operation::Restore | Operation::UndeleteVersions => {
                (Operation::UndeleteVersions, Some("versions"))
            }
            Operation::DeleteVersions | Operation::DestroyVersions => (operation, Some("versions")),
            Operation::Create | Operation::Update | Operation::Patch if mount.version() == KvVersion::V2 => {
                (operation, Some("data"))
            }
            Operation::Create | Operation::Update | Operation::UpdateMetadata => (operation, Some(ANY)),
            _ => (operation, None),
        };
        let parent = name.as_str().trim_end_matches(|character| character != '/');
        let paths = if operation == Operation::Rotate {
            Vec::new()
        } else {
            secret_paths(self.version_of(mount), mount, operation, name)
        };
        let decision = self.with_conditions(&paths, needed, |acl| {
            acl.allows_in(mount, operation, name)
                || (operation == Operation::List && acl.can_list_in(mount, parent))
        });
        if decision == Decision::Denied && operation == Operation::DeleteRecoverably {
            return self.decide_secret(mount, Operation::DeleteVersions, name);
        }
        decision
    }

    /// Like [`Acl::with_parameters`], but then also tries a request that is wrapped as the rule of a path requires.
    fn with_conditions(
        self: &Arc<Acl>,
        paths: &[String],
        needed: Option<&str>,
        allows: impl Fn(&Acl) -> bool,
    ) -> Decision {
        let unwrapped = self.with_parameters(paths, needed, &allows);
        if unwrapped != Decision::Denied {
            return unwrapped;
        }
        let mut requests = paths.iter().flat_map(|path| self.wrapped_requests(path));
        let wrapped = requests.find_map(|(limits, acl)| match acl.with_parameters(paths, needed, &allows) {
            Decision::Allowed => Some(Decision::Wrapped(limits, None)),
            Decision::Constrained(rules) => Some(Decision::Wrapped(limits, Some(rules))),
            Decision::Wrapped(..) | Decision::Denied => None,
        });
        wrapped.unwrap_or(Decision::Denied)
    }

    /// Tries `allows` as it is, and then with the constraints of each path satisfied. A request must have the parameter
    /// `needed`.
    fn with_parameters(
        self: &Arc<Acl>,
        paths: &[String],
        needed: Option<&str>,
        allows: impl Fn(&Acl) -> bool,
    ) -> Decision {
        if allows(self) {
            return Decision::Allowed;
        }
        let constrained = paths.iter().find_map(|path| {
            let rules = self.constraints(path)?;
            let is_possible =
                rules.required.iter().map(String::as_str).chain(needed).all(|name| rules.may_accept(name));
            let satisfied = Arc::clone(self).for_request(path, |_| is_possible).ok()?;
            allows(&satisfied).then(|| Decision::Constrained(rules.clone()))
        });
        constrained.unwrap_or(Decision::Denied)
    }
}

pub(super) fn secret_paths(
    version: KvVersion,
    mount: &Mount,
    operation: Operation,
    name: &SecretName,
) -> Vec<String> {
    let folders: &[Folder] = match operation {
        Operation::Create
        | Operation::Update
        | Operation::Patch
        | Operation::Read
        | Operation::DeleteCurrent
        | Operation::Edit
        | Operation::Everything => &[Folder::Data],
        Operation::Delete
        | Operation::ReadMetadata
        | Operation::CreateMetadata
        | Operation::UpdateMetadata
        | Operation::PatchMetadata => &[Folder::Metadata],
        Operation::List | Operation::Describe | Operation::Hide => &[Folder::Metadata, Folder::Data],
        Operation::DeleteRecoverably => &[Folder::Metadata, Folder::Data, Folder::Delete],
        Operation::ReadSubkeys => &[Folder::Subkeys, Folder::Data],
        Operation::Rotate => &[Folder::Rotate, Folder::Data],
        Operation::DeleteVersions => &[Folder::Delete],
        Operation::UndeleteVersions | Operation::Restore => &[Folder::Undelete, Folder::Data],
        Operation::DestroyVersions => &[Folder::Destroy],
    };
    let path = |folder: Folder, name: &str| [mount.path(), folder.path_in(version), name].concat();
    let parent = name.as_str().trim_end_matches(|character| character != '/');
    let listed = (operation == Operation::List).then(|| path(Folder::Metadata, parent));
    folders.iter().map(|folder| path(*folder, name.as_str())).chain(listed).collect()
}
