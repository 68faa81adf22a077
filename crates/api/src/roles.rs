//! Wire types for roles.

use hyperion_vault_core::policy::{Role, Rule};
use serde::{Deserialize, Serialize};

use crate::json::Object;
use crate::time::rfc3339;

/// Allows an action on the secrets that match a path.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Permission {
    pub action: String,
    pub path: String,
}

impl From<&Rule> for Permission {
    fn from(rule: &Rule) -> Permission {
        Permission { action: rule.action.as_str().to_owned(), path: rule.path.as_str().to_owned() }
    }
}

/// The body of `POST /v1/roles`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateRoleRequest {
    pub name: String,
    pub description: Option<String>,
    pub is_admin: Option<bool>,
    /// Rules on secret names in the built-in mount.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Permission>>))]
    pub permissions: Option<Vec<Object<Permission>>>,
    /// Rules on full paths, such as `/payroll/*`.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Permission>>))]
    pub path_permissions: Option<Vec<Object<Permission>>>,
}

/// The body of `PUT /v1/roles/{name}/permissions`, which replaces the rules of both kinds.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetPermissionsRequest {
    /// The rules of both kinds as they were read. If the role has others by now, nothing is changed.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Permission>>))]
    pub replaces: Option<Vec<Object<Permission>>>,
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<Permission>))]
    pub permissions: Vec<Object<Permission>>,
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<Permission>>))]
    pub path_permissions: Option<Vec<Object<Permission>>>,
}

/// A role with all of its rules.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleInfo {
    pub name: String,
    pub description: Option<String>,
    pub is_admin: bool,
    /// Rules on secret names in the built-in mount.
    pub permissions: Vec<Permission>,
    /// Rules on full paths.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub path_permissions: Vec<Permission>,
    pub created_at: String,
    /// Describes the rules that currently grant nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl RoleInfo {
    #[must_use]
    pub fn new(role: &Role, warnings: Vec<String>) -> RoleInfo {
        let rules = |is_full| role.rules.iter().filter(move |rule| rule.path.is_full() == is_full);
        RoleInfo {
            name: role.name.to_string(),
            description: role.description.as_ref().map(|text| text.as_str().to_owned()),
            is_admin: role.is_admin,
            permissions: rules(false).map(Permission::from).collect(),
            path_permissions: rules(true).map(Permission::from).collect(),
            created_at: rfc3339(role.created_at),
            warnings,
        }
    }

    /// Whether `rule`, entered in an edit of this role, is on a full path. A stored rule on names that begins with a
    /// slash matches nothing, and saving it again does not change that.
    #[must_use]
    pub fn is_full_path(&self, rule: &Permission) -> bool {
        let is_stored_name = self.permissions.iter().any(|stored| stored.path == rule.path);
        rule.path.starts_with('/') && (!is_stored_name || self.path_permissions.contains(rule))
    }
}
