//! Imports the output of `infisical export`.

use indexmap::IndexMap;
use zeroize::Zeroizing;

use super::collector::Collector;
use super::rows::{has_header, rows};
use super::{Import, Reason, is_json};
use crate::entries::{Entries, Entry};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::Tree;
use crate::warning::Warning;
use crate::{json, yaml};

const CSV_COLUMNS: [&str; 2] = ["Key", "Value"];

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut collector = Collector::default();
    if is_json(text) {
        read_json(text, &mut collector)?;
    } else if text.lines().find(|line| !is_filler(line)).and_then(assignment).is_some() {
        collector.add(String::new(), dotenv(text)?)?;
    } else if !is_yaml(text) && has_header(text, &CSV_COLUMNS) {
        let mut entries = Entries::default();
        for row in rows(text, &CSV_COLUMNS)? {
            let row = row?;
            let no_value = || ReadError { line: row.line(), ..ReadErrorCause::Csv.into() };
            let key = row.get("Key");
            let value = row.find("Value").ok_or_else(no_value)?;
            let inserted = entries.insert(key, Zeroizing::new(value.to_owned()));
            inserted.map_err(|error| ReadError::of(key, row.line(), error))?;
        }
        collector.add(String::new(), entries)?;
    } else {
        collector.add(String::new(), yaml::read(text)?.into_entries()?)?;
    }
    Ok(collector.finish())
}

fn read_json(text: &str, collector: &mut Collector) -> Result<(), ReadError> {
    let Tree::List(secrets) = json::read(text)? else {
        return Err(ReadErrorCause::UnknownExport.into());
    };
    let mut folders: IndexMap<String, Entries> = IndexMap::new();
    for secret in &secrets {
        let (Some(key), Some(value)) = (secret.get_str("key"), secret.get("value")) else {
            return Err(ReadErrorCause::UnknownExport.into());
        };
        let folder = secret.get_str("secretPath").unwrap_or_default().trim_matches('/');
        if secret.get_str("comment").is_some_and(|comment| !comment.is_empty()) {
            collector.skip(folder, Some(&format!("comment of {key}")), Reason::Description)?;
        }
        let entries = folders.entry(folder.to_owned()).or_default();
        let inserted = entries.insert_entry(key.to_owned(), value.clone().into_entry());
        inserted.map_err(|error| ReadError::of(key, None, error))?;
    }
    for (folder, entries) in folders {
        collector.add(folder, entries)?;
    }
    Ok(())
}

/// A block scalar could contain a line that looks like the CSV header.
fn is_yaml(text: &str) -> bool {
    text.lines().take_while(|line| !line.contains("Value")).any(|line| line.contains(": |"))
}

/// Parses `KEY='value'` lines. Infisical does not escape quotes, so a value ends at the first quote that is followed
/// only by blank lines and comments before the next assignment or the end of the file.
fn dotenv(text: &str) -> Result<Entries, ReadError> {
    let mut entries = Entries::default();
    let mut lines = text.lines().zip(1..);
    while let Some((line, number)) = lines.find(|(line, _)| !is_filler(line)) {
        let (key, mut line) = assignment(line).ok_or(ReadError::at(number, ReadErrorCause::NoAssignment))?;
        let mut value = SecretBuffer::default();
        let mut is_ambiguous = false;
        loop {
            if let Some(last) = line.trim_end().strip_suffix('\'') {
                if ends_value(lines.clone().map(|(line, _)| line)) {
                    value.push_str(last);
                    break;
                }
                is_ambiguous = true;
            }
            value.push_str(line);
            value.push('\n');
            (line, _) =
                lines.next().ok_or_else(|| ReadError::of(key, number, ReadErrorCause::Unclosed('\'')))?;
            // The last line of base64 ends in `='`.
            is_ambiguous |= assignment(line).is_some_and(|(_, rest)| !rest.is_empty());
        }
        let warning = is_ambiguous.then_some(Warning::AmbiguousEnd);
        entries.insert_last(key, Entry::new(value.finish()).on_line(number).with_warnings(warning))?;
    }
    Ok(entries)
}

/// Whether a quote before the `following` lines closes its value. A comment that ends in a quote may close it instead.
fn ends_value<'a>(mut following: impl Iterator<Item = &'a str>) -> bool {
    let next = following.find(|line| !is_filler(line) || line.trim_end().ends_with('\''));
    next.is_none_or(|line| assignment(line).is_some())
}

fn is_filler(line: &str) -> bool {
    line.trim().is_empty() || line.trim_start().starts_with('#')
}

/// Splits a line into the key and the text after the opening quote.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once("='")?;
    let key = key.strip_prefix("export ").unwrap_or(key);
    let is_key = !key.is_empty() && key.chars().all(|ch| ch.is_alphanumeric() || "_-.".contains(ch));
    is_key.then_some((key, value))
}
