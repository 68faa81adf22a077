//! No-op tracing for builds without the `otlp` feature.

use http::HeaderMap;
use tracing::Span;
use tracing_subscriber::layer::Identity;

use super::TracesError;

/// Uninhabited, because configuration rejects an OTLP endpoint in this build.
#[derive(Debug)]
pub enum Traces {}

impl Traces {
    /// Always returns an error.
    pub fn start(_endpoint: &str) -> Result<Traces, TracesError> {
        Err(TracesError("this build does not support trace export".to_owned()))
    }

    #[must_use]
    pub fn layer(&self) -> Identity {
        match *self {}
    }

    pub fn stop(self) {
        match self {}
    }
}

pub fn set_parent_from_headers(_span: &Span, _headers: &HeaderMap) {}
