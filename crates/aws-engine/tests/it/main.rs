//! The engine on the in-memory host, against a model of IAM. Timers are paused, so retries take no time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod config;
mod failure;
mod fixture;
mod guide;
mod roles;
mod rotation;
mod sessions;
mod users;
