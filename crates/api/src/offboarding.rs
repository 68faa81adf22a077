//! Wire types for what a person leaves behind, and for cleaning it up.

use serde::{Deserialize, Serialize};

use crate::access::OffboardingReport;

/// The whole result of `POST /v1/admin/people/offboard`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Offboarding {
    #[serde(flatten)]
    pub report: OffboardingReport,
    #[serde(default)]
    pub ended_shares: u64,
    #[serde(default)]
    pub ended_wrapped_responses: u64,
    /// The leases of the revoked tokens. Their credentials are revoked in the background.
    #[serde(default)]
    pub queued_leases: u64,
    /// SSH user certificates. A server refuses them once it has fetched the revocation list.
    #[serde(default)]
    pub revoked_certificates: u64,
    /// `null` from older servers.
    pub exposure: Option<ExposureReport>,
}

impl From<OffboardingReport> for Offboarding {
    fn from(report: OffboardingReport) -> Offboarding {
        Offboarding {
            report,
            ended_shares: 0,
            ended_wrapped_responses: 0,
            queued_leases: 0,
            revoked_certificates: 0,
            exposure: None,
        }
    }
}

/// What a person may still know or hold.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExposureReport {
    pub items: Vec<ExposedItem>,
    /// Identifies the items to revoke or rotate. Send it as `confirm` to do that. `null` if there are none.
    pub plan: Option<String>,
    /// Why the list is incomplete, such as a node that did not respond.
    pub gaps: Vec<String>,
    /// What the vault cannot know.
    pub caveats: Vec<String>,
    /// The gaps that an admin has acknowledged. They are not in `gaps`.
    #[serde(default)]
    pub acknowledged_gaps: Vec<String>,
    /// One for each key that they saw, and for each other item that needs a step. `null` from older servers.
    pub verdicts: Option<Vec<KeyVerdict>>,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExposedItem {
    /// A full path, `token:NAME`, `token:ACCESSOR` or `secret-id:ACCESSOR`.
    pub id: String,
    /// For people, such as `secret` or `transit key`.
    pub kind: String,
    /// The keys of a map that have, or may have, a value that the person saw.
    pub keys: Vec<String>,
    pub last_seen_at: String,
    /// `current`, `unverified`, `superseded`, `missing` or `used`.
    pub state: String,
    /// `revoke` or `rotate` if the vault can do that, and otherwise `manual`, `keep` or `none`.
    pub step: String,
    pub advice: String,
    /// When credentials that the vault cannot revoke stop working, such as those of AWS STS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_until: Option<String>,
}

/// `GET /v1/admin/projects/{name}/seen`: what a person has seen of a project and its layers.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SeenInProject {
    /// The person.
    pub name: String,
    pub exposure: ExposureReport,
}

/// `POST /v1/admin/people/clean-up`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(deny_unknown_fields)]
pub struct CleanUpRequest {
    /// `METHOD/NAME`, or a name that only one person has.
    pub name: String,
    /// The IDs of items to leave alone.
    #[serde(default)]
    pub keep: Vec<String>,
    /// The `plan` of a preview. Without it, the request is a preview and changes nothing.
    pub confirm: Option<String>,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CleanUpReport {
    pub name: String,
    /// Empty in a preview.
    pub steps: Vec<CleanUpStep>,
    /// The state after the steps.
    pub exposure: ExposureReport,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CleanUpStep {
    /// The item before the step.
    pub item: ExposedItem,
    /// `null` if the step succeeded.
    pub error: Option<String>,
}

/// What has become of one value that a person saw.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyVerdict {
    /// The ID of the item, which is in `items` only if it still has such a value or is missing.
    pub id: String,
    /// `null` for a whole item, and for the keys of a map that the vault cannot name.
    pub key: Option<String>,
    /// `unchanged`, `elsewhere`, `unknown`, `deleted`, `removed`, `changed` or `rotated`.
    pub verdict: String,
    /// Whether the vault has rotated the value, or an admin has confirmed it.
    pub settled: bool,
    pub advice: String,
    pub confirmed: Option<SignOff>,
}

/// Who confirmed a verdict or acknowledged a gap.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SignOff {
    pub by: String,
    pub at: String,
}

/// `POST /v1/admin/people/confirm`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(deny_unknown_fields)]
pub struct ConfirmRequest {
    /// `METHOD/NAME`, or a name that only one person has.
    pub name: String,
    /// IDs of items, or folders with a trailing slash. Empty selects all items.
    #[serde(default)]
    pub items: Vec<String>,
    /// Empty selects all keys of those items.
    #[serde(default)]
    pub keys: Vec<String>,
    /// Also selects values that are still in use, because they are no secrets. Needs `items` or `keys`.
    #[serde(default)]
    pub harmless: bool,
    /// Withdraws confirmations instead.
    #[serde(default)]
    pub undo: bool,
    /// The `plan` of a preview. Without it, the request is a preview and changes nothing.
    pub confirm: Option<String>,
}

#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConfirmReport {
    pub name: String,
    /// The verdicts that the request confirms or reopens, as they were before.
    pub selected: Vec<KeyVerdict>,
    /// Identifies them and their versions. Send it as `confirm`. `null` if there are none.
    pub plan: Option<String>,
    /// The state after the request.
    pub exposure: ExposureReport,
}

/// `GET /v1/admin/access/gaps`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GapList {
    /// Oldest first.
    pub gaps: Vec<RecordGap>,
}

/// A time from which the access record may lack requests.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecordGap {
    pub id: String,
    /// `null` if the start is unknown.
    pub from: Option<String>,
    pub until: String,
    /// For people.
    pub cause: String,
    pub acknowledged: Option<SignOff>,
}

/// `POST /v1/admin/access/gaps`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(deny_unknown_fields)]
pub struct AcknowledgeRequest {
    pub ids: Vec<String>,
    /// Withdraws the acknowledgements instead.
    #[serde(default)]
    pub undo: bool,
}
