//! The node's memory budget for request bodies and responses (ADR 0039).
//!
//! A request reserves memory before it reads its body or decrypts a value, and keeps the size of its response until that
//! is sent. Its account is task-local, so use cases reserve in the same way for every frontend. Workers run without one.

mod pool;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::usage::Owner;
use pool::{Holding, Pool};
use sha2::{Digest, Sha256};

use crate::error::{AppError, Unavailability};

/// The process's limit if neither a cgroup nor a setting gives one.
pub const LIMIT_BYTES_DEFAULT: u64 = 1 << 30;
/// How long a request normally waits for memory.
pub const WAIT_MAX: Duration = Duration::from_secs(5);
/// The detail of the error and the audit record when a request is refused.
pub const EXHAUSTED: &str = "request memory exhausted";
/// Requests that need no more than this never wait behind larger ones.
pub const SMALL_BYTES_MAX: usize = 64 << 10;
/// Encoding or zeroizing more than this on a request thread would hold up other requests.
pub const INLINE_BYTES_MAX: usize = 2 << 20;

/// The pools' fractions of the process's limit. The rest is for storage, caches, connections and the allocator.
const SMALL_DIVISOR: u64 = 32;
const LARGE_DIVISOR: u64 = 8;
const LISTING_DIVISOR: u64 = 32;
/// An estimate, because the size of a listing is unknown until it is built.
const LISTING_BYTES: usize = 4 << 20;
/// Large batches and imports process a few values at a time, so only that part has further copies.
const IN_PROGRESS_BYTES_MAX: usize = 16 << 20;

tokio::task_local! {
    static ACCOUNT: Arc<RequestMemory>;
}

/// The client whose share a request uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryOwner {
    /// The hash of a token's [`Owner`], which is cheaper to copy than its name.
    Token([u8; 32]),
    Network(IpAddr),
}

impl MemoryOwner {
    pub(crate) fn of(owner: &Owner) -> MemoryOwner {
        MemoryOwner::Token(Sha256::digest(owner.to_string().as_bytes()).into())
    }
}

pub struct MemoryBudget {
    small: Arc<Pool>,
    large: Arc<Pool>,
    listings: Arc<Pool>,
    refusals: AtomicU64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryStats {
    pub budget_bytes: usize,
    pub reserved_bytes: usize,
    pub waiting: usize,
    pub refusals: u64,
}

impl MemoryBudget {
    /// Creates the budget of a process that may use `limit_bytes` in total.
    #[must_use]
    pub fn new(limit_bytes: u64) -> MemoryBudget {
        let [small, large, listings] = [SMALL_DIVISOR, LARGE_DIVISOR, LISTING_DIVISOR]
            .map(|divisor| Arc::new(Pool::new(usize::try_from(limit_bytes / divisor).unwrap_or(usize::MAX))));
        MemoryBudget { small, large, listings, refusals: AtomicU64::new(0) }
    }

    /// Opens the account of one request.
    #[must_use]
    pub fn account(self: &Arc<Self>, owner: MemoryOwner) -> Arc<RequestMemory> {
        let [small, large, listing] =
            [&self.small, &self.large, &self.listings].map(|pool| Holding::new(Arc::clone(pool), owner));
        Arc::new(RequestMemory {
            budget: Arc::clone(self),
            small,
            large,
            listing,
            is_refused: AtomicBool::new(false),
        })
    }

    #[must_use]
    pub fn stats(&self) -> MemoryStats {
        let mut stats =
            MemoryStats { refusals: self.refusals.load(Ordering::Relaxed), ..MemoryStats::default() };
        for pool in [&self.small, &self.large, &self.listings] {
            pool.add_to(&mut stats);
        }
        stats
    }
}

/// The memory that one request has reserved. It is released on drop.
pub struct RequestMemory {
    budget: Arc<MemoryBudget>,
    small: Holding,
    large: Holding,
    listing: Holding,
    is_refused: AtomicBool,
}

impl RequestMemory {
    /// Charges the use cases in `work` to this account.
    pub fn scope<F: Future>(self: Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        ACCOUNT.scope(self, work)
    }

