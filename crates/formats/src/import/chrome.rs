//! Imports the CSV export of Google Password Manager, which other Chromium browsers share.

use super::Import;
use super::collector::{Collector, path};
use super::fields::Fields;
use super::rows::{has_header, rows};
use crate::read_error::{ReadError, ReadErrorCause};

/// Newer exports also have `note`.
const COLUMNS: [&str; 4] = ["name", "url", "username", "password"];

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    // LastPass's export has these columns too, and would lose its notes.
    if has_header(text, &super::last_pass::COLUMNS) {
        return Err(ReadErrorCause::UnknownExport.into());
    }
    let mut collector = Collector::default();
    for row in rows(text, &COLUMNS)? {
        let row = row?.aligned(&COLUMNS)?;
        let mut fields = Fields::default();
        for column in ["username", "password", "url"] {
            fields.add(column, row.get(column))?;
        }
        fields.add("notes", row.get("note"))?;
        let name = row.get("name");
        let path = collector.claim(path("", if name.is_empty() { host(row.get("url")) } else { name }));
        collector.add(path, fields.finish())?;
    }
    Ok(collector.finish())
}

/// For an app, which has no name and a URL such as `android://HASH@com.example/`, this is its package. The `url` crate would
/// leave a copy of a password in the URL in freed memory.
fn host(url: &str) -> &str {
    let authority = url.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
    authority.and_then(|authority| authority.rsplit('@').next()).unwrap_or_default()
}
