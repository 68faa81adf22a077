//! Wire types for the layers of environments, and for sharing an environment with other projects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::projects::ProjectInfo;

/// Asks for the layers of the secret that a request reads. If it has any, the same header of the response has an
/// [`EnvironmentLayers`] as JSON.
pub const LAYERS_HEADER: &str = "x-vault-layers";

/// `POST /v1/admin/projects/{name}/layers`. Removals come first, and repeating a request changes nothing more.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LayersRequest {
    /// The environments to change.
    pub environments: Vec<String>,
    /// Layers to put above the existing ones, such as `base` or `platform/common`.
    pub add: Vec<String>,
    pub remove: Vec<String>,
    /// Projects in the same mount that may use the environments as layers.
    pub share_with: Vec<String>,
    pub withdraw_from: Vec<String>,
    pub dry_run: bool,
}

/// `GET /v1/admin/projects/{name}`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProjectDetails {
    #[serde(flatten)]
    pub project: ProjectInfo,
    /// The layers of each environment that has any, in order of increasing precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub layers: BTreeMap<String, Vec<LayerInfo>>,
    /// The projects with which each environment is shared. Only for owners and admins.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<String, Vec<String>>,
    /// The environments that other projects share with this one. Only for owners and admins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offered: Vec<String>,
    /// The listed environments that are layers or are shared, even if the caller cannot see what inherits them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inherited: Vec<String>,
}

impl From<ProjectInfo> for ProjectDetails {
    fn from(project: ProjectInfo) -> ProjectDetails {
        ProjectDetails {
            project,
            layers: BTreeMap::new(),
            shares: BTreeMap::new(),
            offered: Vec::new(),
            inherited: Vec::new(),
        }
    }
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayerInfo {
    /// The name of its map or folder in the project's mount.
    pub path: String,
    pub is_folder: bool,
    /// Whether its secrets are missing, or its project has stopped sharing it.
    pub is_lost: bool,
}

/// What the environment of a secret inherits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentLayers {
    pub project: String,
    pub environment: String,
    /// In order of increasing precedence.
    pub layers: Vec<LayerInfo>,
}

/// What someone can do in an environment, given all of their roles and policies.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectiveAccess {
    /// The kind of subject, as in an access review.
    pub kind: String,
    pub name: String,
    pub environment: String,
    /// `read`, `write`, `write-only`, or `none` for a member who is disabled or denied by a policy.
    pub level: String,
    /// The reasons other than a lasting grant of the environment, such as `layer of shop/prod`.
    pub through: Vec<String>,
}
