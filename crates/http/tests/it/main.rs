//! Integration tests for connection handling, using real sockets.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod connection_slots;
mod empty_frames;
mod harness;
mod limits;
mod listen;
mod proxy_protocol;
mod shutdown;
mod tls;
