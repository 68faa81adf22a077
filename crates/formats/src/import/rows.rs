//! CSV rows with access by column name.

use std::rc::Rc;

use csv::{ReaderBuilder, StringRecord};

use crate::read_error::{ReadError, ReadErrorCause};

/// Spreadsheets use semicolons in locales with a decimal comma, and tabs in text exports.
const SEPARATORS: [u8; 3] = *b",;\t";

pub(super) struct Row {
    header: Rc<StringRecord>,
    cells: StringRecord,
}

impl Row {
    /// Looks up a column case-insensitively. Returns an empty string if it is missing.
    pub(super) fn get(&self, column: &str) -> &str {
        let at = self.header.iter().position(|name| name.trim().eq_ignore_ascii_case(column));
        at.and_then(|at| self.cells.get(at)).unwrap_or_default()
    }
}

/// Parses all rows, using the first delimiter for which the header contains all of `columns`.
pub(super) fn rows(text: &str, columns: &[&str]) -> Result<Vec<Row>, ReadError> {
    for separator in SEPARATORS {
        let mut reader =
            ReaderBuilder::new().flexible(true).delimiter(separator).from_reader(text.as_bytes());
        let header = Rc::new(reader.headers().map_err(|error| unreadable(&error))?.clone());
        let has_column = |column: &&str| header.iter().any(|name| name.trim().eq_ignore_ascii_case(column));
        if columns.iter().all(has_column) {
            let rows = reader.into_records().map(|cells| {
                let cells = cells.map_err(|error| unreadable(&error))?;
                Ok(Row { header: Rc::clone(&header), cells })
            });
            return rows.collect();
        }
    }
    Err(ReadErrorCause::UnknownExport.into())
}

fn unreadable(error: &csv::Error) -> ReadError {
    let line = error.position().and_then(|position| usize::try_from(position.line()).ok());
    ReadError { line, key: None, cause: ReadErrorCause::Csv }
}
