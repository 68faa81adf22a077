//! Durations in flags.

pub use hyperion_vault_core::duration::format_secs;
use hyperion_vault_core::duration::{InvalidDuration, parse_stored, parse_typed};
use hyperion_vault_core::time::Seconds;

/// Parses a flag's duration into seconds.
pub(crate) fn parse_secs(text: &str) -> Result<u64, InvalidDuration> {
    parse_typed(text).map(Seconds::get)
}

/// Rewrites weeks as days in a duration that is sent as text, since servers on 0.8.0 refuse them.
pub(crate) fn without_weeks(text: &str) -> String {
    parse_secs(text).ok().filter(|_| parse_stored(text).is_err()).map_or_else(|| text.to_owned(), format_secs)
}
