//! Formats times, durations, numbers and names for display. Times are UTC.

use std::fmt::Display;

use hyperion_vault_audit::{Action, Record};
use hyperion_vault_core::time::{Seconds, Timestamp};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// Older times are displayed as dates.
const COUNTED_DAYS_AGO_MAX: u64 = 13;
/// Times further ahead are displayed in months.
const COUNTED_DAYS_AHEAD_MAX: u64 = 90;

/// Formats a past time, such as `4 min ago`, `yesterday` or `12 Nov`.
pub(crate) fn ago(then: Timestamp, now: Timestamp) -> String {
    let seconds = now.since(then).get();
    match (seconds, day(now).saturating_sub(day(then))) {
        (..MINUTE, _) => "now".to_owned(),
        (..HOUR, _) => format!("{} min ago", seconds / MINUTE),
        (..DAY, _) => format!("{} h ago", seconds / HOUR),
        (_, ..=1) => "yesterday".to_owned(),
        (_, days @ ..=COUNTED_DAYS_AGO_MAX) => format!("{days} days ago"),
        _ => date(then, now, "%-d %b"),
    }
}

/// Formats a future time, such as `in 14 min` or `tomorrow`. Returns `now` if it has passed.
pub(crate) fn until(then: Timestamp, now: Timestamp) -> String {
    let seconds = then.since(now).get();
    match (seconds, day(then).saturating_sub(day(now))) {
        (0, _) => "now".to_owned(),
        (..HOUR, _) => format!("in {} min", seconds.div_ceil(MINUTE)),
        (..DAY, _) => format!("in {} h", seconds / HOUR),
        (_, ..=1) => "tomorrow".to_owned(),
        (_, days @ ..=COUNTED_DAYS_AHEAD_MAX) => format!("in {days} days"),
        (_, days) => format!("in {} months", days / 30),
    }
}

/// Formats a day and time, such as `today, 03:30 UTC` or `10 December, 16:41 UTC`.
pub(crate) fn at(then: Timestamp, now: Timestamp) -> String {
    format!("{}, {}", day_name(then, now), civil(then).strftime("%H:%M UTC"))
}

/// Returns the time of day if `then` is today, and the day otherwise.
pub(crate) fn since(then: Timestamp, now: Timestamp) -> String {
    if day(then) == day(now) { civil(then).strftime("%H:%M UTC").to_string() } else { day_name(then, now) }
}

/// Formats the time of day, such as `09:41:22`.
pub(crate) fn clock(then: Timestamp) -> impl Display {
    civil(then).strftime("%H:%M:%S")
}

/// Returns `today`, `yesterday`, `tomorrow` or a date such as `10 December`.
pub(crate) fn day_name(then: Timestamp, now: Timestamp) -> String {
    let then_day = day(then);
    let today = day(now);
    if then_day == today {
        "today".to_owned()
    } else if then_day + 1 == today {
        "yesterday".to_owned()
    } else if then_day == today + 1 {
        "tomorrow".to_owned()
    } else {
        date(then, now, "%-d %B")
    }
}

/// Formats a duration in whole days, hours or minutes if possible. Otherwise, rounds down to the largest unit that fits
/// at least twice.
pub(crate) fn span(span: Seconds) -> String {
    let seconds = span.get();
    let units = [(DAY, "day"), (HOUR, "hour"), (MINUTE, "minute"), (1, "second")];
    let exact = units.into_iter().find(|(unit, _)| seconds >= *unit && seconds.is_multiple_of(*unit));
    let rough = units.into_iter().find(|(unit, _)| seconds >= 2 * unit);
    match exact.filter(|(unit, _)| *unit > 1).or(rough) {
        Some((unit, word)) => pluralize(seconds / unit, word),
        None => pluralize(seconds, "second"),
    }
}

/// Formats a count with its noun, such as `1 secret` or `2 secrets`.
pub(crate) fn pluralize(count: u64, word: &str) -> String {
    format!("{} {word}{}", grouped(&count.to_string()), if count == 1 { "" } else { "s" })
}

/// Inserts thousands separators.
pub(crate) fn grouped(digits: &str) -> String {
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (place, digit) in (0..digits.len()).rev().zip(digits.chars()) {
        text.push(digit);
        if place > 0 && place % 3 == 0 {
            text.push(',');
        }
    }
    text
}

/// Strips the `system:` prefix from an audit actor.
pub(crate) fn actor(name: &str) -> &str {
    name.strip_prefix("system:").unwrap_or(name)
}

/// Names the caller of an audited request: its login, such as `userpass/ada`, or else the actor.
pub(crate) fn caller(record: &Record) -> &str {
    record.entity.as_ref().map_or(&record.actor, |entity| &entity.login)
}

/// Returns the label of an audit action, such as `issue token` for `token.issue`.
pub(crate) fn action(code: &str) -> String {
    let (of, verb) = code.split_once('.').unwrap_or(("", code));
    let verb = if verb == "update" { "change" } else { verb }.replace('_', " ");
    match code.parse() {
        // The record names the mount.
        Ok(Action::Engine(_)) => verb,
        Ok(Action::EngineDeadline | Action::LeaseStatus) => format!("{of} {verb}"),
        _ if of == "secret" || of.is_empty() || verb.contains(' ') => verb,
        _ => format!("{verb} {}", of.replace('_', " ")),
    }
}

