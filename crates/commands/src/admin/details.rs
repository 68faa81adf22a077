//! Renders the fields of one record, long text, and the cells of tables.

use std::io::{self, IsTerminal};
use std::iter::repeat_n;

use hyperion_vault_admin::Record;
use serde::Serialize;
use serde_json::Value;

use crate::duration::format_secs;
use crate::output::{self, Format, printable};

/// Stands for a value that the token may not read.
pub(super) const UNREADABLE: &str = "?";
const COLUMN_GAP: usize = 2;
/// Fields in seconds, besides those that end in `_ttl`.
const DURATIONS: [&str; 5] =
    ["auto_rotate_period", "rotation_period", "rotation_window", "token_period", "ttl"];

/// Prints a record as JSON, or its fields that are set. Those in `first` lead, and the others are sorted by name.
pub(crate) fn show(format: &Format, record: &impl Serialize, first: &[&str]) -> anyhow::Result<()> {
    output::print(format, &serde_json::to_value(record)?, |record| {
        let mut rows = Vec::new();
        add_rows("", record, &mut rows);
        rows.sort_by_key(|(name, _)| first.iter().position(|known| known == name).unwrap_or(first.len()));
        aligned(&rows)
    })
}

/// Prints names as a JSON array, or as a table with one column.
pub(super) fn list_names(format: &Format, header: &str, names: &[String]) -> anyhow::Result<()> {
    output::print(format, &names, |names| output::table([header], names.iter().map(|name| [name.clone()])))
}

fn add_rows(name: &str, value: &Value, rows: &mut Vec<(String, String)>) {
    let text = match value {
        Value::Object(members) => {
            let dot = if name.is_empty() { "" } else { "." };
            return members
                .iter()
                .for_each(|(key, value)| add_rows(&format!("{name}{dot}{key}"), value, rows));
        }
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        Value::Number(number) => match number.as_u64() {
            Some(0) => String::new(),
            Some(secs) if name.ends_with("_ttl") || DURATIONS.contains(&name) => format_secs(secs),
            _ => number.to_string(),
        },
        _ => plain(value),
    };
    rows.extend((!text.is_empty()).then(|| (name.to_owned(), text)));
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        _ => value.to_string(),
    }
}

/// Renders names and values in two columns. Unlike a table, it never wraps, so that values can be copied.
pub(super) fn aligned(rows: &[(String, impl AsRef<str>)]) -> String {
    let width = rows.iter().map(|(name, _)| printable(name).chars().count()).max().unwrap_or_default();
    let next_line: String = ['\n'].into_iter().chain(repeat_n(' ', width + COLUMN_GAP)).collect();
    let rows = rows.iter().map(|(name, value)| {
        let lines: Vec<_> = value.as_ref().lines().map(printable).collect();
        format!("{:width$}{:COLUMN_GAP$}{}", printable(name), "", lines.join(&next_line))
    });
    rows.collect::<Vec<_>>().join("\n")
}

/// Prints text unchanged to a pipe or file. On a terminal, escapes control characters other than newlines and tabs.
pub(super) fn print_text(text: &str) -> anyhow::Result<()> {
    if !io::stdout().is_terminal() {
        return output::secret(text.as_bytes());
    }
    let keep_tabs = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    output::line(&text.lines().map(keep_tabs).collect::<Vec<_>>().join("\n"))
}

/// Renders a list for a table.
pub(super) fn names(names: Option<&[String]>) -> String {
    match names {
        None => UNREADABLE.to_owned(),
        Some([]) => "-".to_owned(),
        Some(names) => names.join(" "),
    }
}

/// Renders one field of a record for a table. `render` returns `None` if the field is not set.
pub(super) fn cell(record: &Record, name: &str, render: impl FnOnce(&Value) -> Option<String>) -> String {
    match &record.fields {
        None => UNREADABLE.to_owned(),
        Some(fields) => output::or_dash(fields.get(name).and_then(render)),
    }
}

/// Renders the tokens that users or login roles obtain.
pub(super) fn grants_table(records: &[Record]) -> String {
    let rows = records.iter().map(|record| {
        [
            record.name.clone(),
            names(record.strings("token_policies").as_deref()),
            names(record.strings("token_roles").as_deref()),
            cell(record, "token_ttl", |ttl| ttl.as_u64().filter(|secs| *secs > 0).map(format_secs)),
        ]
    });
    output::table(["NAME", "POLICIES", "ROLES", "TTL"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_text_and_indents_further_lines() {
        let rows = [("a".to_owned(), "one\r\ntwo\u{1b}[2J"), ("b\n".to_owned(), "x")];
        assert_eq!(aligned(&rows), "a       one\n        two\\u{1b}[2J\nb\\u{a}  x");
    }
}
