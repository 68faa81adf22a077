//! Projects: a folder, its environments with their roles, and its owners.
//!
//! The secrets and roles are ordinary ones, so the ACL knows nothing about projects.

use std::collections::BTreeSet;
use std::fmt;

use minicbor::{Decode, Encode};

use crate::auth::AuthName;
use crate::identity::{IdentityId, IdentityKind};
use crate::mount::Mount;
use crate::name::{NameError, RoleName, SecretName};
use crate::policy::{Action, Role};
use crate::project_credential::ProjectCredential;

/// The feature level of projects and of [`Batch`](crate::state::command::Batch).
pub const PROJECTS_SINCE: u32 = 16;
pub const PROJECTS_MAX: usize = 1_000;
pub const PROJECT_ENVIRONMENTS_MAX: usize = 64;
pub const PROJECT_OWNERS_MAX: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Project {
    /// Random. It survives a rename, and a later project of the same name has another.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: [u8; 16],
    /// The project's name, in its mount.
    #[n(1)]
    pub folder: SecretName,
    #[n(2)]
    pub environments: Vec<Environment>,
    /// May include deleted entities and groups, which are ignored.
    #[n(3)]
    pub owners: BTreeSet<(IdentityKind, IdentityId)>,
    #[n(4)]
    pub owners_may_invite: bool,
    #[n(5)]
    pub credentials: Vec<ProjectCredential>,
}

/// Tokens refer to roles by name, so the roles keep their names when an environment or project is renamed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Environment {
    #[n(0)]
    pub name: EnvironmentName,
    /// Whether the secrets below `PROJECT/NAME/` belong to it, besides the map `PROJECT/NAME`.
    #[n(1)]
    pub is_folder: bool,
    #[n(2)]
    pub read_role: RoleName,
    #[n(3)]
    pub write_role: RoleName,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessLevel {
    Read,
    /// Includes reading.
    Write,
}

/// One path segment that is also valid in a role's name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct EnvironmentName(#[n(0)] RoleName);

impl EnvironmentName {
    pub fn parse(text: &str) -> Result<EnvironmentName, NameError> {
        RoleName::parse(text).map(EnvironmentName)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl fmt::Display for EnvironmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Project {
    /// The mount under which projects are stored. No auth mount begins with a slash.
    #[must_use]
    pub fn namespace() -> AuthName {
        AuthName::parse("/projects").unwrap_or_default()
    }

    /// The name under which the project at `folder` is stored, or `None` if that is too long for a project.
    #[must_use]
    pub fn row_name(folder: &SecretName) -> Option<AuthName> {
        // The mount's ID follows a control character, and no folder begins with a slash.
        AuthName::parse(&folder.as_qualified().replace(char::is_control, "/")).ok()
    }

    #[must_use]
    pub fn environment(&self, name: &str) -> Option<&Environment> {
        self.environments.iter().find(|environment| environment.name.as_str() == name)
    }

    /// The name of an environment's map or folder.
    pub fn path_of(&self, environment: &EnvironmentName) -> Result<SecretName, NameError> {
        Ok(SecretName::parse(&format!("{}/{environment}", self.folder))?.in_mount(self.folder.mount()))
    }

    /// Whether `name` is below the project's folder.
    #[must_use]
    pub fn contains(&self, name: &SecretName) -> bool {
        is_below(name.as_qualified(), self.folder.as_qualified())
    }

    /// Whether `folder` is, contains or is inside the project's folder, ignoring ASCII case.
    #[must_use]
    pub fn overlaps(&self, folder: &SecretName) -> bool {
        let own = self.folder.as_qualified().to_ascii_lowercase();
        let other = folder.as_qualified().to_ascii_lowercase();
        own == other || are_nested(&own, &other)
    }

    pub fn roles(&self) -> impl Iterator<Item = &RoleName> {
        self.environments.iter().flat_map(|environment| [&environment.read_role, &environment.write_role])
    }
}

impl Environment {
    #[must_use]
    pub fn role(&self, level: AccessLevel) -> &RoleName {
        match level {
            AccessLevel::Read => &self.read_role,
            AccessLevel::Write => &self.write_role,
        }
    }
}

impl Role {
    /// Whether the role grants nothing but access to the secret `path` and to those below it.
    #[must_use]
    pub fn is_confined_to(&self, mount: &Mount, path: &SecretName) -> bool {
        let is_inside = |pattern: &str| pattern == path.as_str() || is_below(pattern, path.as_str());
        !self.is_admin && self.rules.iter().all(|rule| rule.path.within(mount.path()).is_some_and(is_inside))
    }

    #[must_use]
    pub fn is_read_only(&self) -> bool {
        !self.is_admin && self.rules.iter().all(|rule| rule.action == Action::Read)
    }
}

/// Whether one of two folders is inside the other. Case matters, and a folder is not inside itself.
#[must_use]
pub fn are_nested(first: &str, second: &str) -> bool {
    is_below(first, second) || is_below(second, first)
}

fn is_below(name: &str, folder: &str) -> bool {
    name.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::auth::ClusterSetting;
    use crate::policy::{PathPattern, Rule};
    use crate::time::Timestamp;

    #[test]
    fn encoding_is_stable() {
        let setting = ClusterSetting::Project(Box::new(Project {
            id: [1; 16],
            folder: SecretName::parse("a").unwrap(),
            environments: vec![Environment {
                name: EnvironmentName::parse("b").unwrap(),
                is_folder: false,
                read_role: RoleName::parse("c").unwrap(),
                write_role: RoleName::parse("d").unwrap(),
            }],
            owners: [(IdentityKind::Group, IdentityId::from_bytes([1; 16]))].into(),
            owners_may_invite: true,
            credentials: Vec::new(),
        }));
        let id = "01".repeat(16);
        let expected = format!("821819818650{id}616181846162f46163616481820150{id}f580");
        assert_eq!(hex::encode(minicbor::to_vec(setting).unwrap()), expected);
    }

    #[test]
    fn confinement_ends_at_a_segment_of_one_mount() {
        let is_confined = |text: &str, is_admin| {
            let rules = vec![Rule { action: Action::Read, path: PathPattern::parse_full(text).unwrap() }];
            let role = Role { rules, is_admin, ..Role::built_in(Timestamp::EPOCH).unwrap() };
            role.is_confined_to(&Mount::default(), &SecretName::parse("shop/dev").unwrap())
        };
        for inside in ["/secret/shop/dev", "/secret/shop/dev/*", "/secret/shop/dev/db"] {
            assert!(is_confined(inside, false) && !is_confined(inside, true), "{inside}");
        }
        for outside in ["/secret/shop/dev*", "/secret/shop/dev2", "/secret/shop/*", "/kv/shop/dev"] {
            assert!(!is_confined(outside, false), "{outside}");
        }
    }
}
