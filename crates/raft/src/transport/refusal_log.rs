//! Rate-limited logging of refused connections and calls.

use std::fmt;
use std::net::SocketAddr;

use super::limits::REFUSALS_LOG_INTERVAL;
use crate::log_throttle::LogThrottle;

/// Shared by all connections.
pub(super) struct RefusalLog(LogThrottle);

impl Default for RefusalLog {
    fn default() -> RefusalLog {
        RefusalLog(LogThrottle::new(REFUSALS_LOG_INTERVAL))
    }
}

impl RefusalLog {
    pub(super) fn add(&self, address: SocketAddr, reason: &dyn fmt::Display) {
        if let Some(others) = self.0.next() {
            tracing::warn!(%address, %reason, others, "rejected a peer on the Raft port");
        }
    }
}
