//! Finds the root cause of an error. HTTP clients often wrap the useful message in a generic error.

use std::error::Error;

/// Returns the last error in the source chain, or `error` itself if it has no source.
#[must_use]
pub fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause
}
