//! Tracks failures and lockouts per client address.
//!
//! IPv4 and IPv4-mapped clients are tracked by address. IPv6 clients are tracked by /64, the smallest site allocation
//! (RFC 6177), because one client can control every address in it.
//!
//! # Memory bounds
//!
//! Failures and lockouts are kept in separate tables of at most `entries_max` clients each. When full, the failure
//! table evicts the client whose last failure is oldest, and the lockout table evicts the lockout that expires first.
//!
//! Filling the tables doesn't help an attacker. Evicting a lockout requires `entries_max` other addresses to be locked
//! out after it, at `failures_max` failures each. Resetting a failure count requires `entries_max` other addresses,
//! each of which already allows more guesses than the reset would. Other clients are unaffected, because lockouts never
//! widen to a larger network and a full table blocks no one.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::time::{Seconds, Timestamp};
use crate::token::TokenFingerprint;

/// Upper bound to which `failures_max` is clamped, because each failure takes memory.
pub const LOCKOUT_FAILURES_LIMIT: u32 = 100;

/// Prefix length that identifies a client.
const IPV4_CLIENT_BITS: u8 = 32;
const IPV6_CLIENT_BITS: u8 = 64;

/// Maximum number of expired entries pruned from each table per recorded failure.
const PRUNE_BATCH_MAX: usize = 4;

/// Lockout thresholds and table size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockoutConfig {
    /// Length of the sliding window in which failures are counted.
    pub window: Seconds,
    /// Number of failures within the window that triggers a lockout. 0 disables lockouts.
    pub failures_max: u32,
    /// How long a lockout lasts.
    pub lockout: Seconds,
    /// Capacity of each of the failure and lockout tables. Clamped to at least 1.
    pub entries_max: usize,
}

/// The client is locked out, and its request must be rejected without processing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("too many failures; try again in {} seconds", .retry_after.get())]
pub struct LockedOut {
    /// Time until the lockout expires, rounded up.
    pub retry_after: Seconds,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lockout {
    /// The locked-out IPv4 address (/32) or IPv6 network (/64).
    pub client: IpNet,
    /// End of the lockout (exclusive).
    pub until: Timestamp,
}

/// Identifies a guessed token, so that repeating it counts as one guess. Different guesses could only share an ID through
/// a 64-bit SHA-256 collision for each of them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct GuessId([u8; 8]);

impl GuessId {
    #[must_use]
    pub fn of(token: &[u8]) -> GuessId {
        GuessId(TokenFingerprint::of(token).as_bytes().first_chunk().copied().unwrap_or_default())
    }
}

impl fmt::Debug for GuessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GuessId(..)")
    }
}

#[derive(Debug, Clone, Copy)]
struct Failure {
    at: Timestamp,
    guess: Option<GuessId>,
}

/// Node-local failure and lockout state.
#[derive(Debug)]
pub struct Lockouts {
    config: LockoutConfig,
    /// Failures per client, oldest first, at most `failures_max` each.
    failures: HashMap<IpNet, VecDeque<Failure>>,
    /// Index of `failures`, ordered by most recent failure.
    failures_by_last: BTreeSet<(Timestamp, IpNet)>,
    locked: HashMap<IpNet, Timestamp>,
    /// Index of `locked`, ordered by expiry.
    locked_by_expiry: BTreeSet<(Timestamp, IpNet)>,
}

impl Lockouts {
    #[must_use]
    pub fn new(config: LockoutConfig) -> Lockouts {
        Lockouts {
            config: LockoutConfig {
                failures_max: config.failures_max.min(LOCKOUT_FAILURES_LIMIT),
                entries_max: config.entries_max.max(1),
                ..config
            },
            failures: HashMap::new(),
            failures_by_last: BTreeSet::new(),
            locked: HashMap::new(),
            locked_by_expiry: BTreeSet::new(),
        }
    }

    /// Fails with the remaining lockout time if `client` is locked out.
    pub fn check(&self, client: IpAddr, now: Timestamp) -> Result<(), LockedOut> {
        match self.locked.get(&client_network(client)) {
            Some(until) if now < *until => Err(LockedOut { retry_after: until.since(now) }),
            _ => Ok(()),
        }
    }

