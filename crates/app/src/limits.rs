//! The limits that all use cases share: the memory budget, rate limits, and removals on a full disk.

pub mod removal;
