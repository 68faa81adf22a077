//! Durations in flags.

pub use hyperion_vault_core::duration::format_secs;
use hyperion_vault_core::duration::{InvalidDuration, parse_typed};
use hyperion_vault_core::time::Seconds;

/// Parses a flag's duration into seconds.
pub(crate) fn parse_secs(text: &str) -> Result<u64, InvalidDuration> {
    parse_typed(text).map(Seconds::get)
}
