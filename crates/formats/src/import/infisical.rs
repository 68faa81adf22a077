//! Imports the output of `infisical export`.

use indexmap::IndexMap;
use zeroize::Zeroizing;

use super::collector::Collector;
use super::rows::rows;
use super::{Import, Reason, is_json};
use crate::entries::{Entries, Entry};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::Tree;
use crate::{json, yaml};

/// The original header, and its variants after saving from a spreadsheet.
const CSV_HEADERS: [&str; 3] = ["Key,Value", "Key;Value", "Key\tValue"];

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut collector = Collector::default();
    if is_json(text) {
        read_json(text, &mut collector)?;
    } else if CSV_HEADERS.iter().any(|header| text.starts_with(header)) {
        let mut entries = Entries::default();
        for row in rows(text, &["Key", "Value"])? {
            let (key, value) = (row.get("Key"), Zeroizing::new(row.get("Value").to_owned()));
            entries.insert(key, value).map_err(|error| ReadError::of(key, None, error))?;
        }
        collector.add(String::new(), entries);
    } else if text.lines().next().and_then(assignment).is_some() {
        collector.add(String::new(), dotenv(text)?);
    } else {
        collector.add(String::new(), yaml::read(text)?.into_entries()?);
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
            collector.skip(folder, Some(&format!("comment of {key}")), Reason::Description);
        }
        let entries = folders.entry(folder.to_owned()).or_default();
        let inserted = entries.insert_entry(key.to_owned(), value.clone().into_entry());
        inserted.map_err(|error| ReadError::of(key, None, error))?;
    }
    for (folder, entries) in folders {
        collector.add(folder, entries);
    }
    Ok(())
}

/// Parses `KEY='value'` lines. Infisical does not escape quotes, so a value extends to the next assignment or the end
/// of the file.
fn dotenv(text: &str) -> Result<Entries, ReadError> {
    let mut entries = Entries::default();
    let mut lines = text.lines().zip(1..).peekable();
    while let Some((line, number)) = lines.next() {
        let Some((key, first)) = assignment(line) else {
            return Err(ReadError::at(number, ReadErrorCause::NoAssignment));
        };
        let mut value = SecretBuffer::default();
        value.push_str(first);
        while let Some((line, _)) =
            lines.next_if(|(line, _)| !value.as_str().ends_with('\'') || assignment(line).is_none())
        {
            value.push('\n');
            value.push_str(line);
        }
        let value = value.finish();
        let Some(value) = value.trim_end_matches('\n').strip_suffix('\'') else {
            return Err(ReadError::of(key, number, ReadErrorCause::Unclosed('\'')));
        };
        let entry = Entry::new(Zeroizing::new(value.to_owned())).on_line(number);
        let inserted = entries.insert_entry(key.to_owned(), entry);
        inserted.map_err(|error| ReadError::of(key, number, error))?;
    }
    Ok(entries)
}

/// Splits a line into the key and the text after the opening quote.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once("='")?;
    let key = key.strip_prefix("export ").unwrap_or(key);
    let is_key = !key.is_empty() && key.chars().all(|ch| ch.is_alphanumeric() || "_-.".contains(ch));
    is_key.then_some((key, value))
}
