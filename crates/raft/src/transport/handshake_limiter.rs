//! Limits concurrent TLS handshakes per IP address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use super::limits::HANDSHAKES_PER_ADDRESS_MAX;

/// Tracks only addresses that have a handshake in progress.
#[derive(Clone, Default)]
pub(super) struct HandshakeLimiter(Arc<Mutex<HashMap<IpAddr, usize>>>);

/// Counts towards the address's limit until dropped.
pub(super) struct HandshakePermit {
    address: IpAddr,
    limiter: HandshakeLimiter,
}

impl HandshakeLimiter {
    /// Returns `None` if the address has reached its limit.
    pub(super) fn begin(&self, address: IpAddr) -> Option<HandshakePermit> {
        let mut counts = self.0.lock();
        let count = counts.entry(address).or_default();
        if *count >= HANDSHAKES_PER_ADDRESS_MAX {
            return None;
        }
        *count = count.saturating_add(1);
        Some(HandshakePermit { address, limiter: self.clone() })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut counts = self.limiter.0.lock();
        if let Some(count) = counts.get_mut(&self.address) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                counts.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn limits_and_releases_permits_per_address() {
        let [untrusted, member] = [1, 2].map(|last| IpAddr::from(Ipv4Addr::new(10, 0, 0, last)));
        let limiter = HandshakeLimiter::default();
        let held: Vec<_> = (0..HANDSHAKES_PER_ADDRESS_MAX).map(|_| limiter.begin(untrusted)).collect();
        assert!(held.iter().all(Option::is_some));
        assert!(limiter.begin(untrusted).is_none());
        assert!(limiter.begin(member).is_some());
        drop(held);
        assert!(limiter.begin(untrusted).is_some());
        assert!(limiter.0.lock().is_empty());
    }
}
