//! Cron schedules with five fields: minute, hour, day of month, month and day of week. Times are in UTC.

use chrono::DateTime;
use croner::Cron;
use croner::parser::CronParser;
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};

const TEXT_BYTES_MAX: usize = 512;
/// Any step from this one on leaves only the start of a range.
const STEP_MAX: u64 = 60;
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of month", "1 to 31"),
    ("month", "1 to 12"),
    ("day of week", "0 to 7"),
];

#[derive(Debug, thiserror::Error)]
pub(crate) enum ScheduleError {
    #[error("expected five fields: minute, hour, day of month, month and day of week")]
    Shape,
    #[error("the {name} must be *, or numbers and ranges from {range}, each with an optional /step")]
    Field { name: &'static str, range: &'static str },
    #[error("no date matches it")]
    Never,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Schedule {
    text: String,
    cron: Box<Cron>,
}

impl TryFrom<String> for Schedule {
    type Error = ScheduleError;

    fn try_from(text: String) -> Result<Schedule, ScheduleError> {
        if text.len() > TEXT_BYTES_MAX || text.split_whitespace().count() != FIELDS.len() {
            return Err(ScheduleError::Shape);
        }
        let fields: Vec<String> = text.split_whitespace().map(standard_field).collect();
        let cron = parse(&fields).ok_or_else(|| invalid_field(&fields))?;
        let schedule = Schedule { text, cron: Box::new(cron) };
        schedule.find_after(Timestamp::EPOCH).ok_or(ScheduleError::Never)?;
        Ok(schedule)
    }
}

impl From<Schedule> for String {
    fn from(schedule: Schedule) -> String {
        schedule.text
    }
}

impl Schedule {
    /// Returns the first matching minute that begins after `at`.
    pub(crate) fn next_after(&self, at: Timestamp) -> Timestamp {
        // Parsing has shown that there is a match, unless the calendar ends first.
        self.find_after(at).unwrap_or(Timestamp::from_unix_ms(u64::MAX))
    }

    fn find_after(&self, at: Timestamp) -> Option<Timestamp> {
        let at = DateTime::from_timestamp((at.as_unix_ms() / 1_000).try_into().ok()?, 0)?;
        let next = self.cron.find_next_occurrence(&at, false).ok()?;
        Some(Timestamp::from_unix_ms(next.timestamp_millis().try_into().ok()?))
    }
}

fn parse(fields: &[String]) -> Option<Cron> {
    CronParser::builder().sloppy_ranges(true).build().parse(&fields.join(" ")).ok()
}

/// Names the first field that is invalid on its own, because croner's errors do not.
fn invalid_field(fields: &[String]) -> ScheduleError {
    let only = |kept| {
        (0..).zip(fields).map(move |(at, field)| if at == kept { field.clone() } else { "*".to_owned() })
    };
    let invalid = (0..).zip(FIELDS).find(|(at, _)| parse(&Vec::from_iter(only(*at))).is_none());
    invalid.map_or(ScheduleError::Shape, |(_, (name, range))| ScheduleError::Field { name, range })
}

/// Translates what Vault's grammar reads differently from croner's.
///
/// A date must match only one of the two day fields, unless one of them is a wildcard. Vault also takes `?`, `*/1` and a
/// list that contains one of them for a wildcard. It reads `sun` as 0 at the end of a range, and allows any step.
fn standard_field(field: &str) -> String {
    let field = field.to_ascii_lowercase().replace('?', "*").replace("sun", "0").replace('+', "");
    let item = |item: &str| match item.split_once('/').map(|(range, step)| (range, step.parse::<u64>())) {
        Some(("*", Ok(1))) => "*".to_owned(),
        Some((range, Ok(step))) => format!("{range}/{}", step.min(STEP_MAX)),
        _ => item.to_owned(),
    };
    let items: Vec<String> = field.split(',').map(item).collect();
    if items.iter().any(|item| item == "*") { "*".to_owned() } else { items.join(",") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::calendar;

    #[test]
    fn finds_next_matching_minute() {
        // A Friday.
        let from = Timestamp::from_unix_ms(1_800_000_000_000);
        assert_eq!(calendar(from).to_string(), "2027-01-15T08:00:00Z");
        for (text, expected) in [
            ("* * * * *", "2027-01-15T08:01:00Z"),
            ("0 8 * * *", "2027-01-16T08:00:00Z"),
            ("*/20 9-17 * * ?", "2027-01-15T09:00:00Z"),
            ("5/25 8 * * *", "2027-01-15T08:05:00Z"),
            ("0 0 * * SAT", "2027-01-16T00:00:00Z"),
            ("30 2 * * mon-wed", "2027-01-18T02:30:00Z"),
            ("0 0 1 mar,Sep *", "2027-03-01T00:00:00Z"),
            ("0 0 20 * 0", "2027-01-17T00:00:00Z"),
            ("0 0 20 * 7", "2027-01-17T00:00:00Z"),
            ("0 0 */1 * mon", "2027-01-18T00:00:00Z"),
            ("0 0 16,* * mon", "2027-01-18T00:00:00Z"),
            ("0 0 */2 * mon", "2027-01-17T00:00:00Z"),
            ("5/99999 9 * * *", "2027-01-15T09:05:00Z"),
            ("? ? ? ? 0-sun", "2027-01-17T00:00:00Z"),
            ("0 0 29 2 *", "2028-02-29T00:00:00Z"),
        ] {
            let next = Schedule::try_from(text.to_owned()).unwrap().next_after(from);
            assert_eq!(calendar(next).to_string(), expected, "{text}");
        }
    }

    #[test]
    fn rejects_invalid_schedules() {
        for (text, message) in [
            ("@daily", "five fields"),
            ("0 0 0 * * *", "five fields"),
            ("60 * * * *", "minute"),
            ("*/0 * * * *", "minute"),
            ("0 5-3 * * *", "hour"),
            ("0 0 0 * *", "day of month"),
            ("0 0 * * 8", "day of week"),
            ("0 0 30 2 *", "no date"),
        ] {
            let error = Schedule::try_from(text.to_owned()).err().unwrap().to_string();
            assert!(error.contains(message), "{text}: {error}");
        }
    }
}
