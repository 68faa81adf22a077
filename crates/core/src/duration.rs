//! Parses and formats Go-style durations, such as `3h`, `1h30m` or `7200s`. A plain number means seconds.

use std::fmt::Write;

use crate::time::Seconds;

/// The duration is malformed or out of range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be seconds or a duration such as 90s, 30m, 1h30m or 30d")]
pub struct InvalidDuration;

/// Unit suffixes and their lengths in nanoseconds. The longest matching suffix applies.
const UNITS: [(&str, u128); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3_600 * 1_000_000_000),
    ("d", 86_400 * 1_000_000_000),
];
pub(crate) const NANOS_PER_SECOND: u128 = 1_000_000_000;
/// Maximum number of digits after the decimal point.
const FRACTION_DIGITS_MAX: usize = 9;

/// Parses a duration and truncates it to whole seconds, as Vault does for TTLs.
///
/// # Errors
/// [`InvalidDuration`].
pub fn parse(text: &str) -> Result<Seconds, InvalidDuration> {
    u64::try_from(parse_nanos(text)? / NANOS_PER_SECOND).map(Seconds::new).map_err(|_| InvalidDuration)
}

pub(crate) fn parse_nanos(text: &str) -> Result<u128, InvalidDuration> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(0);
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Ok(u128::from(text.parse::<u64>().map_err(|_| InvalidDuration)?) * NANOS_PER_SECOND);
    }
    let mut rest = text;
    let mut nanos = 0_u128;
    while !rest.is_empty() {
        let (part, after) = next_part(rest)?;
        nanos = nanos.checked_add(part).ok_or(InvalidDuration)?;
        rest = after;
    }
    Ok(nanos)
}

/// Parses one number and its unit. Returns the nanoseconds and the remaining input.
fn next_part(text: &str) -> Result<(u128, &str), InvalidDuration> {
    let number_end =
        text.find(|c: char| !c.is_ascii_digit() && c != '.').filter(|end| *end > 0).ok_or(InvalidDuration)?;
    let (number, rest) = text.split_at_checked(number_end).ok_or(InvalidDuration)?;
    let (after, unit) = UNITS
        .iter()
        .filter_map(|(name, nanos)| Some((rest.strip_prefix(name)?, *nanos)))
        .min_by_key(|(after, _)| after.len())
        .ok_or(InvalidDuration)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.len() > FRACTION_DIGITS_MAX {
        return Err(InvalidDuration);
    }
    let digits = |digits: &str| if digits.is_empty() { Ok(0) } else { digits.parse::<u128>() };
    let whole = digits(whole).map_err(|_| InvalidDuration)?.checked_mul(unit).ok_or(InvalidDuration)?;
    let scale = 10_u128.pow(u32::try_from(fraction.len()).map_err(|_| InvalidDuration)?);
    let part =
        digits(fraction).map_err(|_| InvalidDuration)?.checked_mul(unit).ok_or(InvalidDuration)? / scale;
    Ok((whole.checked_add(part).ok_or(InvalidDuration)?, after))
}

/// Formats a duration as Go does: `0s`, `1m30s`, `3h0m0s`.
#[must_use]
pub fn format_go(length: Seconds) -> String {
    let hours = length.get() / 3_600;
    let minutes = length.get() / 60 % 60;
    let seconds = length.get() % 60;
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    let _ = match (hours, minutes) {
        (0, 0) => write!(text, "{seconds}s"),
        (0, _) => write!(text, "{minutes}m{seconds}s"),
        _ => write!(text, "{hours}h{minutes}m{seconds}s"),
    };
    text
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations_and_seconds() {
        for (text, seconds) in [
            ("", 0),
            ("0", 0),
            ("7200", 7_200),
            ("7200s", 7_200),
            ("3h", 10_800),
            ("1h30m", 5_400),
            ("1.5h", 5_400),
            (".5m", 30),
            ("30d", 2_592_000),
            ("1500ms", 1),
            ("2m3s", 123),
            ("900us", 0),
        ] {
            assert_eq!(parse(text), Ok(Seconds::new(seconds)), "{text}");
        }
        for bad in ["h", "-1h", "1x", "1h-2m", "1..5h", ".s", "1h 2m", "99999999999999999999", "٣h"] {
            assert_eq!(parse(bad), Err(InvalidDuration), "{bad}");
        }
    }

    #[test]
    fn formats_like_go() {
        for (seconds, text) in [(0, "0s"), (59, "59s"), (60, "1m0s"), (10_800, "3h0m0s"), (93_784, "26h3m4s")]
        {
            assert_eq!(format_go(Seconds::new(seconds)), text);
            assert_eq!(parse(text), Ok(Seconds::new(seconds)));
        }
    }
}
