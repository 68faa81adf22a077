//! Request tracing with OTLP export (feature `otlp`).
//!
//! Only DEBUG-level spans from this project's crates are exported. Span fields must not contain secret values or names.

#[cfg(feature = "otlp")]
mod export;
#[cfg(not(feature = "otlp"))]
mod none;

#[cfg(feature = "otlp")]
pub use export::Traces;
#[cfg(not(feature = "otlp"))]
pub use none::Traces;

#[cfg(feature = "otlp")]
pub use export::set_parent_from_headers;
#[cfg(not(feature = "otlp"))]
pub use none::set_parent_from_headers;

/// Whether this build can export traces.
pub const CAN_EXPORT: bool = cfg!(feature = "otlp");

/// An error starting the trace exporter.
#[derive(Debug, thiserror::Error)]
#[error("VAULT_OTLP_ENDPOINT: {0}")]
pub struct TracesError(String);
