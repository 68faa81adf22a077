//! This node's replica of the replicated state, and the protection of its rows.
//!
//! Start with `state/replica.rs`: every read and change by a use case goes through it.

pub(crate) mod batch;
pub mod bootstrap;
pub(crate) mod derived;
pub mod grants;
pub(crate) mod holders;
mod outages;
pub mod replica;
pub mod revision;
pub(crate) mod scan;
pub(crate) mod weak_view;
