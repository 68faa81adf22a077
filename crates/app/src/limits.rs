//! The limits that all use cases share: the memory budget, rate limits, and removals on a full disk.

pub mod memory;
pub mod rate_limits;
pub mod removal;
