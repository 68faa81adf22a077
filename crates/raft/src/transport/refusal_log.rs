//! Rate-limited logging of refused connections and calls.

use std::fmt;
use std::net::SocketAddr;

use hyperion_vault_telemetry::throttle::LogThrottle;

/// Shared by all connections.
#[derive(Default)]
pub(super) struct RefusalLog(LogThrottle);

impl RefusalLog {
    pub(super) fn add(&self, address: SocketAddr, reason: &dyn fmt::Display) {
        if self.0.allows(&format!("{} {reason}", address.ip())) {
            tracing::warn!(%address, %reason, "rejected a peer on the Raft port");
        }
    }
}
