//! Wire types for lockouts.

use serde::{Deserialize, Serialize};

/// An IPv4 address or IPv6 /64 that this node has locked out.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockoutInfo {
    pub address: String,
    pub locked_until: String,
}