    /// Reserves `bytes` more.
    ///
    /// # Errors
    /// [`exhausted`] after `wait_max`, or at once if too many requests are waiting.
    pub async fn reserve(&self, bytes: usize, wait_max: Duration) -> Result<(), AppError> {
        self.outcome(self.holding_for(bytes).take(bytes, wait_max).await)?;
        yield_before(bytes).await;
        Ok(())
    }

    /// Reserves memory for building a listing. Must precede other reservations, which would be held while it waits.
    ///
    /// # Errors
    /// See [`RequestMemory::reserve`].
    pub async fn reserve_listing(&self) -> Result<(), AppError> {
        self.outcome(self.listing.take(LISTING_BYTES, WAIT_MAX).await)
    }

    /// Checks that there is room for a response that is already built, and so can't wait. Escaping may have made it
    /// somewhat larger than its reservation.
    ///
    /// # Errors
    /// [`exhausted`].
    pub fn admit_response(&self, bytes: usize) -> Result<(), AppError> {
        let holding = if bytes <= SMALL_BYTES_MAX { &self.small } else { &self.large };
        self.outcome(bytes <= 2 * self.reserved() || holding.has_room(bytes))
    }

    /// Replaces all reservations with the size of the response.
    pub fn keep_response(&self, bytes: usize) {
        let (small, large) = if bytes <= SMALL_BYTES_MAX {
            (bytes, 0)
        } else {
            // With a low limit, one unread response can exceed the pool. It must leave room for other clients.
            (0, bytes.min(self.budget.large.capacity() / 4 * 3))
        };
        self.small.set(small);
        self.large.set(large);
        self.listing.set(0);
    }

    /// Returns the bytes reserved for the body and for values.
    #[must_use]
    pub fn reserved(&self) -> usize {
        self.small.bytes() + self.large.bytes()
    }

    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    fn holding_for(&self, bytes: usize) -> &Holding {
        if self.reserved() + bytes <= SMALL_BYTES_MAX { &self.small } else { &self.large }
    }

    fn outcome(&self, is_granted: bool) -> Result<(), AppError> {
        if is_granted {
            return Ok(());
        }
        if !self.is_refused.swap(true, Ordering::Relaxed) {
            self.budget.refusals.fetch_add(1, Ordering::Relaxed);
        }
        Err(exhausted())
    }
}

#[must_use]
pub fn exhausted() -> AppError {
    let message =
        "the node has no memory left for this request; retry later, or with fewer concurrent requests";
    AppError::unavailable_because(Unavailability::MemoryExhausted, message, EXHAUSTED)
}

/// Estimates the memory for processing `bytes` of data, with its encoded, parsed and encrypted copies.
#[must_use]
pub fn working_bytes(bytes: usize) -> usize {
    2 * bytes + (2 * bytes).min(IN_PROGRESS_BYTES_MAX)
}

/// Lets other requests run before `bytes` are processed, if that is many. Large requests that ran straight through would
/// never reach their share, and small ones would wait behind all of them for a thread.
pub(crate) async fn yield_before(bytes: usize) {
    if bytes > SMALL_BYTES_MAX {
        tokio::task::yield_now().await;
    }
}

/// Reserves memory for processing stored values. The caller should hold neither the values nor a lock.
pub(crate) async fn reserve_values(bytes: u64) -> Result<(), AppError> {
    let Ok(account) = ACCOUNT.try_with(Arc::clone) else { return Ok(()) };
    account.reserve(working_bytes(usize::try_from(bytes).map_err(AppError::internal)?), WAIT_MAX).await
}

/// Like [`reserve_values`], but returns `false` instead of waiting.
pub(crate) fn try_reserve_values(bytes: usize) -> bool {
    let bytes = working_bytes(bytes);
    ACCOUNT.try_with(|account| account.holding_for(bytes).try_take(bytes)).unwrap_or(true)
}

/// On drop, releases everything that the request has reserved since this was created.
#[must_use]
pub(crate) struct Checkpoint(Option<(Arc<RequestMemory>, usize, usize)>);

impl Checkpoint {
    pub(crate) fn now() -> Checkpoint {
        Checkpoint(
            ACCOUNT
                .try_with(|account| (Arc::clone(account), account.small.bytes(), account.large.bytes()))
                .ok(),
        )
    }

    /// Leaves the memory reserved for the rest of the request.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        if let Some((account, small, large)) = &self.0 {
            account.small.set(*small);
            account.large.set(*large);
        }
    }
}
