//! Finds the variables that a test runner's configuration sets, but that a variable of the process can override.
//!
//! The runner itself reports invalid syntax, so these readers skip what they do not understand. Values are returned as
//! they are written.

use zeroize::Zeroizing;

use crate::entries::{Entries, Entry};
use crate::read_error::ReadError;
use crate::variable::is_variable;

/// Reads `<env>` and `<server>`. Neither replaces all of PHP's copies of a variable, even with `force`.
pub fn read_phpunit(xml: &str) -> Result<Entries, ReadError> {
    let uncommented = xml.split("-->").filter_map(|part| part.split("<!--").next());
    collect(uncommented.flat_map(|part| part.split('<').skip(1)).filter_map(|tag| {
        let (element, attributes) = tag.split_once(char::is_whitespace)?;
        let name = attribute(attributes, "name").filter(|_| matches!(element, "env" | "server"))?;
        Some((name, attribute(attributes, "value").unwrap_or_default()))
    }))
}

fn attribute<'a>(mut attributes: &'a str, wanted: &str) -> Option<&'a str> {
    loop {
        let (name, rest) = attributes.split_once('=')?;
        let mut quoted = rest.trim_start().chars();
        let quote = quoted.next()?;
        let (value, rest) = quoted.as_str().split_once(quote)?;
        if name.trim() == wanted {
            return Some(value);
        }
        attributes = rest;
    }
}

/// Reads the defaults of pytest-env and the settings module of pytest-django, from INI or TOML.
pub fn read_pytest(text: &str) -> Result<Entries, ReadError> {
    let mut found = Vec::new();
    let mut is_pytest = false;
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if line.starts_with('[') {
            is_pytest = line.contains("pytest");
        }
        let Some((key, value)) = line.split_once('=').filter(|_| is_pytest) else { continue };
        if key.trim() == "DJANGO_SETTINGS_MODULE" || value.replace(' ', "").contains("skip_if_set=true") {
            found.push((key.trim(), value.split(['"', '\'']).nth(1).unwrap_or(value.trim())));
        }
        let items = if key.trim() == "env" { value } else { line };
        let defaults = items
            .split(['"', '\''])
            .filter_map(|item| item.trim().trim_start_matches("R:").strip_prefix("D:"));
        found.extend(defaults.filter_map(|item| item.trim_start_matches("R:").split_once('=')));
    }
    collect(found.into_iter().map(|(name, value)| (name.trim(), value.trim())))
}

fn collect<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Entries, ReadError> {
    let mut entries = Entries::default();
    for (name, value) in pairs.filter(|(name, _)| is_variable(name)) {
        entries.insert_last(name, Entry::new(Zeroizing::new(value.to_owned())))?;
    }
    Ok(entries)
}
