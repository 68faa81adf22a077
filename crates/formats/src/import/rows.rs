//! CSV rows with access by column name.

use std::rc::Rc;

use csv::{ReaderBuilder, StringRecord, StringRecordsIntoIter};
use zeroize::Zeroizing;

use crate::limits::{COLUMNS_MAX, ROWS_MAX};
use crate::read_error::{ReadError, ReadErrorCause};

/// Spreadsheets use semicolons in locales with a decimal comma, and tabs in text exports.
const SEPARATORS: [u8; 3] = *b",;\t";
/// A title, blank rows or Excel's `sep=;` line may precede the header.
const HEADER_ROW_MAX: usize = 5;

type Records<'a> = StringRecordsIntoIter<&'a [u8]>;

pub(super) struct Row {
    header: Rc<StringRecord>,
    cells: StringRecord,
}

impl Row {
    /// Looks up a column case-insensitively. Returns an empty string if it is missing.
    pub(super) fn get(&self, column: &str) -> &str {
        self.find(column).unwrap_or_default()
    }

    /// Like [`get`](Self::get), but returns `None` if the row is too short.
    pub(super) fn find(&self, column: &str) -> Option<&str> {
        self.cells.get(self.header.iter().position(|name| name.trim().eq_ignore_ascii_case(column))?)
    }

    /// An unquoted separator or line break would cut a password short and shift the following cells.
    pub(super) fn aligned(self, required: &[&str]) -> Result<Row, ReadError> {
        if required.iter().any(|column| self.find(column).is_none()) {
            return Err(ReadError { line: self.line(), ..ReadErrorCause::MissingCells.into() });
        }
        if self.cells.len() > self.header.len() {
            return Err(ReadError { line: self.line(), ..ReadErrorCause::SurplusCells.into() });
        }
        Ok(self)
    }

    pub(super) fn line(&self) -> Option<usize> {
        self.cells.position().and_then(|position| usize::try_from(position.line()).ok())
    }
}

/// Parses rows lazily, using the first delimiter for which the header contains all of `columns`. Skips blank rows.
pub(super) fn rows<'a>(
    text: &'a str,
    columns: &[&str],
) -> Result<impl Iterator<Item = Result<Row, ReadError>> + 'a, ReadError> {
    let (header, separator, records) = find_header(text, columns)?;
    // Trimming could change a password, and a quote after a space is not a quote.
    if header.iter().skip(1).all(|name| name.starts_with(' ')) {
        return Err(ReadErrorCause::SpaceAfterSeparator.into());
    }
    let header = Rc::new(header);
    let mut records = records.peekable();
    let records = std::iter::from_fn(move || Some((records.next()?, records.peek().is_none())));
    let rows = records.enumerate().map(move |(index, (cells, is_last))| {
        if index >= ROWS_MAX {
            return Err(ReadErrorCause::TooManyRows.into());
        }
        let row = Row { header: Rc::clone(&header), cells: cells.map_err(|error| unreadable(&error))? };
        if is_last && ends_inside_quotes(text, &row.cells, separator) {
            return Err(ReadError { line: row.line(), ..ReadErrorCause::Unclosed('"').into() });
        }
        Ok(row)
    });
    Ok(rows.filter(|row| !row.as_ref().is_ok_and(|row| row.cells.as_slice().trim().is_empty())))
}

/// Whether `text` is CSV with all of `columns`.
pub(super) fn has_header(text: &str, columns: &[&str]) -> bool {
    find_header(text, columns).is_ok()
}

/// The parser accepts a quote that is never closed. An appended line then becomes part of the last record.
fn ends_inside_quotes(text: &str, last: &StringRecord, separator: u8) -> bool {
    let start = last.position().and_then(|position| usize::try_from(position.byte()).ok());
    start.and_then(|start| text.get(start..)).is_some_and(|tail| {
        let extended = Zeroizing::new([tail, "\nnext"].concat());
        records(&extended, separator).nth(1).is_none()
    })
}

fn records(text: &str, separator: u8) -> Records<'_> {
    ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .from_reader(text.as_bytes())
        .into_records()
}

/// Returns the header, its separator and the records that follow it.
fn find_header<'a>(text: &'a str, columns: &[&str]) -> Result<(StringRecord, u8, Records<'a>), ReadError> {
    for separator in SEPARATORS {
        let mut records = records(text, separator);
        for header in records.by_ref().take(HEADER_ROW_MAX) {
            let header = header.map_err(|error| unreadable(&error))?;
            if header.len() > COLUMNS_MAX {
                return Err(ReadErrorCause::TooManyColumns.into());
            }
            let has_column =
                |column: &&str| header.iter().any(|name| name.trim().eq_ignore_ascii_case(column));
            if columns.iter().all(has_column) {
                return Ok((header, separator, records));
            }
        }
    }
    Err(ReadErrorCause::UnknownExport.into())
}

fn unreadable(error: &csv::Error) -> ReadError {
    let line = error.position().and_then(|position| usize::try_from(position.line()).ok());
    ReadError { line, ..ReadErrorCause::Csv.into() }
}
