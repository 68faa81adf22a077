//! Wire types for access reviews, people, guided setup and a user's own account.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::layers::EffectiveAccess;
use crate::owners::{ProjectCredential, ProjectMember};
use crate::text::SecretText;

/// A person, machine, group, login role, token, role or policy.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectInfo {
    /// `tokenless`, `person`, `group`, `login-role`, `machine`, `token`, `service-token`, `role` or `policy`.
    pub kind: String,
    pub name: String,
    pub description: String,
    pub disabled: bool,
    /// Whether the person was invited, and has not chosen a password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invited: bool,
    /// Whether their login needs a second factor that they have not enrolled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_enrolled: bool,
    pub roles: Vec<String>,
    /// Includes those of its groups, but not `default`.
    pub policies: Vec<String>,
}

/// `GET /v1/admin/people` and `GET /v1/admin/access/holders`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectList {
    pub subjects: Vec<SubjectInfo>,
    /// Whether the vault has too many entities or service tokens to examine all of them.
    pub partial: bool,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know. Requests accept both.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// Among holders, what each person's existing tokens hold and a new login would not get, as `role:NAME` or `policy:NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub old_tokens: BTreeMap<String, Vec<String>>,
    /// By a subject's name, each role that it has only for a time, with its end, its reason and who gave it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub temporary: BTreeMap<String, BTreeMap<String, String>>,
    /// By a subject's name, the projects that it owns, directly or through a group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub owned_projects: BTreeMap<String, Vec<String>>,
    /// For each login of a person who has several among these, the first of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<String, String>,
}

/// `GET /v1/admin/access`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessReport {
    pub findings: Vec<AccessFinding>,
    /// As in [`SubjectList`].
    pub partial: bool,
    /// The full path that the findings are about.
    pub path: String,
    /// Names other things that the path could mean.
    pub warnings: Vec<String>,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// For each login of a person who has several among these, the first of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<String, String>,
}

impl AccessFinding {
    /// Whether the access depends on a condition, which one of the reasons states.
    #[must_use]
    pub fn is_conditional(&self) -> bool {
        self.reasons.iter().any(|reason| reason.verdict == "depends")
    }
}

/// The decision for one subject.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessFinding {
    pub subject: SubjectInfo,
    /// Whether some request can succeed. Reasons with the verdict `depends` state the conditions.
    pub allowed: bool,
    pub reasons: Vec<AccessReason>,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessReason {
    /// `allows`, `denies`, `depends`, `note` or `irrelevant`.
    pub verdict: String,
    pub text: String,
}

/// `GET /v1/admin/projects/{name}/access`: who has access to a project, with the names to show.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectAccess {
    /// Who has the roles of the environments. Other roles and policies may give access too.
    pub members: Vec<ProjectMember>,
    pub credentials: Vec<ProjectCredential>,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// Everyone but admins who has access by any means. A group stands for its members, but whoever is listed for access
    /// of their own, or as an owner, is also listed for that of their groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effective: Vec<EffectiveAccess>,
    /// The owners, and the subjects in `effective`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<AccessHolder>,
    /// Whether every allowed address can read the environments without a token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tokenless_reads: bool,
}

/// Someone who owns a project, or has access to it.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHolder {
    pub kind: String,
    pub name: String,
    /// The ID of the entity or identity group, if there is one.
    pub id: Option<String>,
    /// `active`, `disabled`, or `invited` for a person who has not chosen a password.
    pub state: String,
    /// Set for a group. It includes the members of its subgroups. A provider's group has only those who have logged in.
    pub member_count: Option<usize>,
    /// The first 20 members of a group. Only admins get their names.
    pub members: Vec<String>,
}

/// `POST /v1/admin/people/enable`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PersonRequest {
    /// `METHOD/NAME`, or a name that only one person has.
    pub name: String,
}

/// `POST /v1/admin/setup/{provider}`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetupRequest {
    /// The keys are the flags of `hyperion-vault setup PROVIDER`, with underscores.
    pub answers: BTreeMap<String, SecretText>,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetupReport {
    /// Describes each setting that was created.
    pub created: Vec<String>,
    pub instructions: String,
    pub snippet: String,
}

/// `POST /v1/account/password`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangePasswordRequest {
    pub current_password: SecretText,
    pub new_password: SecretText,
}

/// An unopened share.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareInfo {
    /// Identifies the share in the audit log. It cannot be used to open it.
    pub id: String,
    pub created_by: String,
    pub created_at: String,
    pub expires_at: String,
    /// The full path that the secret had when it was shared. Absent for any other value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}
