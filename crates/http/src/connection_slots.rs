//! Global and per-client connection limits.
//!
//! A health check can't be recognized before its request arrives, and it may share its address with every client of a
//! load balancer. A connection over a limit therefore gets a *spare* slot, in which only health checks are served. Spare
//! slots can't be held against newcomers: when all are taken, the oldest connection of the client with the most is evicted.
//!
//! A connection over a limit leaves no audit record, so reaching a limit logs a rate-limited warning.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use hyperion_vault_core::lockout::client_network;
use hyperion_vault_telemetry::throttle::LogThrottle;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::serve::ConnectionLimits;

/// This fraction of the regular slots is only for clients that are below the per-client limit.
const RESERVE_DIVISOR: usize = 4;

pub(super) struct ConnectionSlots {
    limits: ConnectionLimits,
    regular: Arc<Semaphore>,
    holders: Mutex<Holders>,
    total_warnings: LogThrottle,
    client_warnings: LogThrottle,
}

#[derive(Default)]
struct Holders {
    /// Regular slots per client. Entries are removed at zero, so the global limit bounds the map's size.
    counts: HashMap<IpAddr, usize>,
    /// The client and the eviction signal of each spare slot, oldest first.
    spare: Vec<(IpAddr, Arc<Notify>)>,
}

impl ConnectionSlots {
    pub(super) fn new(limits: ConnectionLimits) -> Arc<ConnectionSlots> {
        Arc::new(ConnectionSlots {
            regular: Arc::new(Semaphore::new(limits.connections_max)),
            limits,
            holders: Mutex::default(),
            total_warnings: LogThrottle::default(),
            client_warnings: LogThrottle::default(),
        })
    }

    /// Returns a slot for a connection from the client at `address`, which must be canonical.
    pub(super) fn admit(self: &Arc<Self>, address: IpAddr) -> ConnectionSlot {
        self.assign(address, self.limits.proxies.trusts(address))
    }

    /// Returns a slot for a connection whose client is not known yet. Only the global limit applies.
    pub(super) fn admit_balancer(self: &Arc<Self>, address: IpAddr) -> ConnectionSlot {
        self.assign(address, true)
    }

    fn assign(self: &Arc<Self>, address: IpAddr, is_exempt: bool) -> ConnectionSlot {
        let slot = ConnectionSlot {
            slots: Arc::clone(self),
            client: client_network(address).addr(),
            is_exempt,
            permit: OnceLock::new(),
            eviction: Arc::default(),
        };
        let mut holders = self.holders();
        let is_over_client_limit = slot.is_over_client_limit(&holders);
        if !is_over_client_limit && let Ok(permit) = Arc::clone(&self.regular).try_acquire_owned() {
            slot.make_regular(&mut holders, permit);
            return slot;
        }
        if holders.spare.len() >= self.limits.spare_connections_max {
            holders.evict_one();
        }
        holders.spare.push((slot.client, Arc::clone(&slot.eviction)));
        drop(holders);
        self.warn(slot.client, is_over_client_limit);
        slot
    }

    fn warn(&self, client: IpAddr, is_over_client_limit: bool) {
        if is_over_client_limit && self.client_warnings.allows(&client.to_string()) {
            tracing::warn!(
                %client,
                "per-address limit reached, so further connections serve only health checks; reuse connections, or \
                 use the PROXY protocol if this is a load balancer"
            );
        } else if !is_over_client_limit && self.total_warnings.allows("full") {
            tracing::warn!("connection limit reached; requests on new connections wait until others close");
        }
    }

    fn holders(&self) -> MutexGuard<'_, Holders> {
        self.holders.lock()
    }
}

impl Holders {
    fn evict_one(&mut self) {
        let mut counts = HashMap::<IpAddr, usize>::new();
        for (client, _) in &self.spare {
            *counts.entry(*client).or_default() += 1;
        }
        let most = counts.values().max();
        if let Some(oldest) = self.spare.iter().position(|(client, _)| counts.get(client) == most) {
            self.spare.remove(oldest).1.notify_one();
        }
    }

    /// Returns `false` if the slot was evicted.
    fn remove_spare(&mut self, slot: &ConnectionSlot) -> bool {
        let position = self.spare.iter().position(|(_, eviction)| Arc::ptr_eq(eviction, &slot.eviction));
        position.map(|position| self.spare.remove(position)).is_some()
    }
}

/// A slot held by a connection and released on drop.
pub(super) struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    client: IpAddr,
    /// A proxy has no limit of its own, and must not use up that of other clients in its IPv6 prefix.
    is_exempt: bool,
    /// Empty in a spare slot.
    permit: OnceLock<OwnedSemaphorePermit>,
    eviction: Arc<Notify>,
}

impl ConnectionSlot {
    pub(super) fn is_spare(&self) -> bool {
        self.permit.get().is_none()
    }

