//! Transport between nodes: gRPC over HTTP/2 with mutual TLS.
//!
//! ```text
//! consensus ─▶ network ─▶ connection ─▶ dial ──── TLS ────▶ server ─▶ grpc_service ─▶ peer_service (the node)
//!                 └─▶ PeerRoutes: connections to verified peers
//! ```
//!
//! Certificates identify the nodes of a connection. Each call also names the lineage and both boots; see
//! [`Caller`](crate::message::Caller). With TLS, unauthenticated peers reach only `server.rs`, subject to
//! `limits.rs`.

mod append_window;
mod backlog;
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
