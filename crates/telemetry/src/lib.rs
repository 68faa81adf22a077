//! Logging, metrics and tracing support shared by the other crates.
//!
//! Secret values must never be passed to this crate, and secret names must never be used as labels.

pub mod log_format;
pub mod metrics;
pub mod output;
pub mod request_id;
pub mod root_cause;
pub mod throttle;
pub mod traces;
