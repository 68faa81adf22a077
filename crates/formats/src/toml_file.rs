//! Reads TOML. Dates, and the numbers that JSON lacks, become strings as they were written.

use hyperion_vault_core::syntax::stray_character;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::limits::{NESTING_LEVELS_MAX, VALUES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::tree::{Mapping, Tree};

struct Source<'a> {
    text: &'a str,
    /// Byte offsets.
    newlines: Vec<usize>,
}

pub(crate) fn read(text: &str) -> Result<Tree, ReadError> {
    // The parser holds all tokens in memory, so their number is limited first.
    if text.matches(['\n', ' ', '\t', ',', '.', '=', '[', ']', '{', '}', '"', '\'']).count() > VALUES_MAX {
        return Err(ReadErrorCause::TooManyValues.into());
    }
    let source = Source { text, newlines: text.match_indices('\n').map(|(at, _)| at).collect() };
    let table = DeTable::parse(text).map_err(|error| {
        let at = text.floor_char_boundary(error.span().map_or(0, |span| span.start));
        let (before, rest) = text.split_at_checked(at).unwrap_or_default();
        let column = before.chars().rev().take_while(|found| *found != '\n').count() + 1;
        // Unlike the error's `Display`, its message does not quote the line.
        let cause = rest.chars().next().and_then(stray_character).unwrap_or(error.message());
        ReadError::at_column(source.line(at), column, ReadErrorCause::Toml(cause.to_owned()))
    })?;
    source.table(table.get_ref(), 1)
}

impl Source<'_> {
    fn line(&self, offset: usize) -> usize {
        1 + self.newlines.partition_point(|at| *at < offset)
    }

    fn table(&self, table: &DeTable<'_>, depth: usize) -> Result<Tree, ReadError> {
        let mut members: Vec<_> = table.iter().collect();
        members.sort_by_key(|(key, _)| key.span().start);
        let mut mapping = Mapping::default();
        for (key, value) in members {
            mapping.insert(
                key.get_ref().to_string(),
                self.line(key.span().start),
                self.value(value, depth)?,
            )?;
        }
        Ok(Tree::Map(mapping))
    }

    fn value(&self, value: &Spanned<DeValue<'_>>, depth: usize) -> Result<Tree, ReadError> {
        if depth > NESTING_LEVELS_MAX {
            return Err(ReadError::at(self.line(value.span().start), ReadErrorCause::TooDeep));
        }
        let written = self.text.get(value.span()).unwrap_or_default();
        let as_written = || Tree::Text(written.to_owned().into());
        Ok(match value.get_ref() {
            DeValue::String(text) => Tree::Text(text.to_string().into()),
            DeValue::Boolean(flag) => Tree::Literal(flag.to_string().into()),
            DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
                .map_or_else(|_| as_written(), |number| Tree::Literal(number.to_string().into())),
            DeValue::Float(_) => {
                let number = written.trim_start_matches('+').replace('_', "");
                if number.parse::<serde_json::Number>().is_ok() {
                    Tree::Literal(number.into())
                } else {
                    as_written()
                }
            }
            DeValue::Datetime(_) => as_written(),
            DeValue::Array(items) => {
                Tree::List(items.iter().map(|item| self.value(item, depth + 1)).collect::<Result<_, _>>()?)
            }
            DeValue::Table(table) => self.table(table, depth + 1)?,
        })
    }
}
