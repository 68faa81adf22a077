//! Limits the open watches of a node. One address may have three quarters of them, as it may of the connections.

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_core::lockout::client_network;
use hyperion_vault_telemetry::throttle::LogThrottle;
use parking_lot::Mutex;

use crate::error::{AppError, Unavailability};

pub(super) struct Slots {
    watches_max: usize,
    /// The client's network, for each open watch.
    holders: Mutex<Vec<IpAddr>>,
    warnings: LogThrottle,
}

/// Frees its place on drop.
pub(super) struct Slot {
    slots: Arc<Slots>,
    holder: IpAddr,
}

impl Slots {
    pub(super) fn new(watches_max: usize) -> Arc<Slots> {
        Arc::new(Slots { watches_max, holders: Mutex::default(), warnings: LogThrottle::default() })
    }

    pub(super) fn take(self: &Arc<Self>, client: IpAddr) -> Result<Slot, AppError> {
        let holder = client_network(client).addr();
        let mut holders = self.holders.lock();
        let own = holders.iter().filter(|other| **other == holder).count();
        let message = if holders.len() >= self.watches_max {
            "this node has too many open watches; try another node"
        } else if own >= self.watches_max - self.watches_max / 4 {
            "this node has too many open watches from this address; try another node"
        } else {
            holders.push(holder);
            return Ok(Slot { slots: Arc::clone(self), holder });
        };
        drop(holders);
        if self.warnings.allows(message) {
            tracing::warn!(%client, error = message, "watch limit reached, so further `run` commands poll");
        }
        Err(AppError::unavailable_because(Unavailability::ConnectionLimit, message, "watch limit reached"))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut holders = self.slots.holders.lock();
        if let Some(position) = holders.iter().position(|holder| *holder == self.holder) {
            holders.swap_remove(position);
        }
    }
}
