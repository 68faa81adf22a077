//! The dates on which vendors expire a secret or single keys of a map.
//!
//! They are entries of the custom metadata, so they follow a secret through moves, copies, backups and migrations.
//! In this module, the empty key stands for the whole secret.

use crate::history::CustomMetadata;
use crate::limits::{CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX};
use crate::state::command::MetadataChange;
use crate::time::Timestamp;

const SECRET_ENTRY: &str = "vendor_expires";
const KEY_ENTRY_PREFIX: &str = "vendor_expires.";
const KEY_BYTES_MAX: usize = CUSTOM_METADATA_KEY_BYTES_MAX - KEY_ENTRY_PREFIX.len();
const DAY_MS: u64 = 86_400_000;

/// Messages never include the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ExpiryError {
    #[error("an expiry date must be a valid date in the form YYYY-MM-DD")]
    Date,
    #[error(
        "at most {CUSTOM_METADATA_KEYS_MAX} keys can have expiry dates, and their names must have at most {KEY_BYTES_MAX} bytes and no control characters"
    )]
    Keys,
    #[error(
        "a secret can have at most {CUSTOM_METADATA_KEYS_MAX} expiry dates and metadata entries together"
    )]
    TooMany,
    #[error(
        "an expiry date names a key that the secret does not have; only the keys of a map can have their own dates"
    )]
    NoSuchKey,
}

/// Returns the start of the day `YYYY-MM-DD` in UTC.
pub fn parse_date(text: &str) -> Result<Timestamp, ExpiryError> {
    days_since_epoch(text).map(|days| Timestamp::from_unix_ms(days * DAY_MS)).ok_or(ExpiryError::Date)
}

fn days_since_epoch(text: &str) -> Option<u64> {
    let mut parts = text.splitn(3, '-');
    let mut number = |digits: usize| {
        let part = parts.next().filter(|part| part.len() == digits)?;
        part.parse::<u64>().ok().filter(|_| !part.starts_with('+'))
    };
    let year = number(4).filter(|year| *year >= 1970)?;
    let month = usize::try_from(number(2)?).ok()?.checked_sub(1)?;
    let day = number(2)?.checked_sub(1)?;
    let leap_days = |through: u64| through / 4 - through / 100 + through / 400;
    let february = 28 + leap_days(year) - leap_days(year - 1);
    let months = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let before_year = (year - 1970) * 365 + leap_days(year - 1) - leap_days(1969);
    (day < *months.get(month)?).then(|| before_year + months.iter().take(month).sum::<u64>() + day)
}

/// Splits `DATE` or `KEY=DATE` into the key and the date.
#[must_use]
pub fn split(text: &str) -> (&str, &str) {
    text.rsplit_once('=').unwrap_or(("", text))
}

/// The inverse of [`split`].
#[must_use]
pub fn join(key: &str, date: &str) -> String {
    if key.is_empty() { date.to_owned() } else { format!("{key}={date}") }
}

/// Returns the keys and their dates. A date that was written as plain metadata may be invalid.
pub fn dates(metadata: &CustomMetadata) -> impl Iterator<Item = (&str, &str)> {
    metadata.iter().filter_map(|(entry, date)| Some((key_of(entry)?, date)))
}

pub(crate) fn key_of(entry: &str) -> Option<&str> {
    match entry {
        SECRET_ENTRY => Some(""),
        _ => entry.strip_prefix(KEY_ENTRY_PREFIX).filter(|key| !key.is_empty()),
    }
}

/// Dates to set and to remove. If a key is in both, its date is set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpiryChange {
    set: CustomMetadata,
    removed: CustomMetadata,
}

impl ExpiryChange {
    /// Takes keys with their new dates. `None` removes a date.
    pub fn parse<'t>(
        dates: impl IntoIterator<Item = (&'t str, Option<&'t str>)>,
    ) -> Result<ExpiryChange, ExpiryError> {
        let mut set = Vec::new();
        let mut removed = Vec::new();
        for (key, date) in dates {
            let entry =
                if key.is_empty() { SECRET_ENTRY.to_owned() } else { format!("{KEY_ENTRY_PREFIX}{key}") };
            match date {
                Some(date) => {
                    parse_date(date)?;
                    set.push((entry, date));
                }
                None => removed.push((entry, "")),
            }
        }
        Ok(ExpiryChange { set: metadata(&set)?, removed: metadata(&removed)? })
    }

    /// Returns `metadata` with this change.
    pub fn applied_to(&self, metadata: &CustomMetadata) -> Result<CustomMetadata, ExpiryError> {
        metadata.merged(&self.set, &self.removed_entries()).map_err(|_| ExpiryError::TooMany)
    }

    /// Returns the keys of a map that get another date than they have in `stored`.
    #[must_use]
    pub fn new_keys(&self, stored: &CustomMetadata) -> Vec<&str> {
        let new = dates(&self.set).filter(|new| !dates(stored).any(|old| old == *new));
        new.map(|(key, _)| key).filter(|key| !key.is_empty()).collect()
    }

    /// Whether a key that has this date still has it after the change.
    #[must_use]
    pub fn keeps(&self, key: &str, date: &str) -> bool {
        let changed = dates(&self.set).chain(dates(&self.removed)).find(|(changed, _)| *changed == key);
        changed.is_none_or(|(_, new)| new == date)
    }

    /// Returns the change that also sets and removes these entries, and leaves all other stored metadata as it is.
    pub fn to_merge(&self, set: &CustomMetadata, removed: &[String]) -> Result<MetadataChange, ExpiryError> {
        Ok(MetadataChange::Merge(self.applied_to(set)?, [removed, &self.removed_entries()].concat()))
    }

    fn removed_entries(&self) -> Vec<String> {
        self.removed.iter().map(|(entry, _)| entry.to_owned()).collect()
    }
}

fn metadata(entries: &[(String, &str)]) -> Result<CustomMetadata, ExpiryError> {
    CustomMetadata::parse(entries.iter().map(|(entry, date)| (entry.as_str(), *date)))
        .map_err(|_| ExpiryError::Keys)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_calendar_dates() {
        for (text, days) in [("1970-01-01", 0), ("2000-02-29", 11_016), ("2026-01-02", 20_455)] {
            assert_eq!(parse_date(text), Ok(Timestamp::from_unix_ms(days * DAY_MS)));
        }
        for text in ["", "2100-02-29", "2027-13-01", "2027-01-00", "2027-+1-01", "1969-12-31", "2027-01-01-"]
        {
            assert_eq!(parse_date(text), Err(ExpiryError::Date), "{text}");
        }
    }

    #[test]
    fn change_keeps_other_metadata() {
        let before = CustomMetadata::parse([("owner", "shop"), ("vendor_expires", "soon")]).unwrap();
        let change = ExpiryChange::parse([("", None), ("KEY", Some("2030-01-01"))]).unwrap();
        let after = change.applied_to(&before).unwrap();
        assert_eq!(
            after.iter().collect::<Vec<_>>(),
            [("owner", "shop"), ("vendor_expires.KEY", "2030-01-01")]
        );
        assert_eq!(dates(&after).collect::<Vec<_>>(), [("KEY", "2030-01-01")]);
        assert_eq!(ExpiryChange::parse([("a\n", None)]), Err(ExpiryError::Keys));
    }
}
