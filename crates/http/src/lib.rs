//! The HTTP connection layer: listening, TLS reloading, limits, timeouts and graceful shutdown. Requests are passed to
//! a [`Handler`](serve::Handler).
//!
//! The entry point is [`serve::serve`].

mod connection_slots;
mod header_timer;
mod idle;
pub mod listen;
pub mod serve;
mod timeout_stream;
pub mod tls;
