//! The inputs and results of the use cases of projects.

use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use zeroize::Zeroizing;

/// A project, as far as the caller may see it.
#[derive(Debug, Clone)]
pub struct ProjectSummary {
    pub name: String,
    pub mount: String,
    pub environments: Vec<EnvironmentSummary>,
    pub owners: Vec<OwnerSummary>,
    pub owners_may_invite: bool,
    pub can_manage: bool,
}

#[derive(Debug, Clone)]
pub struct EnvironmentSummary {
    pub name: String,
    /// The name of its map or folder in the mount.
    pub path: String,
    pub is_folder: bool,
    /// Both roles are `None` until the environment is adopted.
    pub read_role: Option<String>,
    pub write_role: Option<String>,
    pub can_read: bool,
    pub can_write: bool,
}

#[derive(Debug, Clone)]
pub struct OwnerSummary {
    pub kind: IdentityKind,
    pub id: IdentityId,
    pub name: String,
}

/// Creates a project if necessary, and adds environments.
#[derive(Default)]
pub struct PutProject {
    pub environments: Vec<NewEnvironment>,
    /// Whether every map and subfolder of the folder becomes an environment.
    pub adopt: bool,
    /// A project in the same mount whose environments to copy.
    pub from: Option<String>,
    /// Whether copies get empty values.
    pub names_only: bool,
}

/// With neither `variables` nor `from`, an existing map is adopted, and a missing one starts empty.
#[derive(Default)]
pub struct NewEnvironment {
    pub name: String,
    /// The text of a JSON object.
    pub variables: Option<Zeroizing<String>>,
    /// Another environment of the project.
    pub from: Option<String>,
}

/// People and groups are given by name or ID.
#[derive(Debug, Default)]
pub struct OwnersChange {
    pub add: Vec<(IdentityKind, String)>,
    pub remove: Vec<(IdentityKind, String)>,
    pub owners_may_invite: Option<bool>,
}

/// Without an `environment`, a change applies to the whole project, and needs an admin.
pub enum Change {
    Put(PutProject),
    Rename { environment: Option<String>, to: String },
    Delete { environment: Option<String>, keep_secrets: bool },
    Owners(OwnersChange),
}

/// What a change did, or would do.
#[derive(Debug, Clone)]
pub struct ChangeReport {
    pub steps: Vec<String>,
    pub warnings: Vec<String>,
    /// The project afterwards, unless it is deleted.
    pub project: Option<ProjectSummary>,
}
