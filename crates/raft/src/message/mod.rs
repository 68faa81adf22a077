//! What nodes say to each other, and the bytes of it.
//!
//! A frame is one byte of format and one CBOR value with explicit field indices; it is carried as a gRPC message,
//! which says its length. Adding an optional field keeps the format; anything else is a new format number, or a
//! new call. `tests/vectors/wire_*.hex` holds the bytes of each.
//!
//! ```text
//! one answer    call: {0: caller, 1: body}            answer: [0, [body]] or [1, [rejection]]
//! append        call: {0: caller}, append ...         answer, for each append
//! snapshot      call: {0: caller, 1: vote and length}, that many bytes of the file in pieces      answer
//! ```
//!
//! The vault's own messages are encoded as they are. Those of the consensus library have records of their own, since
//! its types change between versions.

mod append;
mod call;
mod election;
pub(crate) mod frame;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod heartbeat;
mod leader;
mod membership;
mod question;
mod rejection;
mod snapshot;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod golden_tests;

pub(crate) use call::{Call, Caller};
pub(crate) use heartbeat::HeartbeatResponse;
pub use heartbeat::Role;
pub(crate) use leader::{ForwardedCommand, LeaderResponse};
pub use membership::{MemberChange, MembershipError};
pub(crate) use membership::{MemberChangeResponse, node_list};
pub(crate) use question::{Question, Reply};
pub(crate) use rejection::Rejection;
pub(crate) use snapshot::SnapshotHeader;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
pub(crate) mod fixture;
