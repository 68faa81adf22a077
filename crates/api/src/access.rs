//! Wire types for access reviews, people, guided setup and a user's own account.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::layers::EffectiveAccess;
use crate::owners::ProjectAccess;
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
    pub roles: Vec<String>,
    /// Includes those of its groups, but not `default`.
    pub policies: Vec<String>,
}

/// `GET /v1/admin/people` and `GET /v1/admin/access/holders`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectList {
    pub subjects: Vec<SubjectInfo>,
    /// Whether the vault has too many entities or service tokens to examine all of them.
    pub partial: bool,
}

/// A list of subjects, with what a reader needs to know about some of them.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SubjectListing {
    #[serde(flatten)]
    pub list: SubjectList,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know. Requests accept both.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// Among holders, what each person's existing tokens hold and a new login would not get, as `role:NAME` or `policy:NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub old_tokens: BTreeMap<String, Vec<String>>,
    /// By a subject's name, each role that it has only for a time, with its end, its reason and who gave it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub temporary: BTreeMap<String, BTreeMap<String, String>>,
    /// For each login of a person who has several among these, the first of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<String, String>,
}

impl From<SubjectList> for SubjectListing {
    fn from(list: SubjectList) -> SubjectListing {
        SubjectListing {
            list,
            known_as: BTreeMap::new(),
            old_tokens: BTreeMap::new(),
            temporary: BTreeMap::new(),
            linked: BTreeMap::new(),
        }
    }
}

/// `GET /v1/admin/access`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessReport {
    pub findings: Vec<AccessFinding>,
    /// As in [`SubjectList`].
    pub partial: bool,
}

/// An access report, and how its question was understood.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AccessAnswer {
    #[serde(flatten)]
    pub report: AccessReport,
    /// The full path that the findings are about. `null` from older servers.
    pub path: Option<String>,
    /// Names other things that the path could mean.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// For each login of a person who has several among these, the first of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<String, String>,
}

impl From<AccessReport> for AccessAnswer {
    fn from(report: AccessReport) -> AccessAnswer {
        AccessAnswer {
            report,
            path: None,
            warnings: Vec::new(),
            known_as: BTreeMap::new(),
            linked: BTreeMap::new(),
        }
    }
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

/// Who has access to a project, with the names to show.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProjectAccessListing {
    #[serde(flatten)]
    pub access: ProjectAccess,
    /// For each person whose `name` has an ID from their provider, the name that colleagues know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// Everyone but admins who has access by any means. A group stands for its members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effective: Vec<EffectiveAccess>,
    /// Whether every allowed address can read the environments without a token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tokenless_reads: bool,
}

/// `POST /v1/admin/people/disable`, `enable` and `offboard`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PersonRequest {
    /// `METHOD/NAME`, or a name that only one person has.
    pub name: String,
}

/// The result of `POST /v1/admin/people/offboard`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffboardingReport {
    pub name: String,
    pub revoked_tokens: u64,
    /// The secrets that the person read or wrote and that still have a value that they saw.
    pub secrets: Vec<KnownSecretInfo>,
    /// The names and accessors of valid tokens that the person created, and that are independent of their login.
    pub remaining_tokens: Vec<String>,
    /// The nodes that did not report their latest requests.
    pub unreachable_nodes: Vec<u64>,
    /// Whether the list is incomplete for another reason.
    pub partial: bool,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownSecretInfo {
    pub mount: String,
    pub name: String,
    pub last_seen_at: String,
    /// Whether the secret has since been moved or deleted.
    pub missing: bool,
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
}

/// An unopened share, with the secret that it holds.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedShare {
    #[serde(flatten)]
    pub share: ShareInfo,
    /// The full path that the secret had when it was shared. Absent for any other value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
}

impl ListedShare {
    #[must_use]
    pub fn new(share: ShareInfo, secret: Option<String>) -> ListedShare {
        ListedShare { share, secret }
    }
}