    /// Waits until the connection must close to make room for another. A regular slot is never evicted.
    pub(super) async fn evicted(&self) {
        self.eviction.notified().await;
    }

    /// Exchanges a spare slot for a regular one. Waits at the global limit, but fails at once at the client's own.
    pub(super) async fn promote(&self) -> bool {
        let slots = &self.slots;
        if !self.is_over_client_limit(&slots.holders()) {
            let free = timeout(slots.limits.slot_wait_max, Arc::clone(&slots.regular).acquire_owned()).await;
            let mut holders = slots.holders();
            if let Ok(Ok(permit)) = free
                && !self.is_over_client_limit(&holders)
                && holders.remove_spare(self)
            {
                self.make_regular(&mut holders, permit);
            }
        }
        !self.is_spare()
    }

    fn is_over_client_limit(&self, holders: &Holders) -> bool {
        let count = holders.counts.get(&self.client).copied().unwrap_or_default();
        let ConnectionSlots { limits, regular, .. } = &*self.slots;
        let is_scarce = regular.available_permits() <= limits.connections_max / RESERVE_DIVISOR;
        !self.is_exempt && is_scarce && count >= limits.connections_per_address_max
    }

    fn make_regular(&self, holders: &mut Holders, permit: OwnedSemaphorePermit) {
        if self.permit.set(permit).is_ok() && !self.is_exempt {
            *holders.counts.entry(self.client).or_default() += 1;
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut holders = self.slots.holders();
        if self.is_spare() {
            holders.remove_spare(self);
        } else if !self.is_exempt
            && let Entry::Occupied(mut count) = holders.counts.entry(self.client)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn slots(connections_max: usize, connections_per_address_max: usize) -> Arc<ConnectionSlots> {
        ConnectionSlots::new(ConnectionLimits {
            connections_max,
            connections_per_address_max,
            spare_connections_max: 3,
            ..ConnectionLimits::default()
        })
    }

    fn admit(slots: &Arc<ConnectionSlots>, address: &str) -> ConnectionSlot {
        slots.admit(address.parse().unwrap())
    }

    #[tokio::test]
    async fn groups_clients_by_ipv4_address_or_ipv6_prefix() {
        for (one, same, other) in [
            ("192.0.2.1", "192.0.2.1", "192.0.2.2"),
            ("2001:db8:0:1::1", "2001:db8:0:1:ffff:ffff:ffff:ffff", "2001:db8:0:2::1"),
        ] {
            let slots = slots(4, 1);
            let _held = [one; 3].map(|address| admit(&slots, address));
            assert!(admit(&slots, same).is_spare(), "{same} must share a limit with {one}");
            assert!(!admit(&slots, other).is_spare(), "{other} must not share a limit with {one}");
        }
    }

    #[tokio::test]
    async fn a_fleet_at_one_address_leaves_a_quarter_for_other_clients() {
        let slots = ConnectionSlots::new(ConnectionLimits::default());
        let take_all = |address| {
            Vec::from_iter(
                std::iter::repeat_with(|| admit(&slots, address)).take_while(|slot| !slot.is_spare()),
            )
        };
        let held = ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [3_072, 256, 256]);
    }

    #[tokio::test]
    async fn removes_client_after_last_connection() {
        let slots = slots(4, 2);
        let [one, two, three] = [(); 3].map(|()| admit(&slots, "192.0.2.1"));
        assert!(admit(&slots, "192.0.2.1").is_spare());
        drop((one, two));
        assert_eq!(slots.holders().counts.len(), 1);
        drop(three);
        assert_eq!(slots.holders().counts.len(), 0);
        assert_eq!(slots.holders().spare.len(), 0);
        assert_eq!(slots.regular.available_permits(), 4);
    }

    #[tokio::test]
    async fn evicts_the_oldest_spare_connection_of_the_client_with_the_most() {
        let slots = slots(1, 1);
        let admitted = [1, 2, 3, 3, 4].map(|client| admit(&slots, &format!("192.0.2.{client}")));
        let evicted = admitted.each_ref().map(|slot| slot.evicted().now_or_never().is_some());
        assert_eq!(evicted, [false, false, true, false, false]);

        let [regular, waiting, evicted, ..] = admitted;
        drop(regular);
        assert!(!evicted.promote().await, "a request must not start on a connection that is closing");
        assert!(waiting.promote().await);
    }

    #[tokio::test(start_paused = true)]
    async fn promotion_waits_only_at_the_global_limit() {
        let slots = slots(1, 1);
        let [_regular, same, other] = [1, 1, 2].map(|client| admit(&slots, &format!("192.0.2.{client}")));
        let started = tokio::time::Instant::now();
        assert!(!same.promote().await && started.elapsed().is_zero());
        assert!(!other.promote().await && started.elapsed() == slots.limits.slot_wait_max);
    }
}
