//! Wire types for the layers of environments, and for sharing an environment with other projects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::projects::ProjectInfo;

/// Asks for the layers of the secret that a request reads. If it has any, the same header of the response has an
/// [`EnvironmentLayers`] as JSON.
pub const LAYERS_HEADER: &str = "x-vault-layers";

/// The value of [`LAYERS_HEADER`] in the request of a client that understands [`LayerInfo::prefix`]. With any other, the
/// read of an environment that has layers is refused, unless it only asks for the stored form.
pub const LAYERS_VERSION: &str = "2";

/// The value of [`LAYERS_HEADER`] that selects the stored form of an environment, for reads and for writes.
pub const STORED_FORM: &str = "stored";

/// With any value, says that the client understands [`EnvironmentRecord::expanded`].
///
/// With `true`, asks beside [`LAYERS_HEADER`] for all secrets that supply an environment, from one state. If the response has this
/// header too, its body is a list of them, and the header has a [`SourceList`] as JSON.
pub const SOURCES_HEADER: &str = "x-vault-sources";

/// With the value `true`, a write is made even if an environment then cannot start. The `vault` CLI sends no header of its
/// user's that begins with `X-Vault-`.
pub const ALLOW_BROKEN_HEADER: &str = "x-allow-broken";

/// Describes the secrets in a response with [`SOURCES_HEADER`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SourceList {
    /// The positions of those whose variable keeps the case of their name.
    pub keep_case: Vec<usize>,
}

/// In the response to a request with [`LAYERS_HEADER`] for a secret in a recorded environment: an [`EnvironmentRecord`] as
/// JSON, without the layers.
pub const ENVIRONMENT_HEADER: &str = "x-vault-environment";

/// `POST /v1/admin/projects/{name}/layers`. Removals come first, and repeating a request changes nothing more.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LayersRequest {
    /// The environments to change.
    pub environments: Vec<String>,
    /// Layers to put above the existing ones, such as `base` or `platform/common`.
    pub add: Vec<String>,
    /// The prefix of each layer in `add` that is a login. Its variables are `PREFIX_USERNAME` and `PREFIX_PASSWORD`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub prefixes: BTreeMap<String, String>,
    pub remove: Vec<String>,
    /// A login to share or withdraw, in place of `environments`. The caller must be an admin or own the project that
    /// contains it, and need not own the project that the route names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// Projects in the same mount that may use the environments as layers.
    pub share_with: Vec<String>,
    pub withdraw_from: Vec<String>,
    /// Makes the change even if it leaves a reference unresolved, so that an environment cannot start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_broken: bool,
    pub dry_run: bool,
}

/// `GET /v1/admin/projects/{name}`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The logins that are shared with this project. Only for owners and admins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offered_logins: Vec<String>,
    /// The projects with which each login in this project's folder is shared. Only for owners and admins.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub login_shares: BTreeMap<String, Vec<String>>,
    /// The listed environments that are layers or are shared, even if the caller cannot see what inherits them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inherited: Vec<String>,
    /// The permanent ID of each listed environment, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment_ids: BTreeMap<String, String>,
    /// Whether clients expand references such as `${NAME}` in the project's environments.
    #[serde(default)]
    pub expand: bool,
    /// Whether `run` masks their values in the program's output.
    #[serde(default)]
    pub mask: bool,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayerInfo {
    /// The name of its map, folder or login in the project's mount.
    pub path: String,
    pub is_folder: bool,
    /// Whether its secrets are missing, or it is not shared any more.
    pub is_lost: bool,
    /// Whether it is lost because only another layer lists it. Adding that layer again repairs this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unlisted: bool,
    /// Whether the environment has it only because one of its other layers does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_indirect: bool,
    /// Set for a login, whose variables are `PREFIX_USERNAME` and `PREFIX_PASSWORD`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
}

/// What the environment of a secret inherits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentLayers {
    pub project: String,
    pub environment: String,
    /// In order of increasing precedence.
    pub layers: Vec<LayerInfo>,
}

/// What a project records about the environment of a secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EnvironmentRecord {
    pub project: String,
    /// For a preview, the environment that it belongs to.
    pub environment: String,
    /// Permanent.
    pub id: Option<String>,
    /// In order of increasing precedence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub layers: Vec<LayerInfo>,
    pub expand: bool,
    pub mask: bool,
    /// The layers whose references are expanded although `expand` is off, because another project expands them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub expanded: Vec<String>,
    /// Whether its variables are those of the map `PROJECT/NAME`, even if that is missing, and not of the secrets below it.
    pub has_map: bool,
    /// Whether the project or any of its environments had another name.
    pub has_renames: bool,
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
    /// Set if only temporary grants give this level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<String>,
}
