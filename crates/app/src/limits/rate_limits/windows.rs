//! Counts requests per quota and client. As in OpenBao, the whole rate is available at the start of each interval.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use hyperion_vault_core::auth::Allowance;
use hyperion_vault_core::time::Seconds;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A count is forgotten once at least this many others were used after it. Refusing new clients instead would let the
/// owner of many addresses shut out everyone else.
const GENERATION_WINDOWS_MAX: usize = 50_000;
/// An IPv6 client can choose any address in its /64.
const IPV6_CLIENT_MASK: u128 = u128::MAX << 64;

/// The quota's ID, and the client unless all are counted together.
type Key = (u64, Option<IpAddr>);

/// A client's count after a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub limit: u64,
    pub remaining: u64,
    /// The time until the whole rate is available again, rounded up.
    pub reset: Seconds,
    pub is_refused: bool,
}

#[derive(Default)]
pub(super) struct Windows(Mutex<Generations>);

#[derive(Default)]
struct Generations {
    current: HashMap<Key, Window>,
    previous: HashMap<Key, Window>,
}

struct Window {
    start: Instant,
    length: Duration,
    used: u64,
    is_blocked: bool,
}

impl Windows {
    /// Counts a request, unless it exceeds the rate.
    pub(super) fn admit(&self, id: u64, allowance: &Allowance, client: IpAddr) -> Usage {
        self.update(id, allowance, client, |window, now| {
            let is_refused = window.used >= allowance.rate.requests();
            if !is_refused {
                window.used += 1;
            } else if !window.is_blocked {
                let until = now - window.start;
                window.length = window.length.max(until.saturating_add(duration(allowance.block_interval)));
                window.is_blocked = true;
            }
            is_refused
        })
    }

    /// Counts further work of a request that was admitted.
    pub(super) fn add(&self, id: u64, allowance: &Allowance, client: IpAddr) -> Usage {
        self.update(id, allowance, client, |window, _| {
            window.used = window.used.saturating_add(1);
            false
        })
    }

    /// `count` returns whether the request is refused.
    fn update(
        &self,
        id: u64,
        allowance: &Allowance,
        client: IpAddr,
        count: impl FnOnce(&mut Window, Instant) -> bool,
    ) -> Usage {
        let key = (id, (!allowance.is_shared).then(|| network(client)));
        let Generations { current, previous } = &mut *self.0.lock();
        if current.len() >= GENERATION_WINDOWS_MAX {
            std::mem::swap(current, previous);
            current.clear();
        }
        let now = Instant::now();
        let new = || Window { start: now, length: duration(allowance.interval), used: 0, is_blocked: false };
        let window = current.entry(key).or_insert_with(|| previous.remove(&key).unwrap_or_else(new));
        if now - window.start >= window.length {
            *window = new();
        }
        let is_refused = count(window, now);
        let limit = allowance.rate.requests();
        let left = window.length.saturating_sub(now - window.start);
        let reset = Seconds::new(left.as_secs().saturating_add((left.subsec_nanos() > 0).into()));
        Usage { limit, remaining: limit.saturating_sub(window.used), reset, is_refused }
    }
}

fn duration(seconds: Seconds) -> Duration {
    Duration::from_secs(seconds.get())
}

fn network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_CLIENT_MASK).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hyperion_vault_core::auth::Rate;

    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn allowance(rate: f64, interval: u64, block_interval: u64) -> Allowance {
        let (interval, block_interval) = (Seconds::new(interval), Seconds::new(block_interval));
        Allowance { rate: Rate::new(rate).unwrap(), interval, block_interval, is_shared: false }
    }

    /// Sends a request after each pause, and returns its `Retry-After`, or zero if it was admitted.
    async fn waits(allowance: Allowance, pauses_ms: &[u64]) -> Vec<u64> {
        let (windows, mut waits) = (Windows::default(), Vec::new());
        for pause in pauses_ms {
            tokio::time::advance(Duration::from_millis(*pause)).await;
            let usage = windows.admit(1, &allowance, CLIENT);
            waits.push(if usage.is_refused { usage.reset.get() } else { 0 });
        }
        waits
    }

    #[tokio::test(start_paused = true)]
    async fn rate_is_renewed_after_the_interval() {
        assert_eq!(waits(allowance(2.0, 10, 0), &[0, 0, 0, 9_999, 1, 0, 0]).await, [0, 0, 10, 1, 0, 0, 10]);
        assert_eq!(waits(allowance(0.3, u64::MAX, u64::MAX), &[0, 0]).await, [0, u64::MAX]);
    }

    #[tokio::test(start_paused = true)]
    async fn block_is_not_extended_and_never_shortens_the_interval() {
        assert_eq!(waits(allowance(1.0, 10, 60), &[0, 5_000, 59_000, 1_000]).await, [0, 60, 1, 0]);
        assert_eq!(waits(allowance(1.0, 10, 2), &[0, 0, 3_000, 7_000]).await, [0, 10, 7, 0]);
    }

    #[test]
    fn clients_are_counted_by_network_unless_shared() {
        let clients = ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2", "fd00::1", "fd00::2", "fd00:0:0:1::1"];
        let refused = |is_shared| {
            let (windows, allowance) =
                (Windows::default(), Allowance { is_shared, ..allowance(1.0, 3_600, 0) });
            clients.map(|client| windows.admit(1, &allowance, client.parse().unwrap()).is_refused)
        };
        assert_eq!(refused(false), [false, true, false, false, true, false]);
        assert_eq!(refused(true), [false, true, true, true, true, true]);
    }

    #[test]
    fn many_addresses_neither_grow_the_table_nor_free_an_active_client() {
        let (windows, allowance) = (Windows::default(), allowance(1.0, 3_600, 0));
        for number in 0..u32::try_from(GENERATION_WINDOWS_MAX * 5 / 2).unwrap() {
            assert!(!windows.admit(1, &allowance, Ipv4Addr::from_bits(number).into()).is_refused);
            if number % 10_000 == 0 {
                assert_eq!(windows.admit(1, &allowance, CLIENT).is_refused, number > 0);
            }
        }
        let held = windows.0.lock();
        assert!(held.current.len() + held.previous.len() <= 2 * GENERATION_WINDOWS_MAX);
    }
}
