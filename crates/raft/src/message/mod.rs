//! Messages between nodes and their wire format.
//!
//! A frame is a format byte and one CBOR value with explicit field indices, carried as a gRPC message. Any change
//! other than a new optional field needs a new format number or method. Golden vectors are in
//! `tests/vectors/wire_*.hex`.
//!
//! ```text
//! unary      request: {0: caller, 1: body}                          response: [0, [body]] or [1, [rejection]]
//! append     request: {0: caller}, append ...                       one response per append
//! snapshot   request: {0: caller, 1: vote and length}, chunk ...    one response
//! ```
//!
//! openraft's types change between versions, so they are converted to dedicated records.

mod append;
mod application;
mod call;
mod election;
mod fitness;
pub(crate) mod frame;
pub mod fuzzing;
mod heartbeat;
mod leader;
mod membership;
mod rejection;
mod snapshot;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod golden_tests;

pub(crate) use application::{AppRequest, AppResponse};
pub(crate) use call::{Call, Caller};
pub(crate) use fitness::FitnessReport;
pub(crate) use heartbeat::{HeartbeatResponse, KmsReport, PassedTests, role_of};
pub use hyperion_vault_cluster::{MemberChange, MembershipError, Role};
pub(crate) use leader::{ForwardedCommand, LeaderResponse};
pub(crate) use membership::MemberChangeResponse;
pub(crate) use rejection::Rejection;
pub(crate) use snapshot::SnapshotHeader;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
pub(crate) mod fixture;
