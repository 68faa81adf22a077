//! Wire types for cluster administration.

use serde::{Deserialize, Serialize};

/// Response header of `GET /v1/admin/cluster`, sent once for each warning about the node's configuration.
pub const WARNING_HEADER: &str = "x-vault-warning";
/// Marks a read that no leader confirmed, and all responses of a node that has been out of step for several seconds.
pub const STALE_HEADER: &str = "x-vault-stale";
/// Response header of `GET /v1/admin/cluster`: `true` if the node serves reads without a token, otherwise `false`.
pub const TOKENLESS_READS_HEADER: &str = "x-vault-tokenless-reads";

/// What the headers of `GET /v1/admin/cluster` say about the responding node's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeNotes {
    pub warnings: Vec<String>,
    /// Whether it serves reads without a token. `None` if the header is missing.
    pub tokenless_reads: Option<bool>,
}

/// A member that reports that it is unfit to lead or serve.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImpairedNode {
    /// The member's ID.
    pub id: u64,
    /// `audit_log`, `disk_hung`, `unreachable`, `leaving` or `replaced`. Later releases may add others.
    pub code: String,
    /// A sentence for operators.
    pub message: String,
}

/// `GET /v1/admin/cluster`: the responding node's view of the cluster, and its build.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// 32 hexadecimal digits, generated when the cluster is formed or recovered.
    pub cluster_id: Option<String>,
    pub leader: Option<u64>,
    pub term: u64,
    pub feature_level: u32,
    /// Whether there is a leader and a majority of voters responded recently.
    pub quorum: bool,
    /// Whether a quorum confirms the leader, and the leader commits its entries.
    pub committing: bool,
    pub nodes: Vec<NodeInfo>,
    /// The IDs of the reachable members that report that they cannot use the KMS.
    pub nodes_without_kms: Vec<u64>,
    /// How far cluster time is ahead of the members' clocks, or 0 if it needs no rewind.
    pub time_ahead_ms: u64,
    /// The reachable members that are unfit for another reason than the KMS, disk space or lag.
    pub impaired_nodes: Vec<ImpairedNode>,
    /// The responding node's version.
    pub version: String,
    /// The commit from which it was built. `null` unless it is an optimized build of an unmodified Git checkout.
    pub commit: Option<String>,
}

/// A cluster member. Fields are `null` if the member has not reported them.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub id: u64,
    /// `host:port`, or empty if the node has no cluster address.
    pub address: String,
    pub role: NodeRole,
    pub voter: bool,
    pub term: Option<u64>,
    pub log_index: Option<u64>,
    pub applied_index: Option<u64>,
    /// Number of log entries by which the node trails the leader.
    pub lag: Option<u64>,
    pub last_contact_ms: Option<u64>,
    /// Round trip from the responding node, or `null` while the member is unreachable.
    pub round_trip_ms: Option<u64>,
    /// Whether the node's disk is too full for ordinary writes.
    pub disk_nearly_full: Option<bool>,
    /// Offset of the node's clock from cluster time. Positive means ahead.
    pub clock_skew_ms: Option<i64>,
    pub feature_level: Option<u32>,
    pub version: Option<String>,
}

/// A member's last known role.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    Leader,
    Follower,
    Learner,
    Candidate,
    Stopped,
    Unreachable,
}

/// `POST /v1/admin/cluster/nodes`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddNodeRequest {
    pub id: u64,
    pub address: String,
}

/// A node that was added or promoted.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberAnswer {
    pub id: u64,
    pub voter: bool,
}

/// `GET /v1/admin/cluster/time` and `POST /v1/admin/cluster/time/rewind`: the times before a rewind, and its effect.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeRewind {
    /// The time by which credentials expire, in RFC 3339.
    pub cluster_time: String,
    /// The median of the members' clocks, in RFC 3339.
    pub present_time: String,
    /// How far cluster time goes back, or 0 if it needs no rewind.
    pub ahead_ms: u64,
    /// The names of the named tokens that are revoked.
    pub named_tokens: Vec<String>,
    /// The number of other tokens that are revoked, not counting those that end only because their parent does.
    pub service_tokens: u64,
    /// The number of secret IDs that are revoked.
    pub secret_ids: u64,
    /// The number of shares and wrapped responses that are removed.
    pub one_time_values: u64,
    /// The number of leases that are revoked, not counting those that end only because their token does.
    pub leases: u64,
    /// The number of secrets whose dates move.
    pub secrets: u64,
    /// The number of versions whose grace period is over by cluster time, but not by the clocks. They stay expired.
    pub expired_versions: u64,
    /// Records with a later date count as misdated. In RFC 3339, or null if cluster time needs no rewind.
    pub wrong_after: Option<String>,
}

/// `POST /v1/admin/cluster/step-down`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDownAnswer {
    /// The new leader, if already known.
    pub leader: Option<u64>,
}
