//! Wire types for lockouts.

use serde::{Deserialize, Serialize};

/// A lockout on this node, and what it blocks.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockoutInfo {
    /// An IPv4 address or IPv6 /64, or `0.0.0.0/0` for every address.
    pub address: String,
    pub locked_until: String,
    /// `bootstrap_token`, `passwords` or `user`. Absent if the whole address is locked out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// The auth mount and username, if the scope is `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}
