//! A number of bytes that owners share. Each may hold half of what the others leave, so a newcomer finds room.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::{MemoryOwner, MemoryStats};

pub(super) const OWNER_WAITERS_MAX: usize = 512;
const WAITERS_MAX: usize = 2_048;
/// A request this small, such as a login, passes its owner's queue if it fits. Clients behind one address share a queue.
const UNQUEUED_BYTES_MAX: usize = 8 << 10;

pub(super) struct Pool(Mutex<State>);

#[derive(Default)]
struct State {
    capacity: usize,
    used: usize,
    used_by: BTreeMap<MemoryOwner, usize>,
    /// Requests that already hold memory come first, then the others in order of arrival. No queue is empty.
    queues: BTreeMap<MemoryOwner, VecDeque<Waiter>>,
    waiting: usize,
    last_ticket: u64,
}

/// A request that has `held` bytes and needs `bytes` more.
#[derive(Clone, Copy)]
struct Claim {
    owner: MemoryOwner,
    held: usize,
    bytes: usize,
}

struct Waiter {
    ticket: u64,
    claim: Claim,
    wake: oneshot::Sender<()>,
}

impl Pool {
    pub(super) fn new(capacity: usize) -> Pool {
        Pool(Mutex::new(State { capacity, ..State::default() }))
    }

    pub(super) fn capacity(&self) -> usize {
        self.lock().capacity
    }

    pub(super) fn add_to(&self, stats: &mut MemoryStats) {
        let state = self.lock();
        stats.budget_bytes = stats.budget_bytes.saturating_add(state.capacity);
        stats.reserved_bytes += state.used;
        stats.waiting += state.waiting;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl State {
    fn fits(&self, Claim { owner, held, bytes }: Claim) -> bool {
        // Both exclude the request itself.
        let owned = self.used_by.get(&owner).map_or(0, |used| used.saturating_sub(held));
        let Some(free) = self.capacity.checked_sub(self.used.saturating_sub(held)) else { return false };
        if held > 0 {
            // The request that was served last can always grow, so holders never wait for each other in a cycle.
            owned <= free
        } else if owned == 0 {
            // A request that is larger than a share must still be possible.
            bytes.min(self.capacity / 2) <= free
        } else {
            owned + 2 * bytes <= free
        }
    }

    fn resize(&mut self, owner: MemoryOwner, from: usize, to: usize) {
        self.used = self.used - from + to;
        let owned = self.used_by.entry(owner).or_default();
        *owned = *owned - from + to;
        if *owned == 0 {
            self.used_by.remove(&owner);
        }
    }

    fn enqueue(&mut self, claim: Claim, wake: oneshot::Sender<()>) -> Option<u64> {
        let is_owner_full =
            self.queues.get(&claim.owner).is_some_and(|queue| queue.len() >= OWNER_WAITERS_MAX);
        if is_owner_full || self.waiting >= WAITERS_MAX {
            return None;
        }
        self.last_ticket += 1;
        self.waiting += 1;
        let ticket = self.last_ticket;
        let queue = self.queues.entry(claim.owner).or_default();
        queue.insert(
            if claim.held > 0 { holders(queue) } else { queue.len() },
            Waiter { ticket, claim, wake },
        );
        self.serve_waiters();
        Some(ticket)
    }

    fn dequeue(&mut self, owner: MemoryOwner, ticket: u64) -> Option<Waiter> {
        let queue = self.queues.get_mut(&owner)?;
        let waiter = queue.remove(queue.iter().position(|waiter| waiter.ticket == ticket)?);
        if queue.is_empty() {
            self.queues.remove(&owner);
        }
        self.waiting -= 1;
        waiter
    }

    fn serve_waiters(&mut self) {
        while let Some((ticket, owner)) = self.next_to_serve()
            && let Some(waiter) = self.dequeue(owner, ticket)
        {
            self.resize(owner, 0, waiter.claim.bytes);
            // If the request has just timed out, its `Ticket` still accounts for the bytes.
            let _ = waiter.wake.send(());
        }
    }

    fn next_to_serve(&self) -> Option<(u64, MemoryOwner)> {
        let candidates = self.queues.values().flat_map(|queue| queue.iter().take(holders(queue).max(1)));
        candidates
            .filter(|waiter| self.fits(waiter.claim))
            .map(|waiter| (waiter.ticket, waiter.claim.owner))
            .min()
    }
}

fn holders(queue: &VecDeque<Waiter>) -> usize {
    queue.partition_point(|waiter| waiter.claim.held > 0)
}

/// One request's part of a pool. It is released on drop.
pub(super) struct Holding {
    pool: Arc<Pool>,
    owner: MemoryOwner,
    bytes: AtomicUsize,
}

impl Holding {
    pub(super) fn new(pool: Arc<Pool>, owner: MemoryOwner) -> Holding {
        Holding { pool, owner, bytes: AtomicUsize::new(0) }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.pool.lock().fits(self.claim(bytes))
    }

    pub(super) fn try_take(&self, bytes: usize) -> bool {
        if bytes == 0 {
            return true;
        }
        let claim = self.claim(bytes);
        let mut state = self.pool.lock();
        let is_next =
            claim.held > 0 || bytes <= UNQUEUED_BYTES_MAX || !state.queues.contains_key(&self.owner);
        let is_granted = is_next && state.fits(claim);
        if is_granted {
            state.resize(self.owner, 0, bytes);
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        is_granted
    }

    /// Returns whether the bytes were granted within `wait_max`. Safe to cancel.
    pub(super) async fn take(&self, bytes: usize, wait_max: Duration) -> bool {
        // Boxed, because the timer would enlarge the future of every request.
        self.try_take(bytes) || Box::pin(self.wait(bytes, wait_max)).await
    }

    async fn wait(&self, bytes: usize, wait_max: Duration) -> bool {
        let (wake, woken) = oneshot::channel();
        let Some(number) = self.pool.lock().enqueue(self.claim(bytes), wake) else { return false };
        let _ticket = Ticket { holding: self, number, bytes };
        tokio::time::timeout(wait_max, woken).await.is_ok()
    }

    /// Sets the size, even beyond the owner's share.
    pub(super) fn set(&self, bytes: usize) {
        let before = self.bytes.swap(bytes, Ordering::Relaxed);
        if before != bytes {
            let mut state = self.pool.lock();
            state.resize(self.owner, before, bytes);
            state.serve_waiters();
        }
    }

    fn claim(&self, bytes: usize) -> Claim {
        Claim { owner: self.owner, held: self.bytes(), bytes }
    }
}

impl Drop for Holding {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A place in a queue. On drop, it leaves the queue or adds the granted bytes to the holding.
struct Ticket<'a> {
    holding: &'a Holding,
    number: u64,
    bytes: usize,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.holding.pool.lock();
        if state.dequeue(self.holding.owner, self.number).is_some() {
            state.serve_waiters();
        } else {
            self.holding.bytes.fetch_add(self.bytes, Ordering::Relaxed);
        }
    }
}
