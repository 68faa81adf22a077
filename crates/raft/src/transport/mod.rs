//! How this node reaches the others, and they it: gRPC over HTTP/2 over mutual TLS.
//!
//! ```text
//! consensus ─▶ network ─▶ connection ─▶ dial ──── TLS ────▶ server ─▶ grpc_service ─▶ peer_service (the node)
//!                 └─▶ PeerRoutes: which peers were verified, and the way to each
//! ```
//!
//! A certificate says which node a connection is to or from. Every call says besides which start of which node on
//! which line of history is meant, and by which node: see [`Caller`](crate::message::Caller). What a stranger can
//! reach ends in `server.rs`, within the limits of `limits.rs`.

mod codec;
pub(crate) mod connection;
mod dial;
pub(crate) mod grpc_service;
mod handshake_limiter;
mod limits;
pub(crate) mod network;
pub(crate) mod peer_service;
mod refusal_log;
mod replication;
pub(crate) mod server;
mod snapshot_transfer;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
mod tests;