    /// Records a failure and returns the lockout it triggered, if any. Failures during a lockout are ignored and don't
    /// extend it. A guess that is already counted in the window is ignored too.
    pub fn record_failure(
        &mut self,
        client: IpAddr,
        guess: Option<GuessId>,
        now: Timestamp,
    ) -> Option<Lockout> {
        if self.config.failures_max == 0 || self.check(client, now).is_err() {
            return None;
        }
        self.prune_expired(now);
        let client = client_network(client);
        if self.count_failure(client, Failure { at: now, guess }) < self.config.failures_max as usize {
            return None;
        }
        self.remove_failures(client);
        Some(self.lock(client, now))
    }

    /// Returns the active lockouts, ordered by expiry.
    #[must_use]
    pub fn list(&self, now: Timestamp) -> Vec<Lockout> {
        let active = self.locked_by_expiry.iter().filter(|(until, _)| now < *until);
        active.map(|(until, client)| Lockout { client: *client, until: *until }).collect()
    }

    /// Clears the lockout and failures of `client` (its whole /64 for IPv6). Returns whether it was locked out.
    pub fn lift(&mut self, client: IpAddr, now: Timestamp) -> bool {
        let was_locked = self.check(client, now).is_err();
        let client = client_network(client);
        self.remove_failures(client);
        self.unlock(client);
        was_locked
    }

    /// Adds a failure unless it repeats a guess, and returns the number of failures within the window.
    fn count_failure(&mut self, client: IpNet, new: Failure) -> usize {
        let mut failures = self.remove_failures(client);
        while failures.front().is_some_and(|failure| failure.at.plus(self.config.window) <= new.at) {
            failures.pop_front();
        }
        if new.guess.is_none() || failures.iter().all(|failure| failure.guess != new.guess) {
            failures.push_back(new);
        }
        let (count, last) = (failures.len(), failures.back().unwrap_or(&new).at);
        self.evict_oldest_failures();
        self.failures.insert(client, failures);
        self.failures_by_last.insert((last, client));
        count
    }

    fn lock(&mut self, client: IpNet, now: Timestamp) -> Lockout {
        self.unlock(client);
        while self.locked.len() >= self.config.entries_max
            && let Some((_, soonest)) = self.locked_by_expiry.pop_first()
        {
            self.locked.remove(&soonest);
        }
        let until = now.plus(self.config.lockout);
        self.locked.insert(client, until);
        self.locked_by_expiry.insert((until, client));
        Lockout { client, until }
    }

    fn unlock(&mut self, client: IpNet) {
        if let Some(until) = self.locked.remove(&client) {
            self.locked_by_expiry.remove(&(until, client));
        }
    }

    fn remove_failures(&mut self, client: IpNet) -> VecDeque<Failure> {
        let failures = self.failures.remove(&client).unwrap_or_default();
        if let Some(last) = failures.back() {
            self.failures_by_last.remove(&(last.at, client));
        }
        failures
    }

    fn evict_oldest_failures(&mut self) {
        while self.failures.len() >= self.config.entries_max
            && let Some((_, oldest)) = self.failures_by_last.pop_first()
        {
            self.failures.remove(&oldest);
        }
    }

    /// Frees up to [`PRUNE_BATCH_MAX`] expired entries per table, which bounds the work per failure. Correctness does
    /// not depend on this, because `check` and `count_failure` compare timestamps.
    fn prune_expired(&mut self, now: Timestamp) {
        for _ in 0..PRUNE_BATCH_MAX {
            if let Some((until, client)) = self.locked_by_expiry.first().copied()
                && until <= now
            {
                self.unlock(client);
            }
            if let Some((last, client)) = self.failures_by_last.first().copied()
                && last.plus(self.config.window) <= now
            {
                self.remove_failures(client);
            }
        }
    }
}

/// Returns the network under which `client` is tracked.
fn client_network(client: IpAddr) -> IpNet {
    let client = client.to_canonical();
    let bits = if client.is_ipv6() { IPV6_CLIENT_BITS } else { IPV4_CLIENT_BITS };
    IpNet::new(client, bits).map_or_else(|_| IpNet::from(client), |network| network.trunc())
}

#[cfg(test)]
#[path = "lockout_tests.rs"]
mod tests;