/// Splits `text` around the first match of `query`, ignoring ASCII case.
pub(crate) fn split_at_match<'a>(text: &'a str, query: &str) -> Option<(&'a str, &'a str, &'a str)> {
    if query.is_empty() {
        return None;
    }
    // ASCII lowercasing preserves byte offsets.
    let at = text.to_ascii_lowercase().find(&query.to_ascii_lowercase())?;
    let (before, rest) = text.split_at_checked(at)?;
    let (found, after) = rest.split_at_checked(query.len())?;
    Some((before, found, after))
}

/// Splits a path into its folder, including the trailing slash, and its last segment.
pub(crate) fn folder_and_name(name: &str) -> (&str, &str) {
    name.rfind('/').and_then(|at| name.split_at_checked(at + 1)).unwrap_or(("", name))
}

fn day(at: Timestamp) -> u64 {
    at.as_unix_ms() / (DAY * 1_000)
}

fn date(then: Timestamp, now: Timestamp, format: &str) -> String {
    let then = civil(then);
    let now = civil(now);
    let text = then.strftime(format).to_string();
    if then.year() == now.year() { text } else { format!("{text} {}", then.year()) }
}

fn civil(at: Timestamp) -> DateTime {
    let known = i64::try_from(at.as_unix_ms()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    known.unwrap_or(jiff::Timestamp::MAX).to_zoned_datetime(TimeZone::UTC).datetime()
}

/// Lists the first few names, and counts the others.
pub(crate) fn first_of(names: &[String]) -> String {
    const NAMED_MAX: usize = 4;
    match names.split_at(names.len().min(NAMED_MAX)) {
        (named, []) => named.join(", "),
        (named, others) => format!("{} and {} more", named.join(", "), others.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 12 December 2026, 09:42:00.
    const NOW: Timestamp = Timestamp::from_unix_ms(1_797_068_520_000);

    fn before(seconds: u64) -> Timestamp {
        Timestamp::from_unix_ms(NOW.as_unix_ms() - seconds * 1_000)
    }

    fn after(seconds: u64) -> Timestamp {
        NOW.plus(Seconds::new(seconds))
    }

    #[test]
    fn formats_past_times() {
        for (seconds, text) in [
            (0, "now"),
            (240, "4 min ago"),
            (6 * HOUR, "6 h ago"),
            (25 * HOUR, "yesterday"),
            (34 * HOUR, "2 days ago"),
            (9 * DAY, "9 days ago"),
            (30 * DAY, "12 Nov"),
            (400 * DAY, "7 Nov 2025"),
        ] {
            assert_eq!(ago(before(seconds), NOW), text);
        }
        assert_eq!(ago(after(60), NOW), "now", "timestamp in the future");
    }

    #[test]
    fn formats_future_times() {
        for (seconds, text) in [
            (0, "now"),
            (30, "in 1 min"),
            (840, "in 14 min"),
            (5 * HOUR, "in 5 h"),
            (25 * HOUR, "tomorrow"),
            (81 * DAY, "in 81 days"),
            (150 * DAY, "in 5 months"),
        ] {
            assert_eq!(until(after(seconds), NOW), text);
        }
    }

    #[test]
    fn formats_day_and_time() {
        assert_eq!(at(NOW, NOW), "today, 09:42 UTC");
        assert_eq!(at(before(DAY), NOW), "yesterday, 09:42 UTC");
        assert_eq!(at(after(DAY), NOW), "tomorrow, 09:42 UTC");
        assert_eq!(at(before(2 * DAY), NOW), "10 December, 09:42 UTC");
        assert_eq!(at(after(60 * DAY), NOW), "10 February 2027, 09:42 UTC");
        assert!(at(Timestamp::from_unix_ms(u64::MAX), NOW).contains("9999"), "timestamp should be clamped");
        assert_eq!(since(before(HOUR), NOW), "08:42 UTC");
        assert_eq!(clock(NOW).to_string(), "09:42:00");
    }

    #[test]
    fn formats_durations() {
        for (seconds, text) in [
            (0, "0 seconds"),
            (1, "1 second"),
            (60, "1 minute"),
            (90, "90 seconds"),
            (DAY, "1 day"),
            (25 * HOUR, "25 hours"),
            (545, "9 minutes"),
        ] {
            assert_eq!(span(Seconds::new(seconds)), text);
        }
    }

    #[test]
    fn groups_digits() {
        for (digits, text) in [("7", "7"), ("512", "512"), ("5012", "5,012"), ("1234567", "1,234,567")] {
            assert_eq!(grouped(digits), text);
        }
    }

    #[test]
    fn formats_audit_labels() {
        assert_eq!(action("secret.update"), "change");
        assert_eq!(action("token.issue"), "issue token");
        assert_eq!(action("cluster.step_down"), "step down");
        assert_eq!(action("transit.encrypt"), "encrypt");
        assert_eq!(action("unknown"), "unknown");
        assert_eq!(actor("system:rotation"), "rotation");
    }

    #[test]
    fn splits_on_character_boundaries() {
        assert_eq!(split_at_match("Ärger-DB", "db"), Some(("Ärger-", "DB", "")));
        assert_eq!(split_at_match("Ä", "ä"), None);
        assert_eq!(folder_and_name("a/b/ü"), ("a/b/", "ü"));
    }
}
