//! Parses and formats durations: Go's syntax with days and weeks, such as `90s`, `1h30m`, `1.5h` or `2w`. A plain number
//! means seconds.

use std::fmt::Write;

use crate::time::Seconds;

/// The duration is malformed or out of range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be seconds or a duration such as 90s, 30m, 1h30m, 30d or 2w")]
pub struct InvalidDuration;

/// Unit suffixes and their lengths in nanoseconds. The longest matching suffix applies.
const UNITS: [(&str, u128); 9] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3_600 * 1_000_000_000),
    ("d", 86_400 * 1_000_000_000),
    ("w", 604_800 * 1_000_000_000),
];
pub(crate) const NANOS_PER_SECOND: u128 = 1_000_000_000;
/// Maximum number of digits after the decimal point.
const FRACTION_DIGITS_MAX: usize = 9;

/// Parses a duration and truncates it to whole seconds, as Vault does for TTLs. Empty text means zero.
///
/// # Errors
/// [`InvalidDuration`].
pub fn parse(text: &str) -> Result<Seconds, InvalidDuration> {
    whole_seconds(parse_nanos(text)?)
}

/// Like [`parse`], for a flag, setting or form. Zero often means no limit, so empty text and less than a second are refused.
///
/// # Errors
/// [`InvalidDuration`].
pub fn parse_typed(text: &str) -> Result<Seconds, InvalidDuration> {
    match parse_nanos(text)? {
        1..NANOS_PER_SECOND => Err(InvalidDuration),
        _ if text.trim().is_empty() => Err(InvalidDuration),
        nanos => whole_seconds(nanos),
    }
}

/// Like [`parse`], for text that is stored as written, such as a policy. Weeks are refused, because the text must mean the
/// same to Vault.
///
/// # Errors
/// [`InvalidDuration`].
pub fn parse_stored(text: &str) -> Result<Seconds, InvalidDuration> {
    whole_seconds(stored_nanos(text)?)
}

pub(crate) fn stored_nanos(text: &str) -> Result<u128, InvalidDuration> {
    if text.contains('w') { Err(InvalidDuration) } else { parse_nanos(text) }
}

fn whole_seconds(nanos: u128) -> Result<Seconds, InvalidDuration> {
    u64::try_from(nanos / NANOS_PER_SECOND).map(Seconds::new).map_err(|_| InvalidDuration)
}

fn parse_nanos(text: &str) -> Result<u128, InvalidDuration> {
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

/// Formats a duration for people, in the largest unit that divides it evenly: `90s`, `25h`, `14d`. It uses no weeks, so
/// that the result is also valid for [`parse_stored`].
#[must_use]
pub fn format_secs(secs: u64) -> String {
    let nanos = u128::from(secs) * NANOS_PER_SECOND;
    let unit =
        UNITS.iter().rev().find(|(name, unit)| *name != "w" && secs > 0 && nanos.is_multiple_of(*unit));
    unit.map_or_else(|| "0s".to_owned(), |(name, unit)| format!("{}{name}", nanos / unit))
}

/// Formats an estimate, such as `about 3 hours`.
#[must_use]
pub fn roughly(time: std::time::Duration) -> String {
    match time.as_secs() / 60 {
        ..2 => "less than 2 minutes".to_owned(),
        minutes @ 2..120 => format!("about {minutes} minutes"),
        minutes @ 120..2_880 => format!("about {} hours", minutes / 60),
        minutes @ 2_880..525_600 => format!("about {} days", minutes / 1_440),
        _ => "more than a year".to_owned(),
    }
}

/// Formats a duration as Go does, for the Vault API: `0s`, `1m30s`, `3h0m0s`.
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
            ("2w", 1_209_600),
            ("1w2d", 777_600),
            ("1500ms", 1),
            ("2m3s", 123),
            ("900us", 0),
        ] {
            assert_eq!(parse(text), Ok(Seconds::new(seconds)), "{text}");
        }
        for bad in
            ["h", "-1h", "1x", "1mo", "+1", "1h-2m", "1..5h", ".s", "1h 2m", "99999999999999999999", "٣h"]
        {
            assert_eq!(parse(bad), Err(InvalidDuration), "{bad}");
        }
    }

    #[test]
    fn typed_text_is_zero_only_if_it_says_so() {
        assert_eq!(parse_typed("0s"), Ok(Seconds::ZERO));
        for bad in ["", " ", "500ms", "0.5s", "99999999999999999w"] {
            assert_eq!(parse_typed(bad), Err(InvalidDuration), "{bad}");
        }
    }

    #[test]
    fn stored_text_has_no_weeks() {
        assert_eq!((parse_stored("7d"), parse_stored("1w")), (parse("1w"), Err(InvalidDuration)));
    }

    #[test]
    fn the_short_format_parses_back() {
        for (secs, text) in [(0, "0s"), (90, "90s"), (5_400, "90m"), (90_000, "25h"), (604_800, "7d")] {
            assert_eq!(format_secs(secs), text);
            assert_eq!(parse_typed(text), Ok(Seconds::new(secs)));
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
