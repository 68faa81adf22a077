//! This node's replica of the replicated state, and the protection of its rows.
//!
//! Start with `state/replica.rs`: every read and change by a use case goes through it.

pub mod batch;
pub mod credential_values;
pub(crate) mod derived;
pub mod grants;
pub mod holders;
mod outages;
pub mod pause;
pub mod replica;
pub mod revision;
pub mod scan;
pub(crate) mod weak_view;
