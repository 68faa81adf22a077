//! Metrics hooks for key provider calls.

use std::time::Duration;

use crate::provider::{KmsError, Outage};

/// A key provider operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    Generate,
    /// Wraps an existing data key.
    Wrap,
    Unwrap,
    Rewrap,
    CurrentKey,
}

impl Operation {
    /// Returns the metric label value.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Operation::Generate => "generate",
            Operation::Wrap => "wrap",
            Operation::Unwrap => "unwrap",
            Operation::Rewrap => "rewrap",
            Operation::CurrentKey => "current_key",
        }
    }
}

/// The outcome of a provider call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CallResult {
    Ok,
    Unavailable(Outage),
    Misconfigured,
    Tampered,
}

impl CallResult {
    pub(crate) fn of<T>(result: &Result<T, KmsError>) -> CallResult {
        match result {
            Ok(_) => CallResult::Ok,
            Err(KmsError::Unavailable { outage, .. }) => CallResult::Unavailable(*outage),
            Err(KmsError::Misconfigured { .. }) => CallResult::Misconfigured,
            Err(KmsError::Tampered { .. }) => CallResult::Tampered,
        }
    }

    /// Returns the metric label value.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            CallResult::Ok => "ok",
            CallResult::Unavailable(Outage::Throttled) => "throttled",
            CallResult::Unavailable(Outage::TimedOut) => "timed_out",
            CallResult::Unavailable(Outage::Unreachable) => "unreachable",
            CallResult::Unavailable(Outage::Faulty) => "faulty",
            CallResult::Unavailable(Outage::CircuitOpen) => "circuit_open",
            CallResult::Misconfigured => "misconfigured",
            CallResult::Tampered => "tampered",
        }
    }
}

/// Receives a notification for every provider call attempt.
pub trait KmsObserver: Send + Sync + 'static {
    /// Called when an attempt finishes, or is rejected by the circuit breaker or concurrency limit.
    fn called(&self, operation: Operation, result: CallResult, took: Duration);
}
