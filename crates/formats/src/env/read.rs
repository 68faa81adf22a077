//! The `.env` parser.

use crate::entries::{Entries, Entry, Warning};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;

const WHITESPACE: [char; 2] = [' ', '\t'];

pub(crate) fn read(text: &str) -> Result<Entries, ReadError> {
    let mut entries = Entries::default();
    let mut reader = Reader { rest: text, line: 1 };
    while reader.find_assignment() {
        let line = reader.line;
        let key = reader.take_key().map_err(|cause| ReadError::at(line, cause))?;
        let (text, warnings) = reader.take_value().map_err(|cause| ReadError::of(key, line, cause))?;
        let entry = Entry::new(text.finish()).on_line(line).with_warnings(warnings);
        let inserted = entries.insert_entry(key.to_owned(), entry);
        inserted.map_err(|error| ReadError::of(key, line, error))?;
    }
    Ok(entries)
}

struct Reader<'a> {
    rest: &'a str,
    /// Line number at the start of `rest`.
    line: usize,
}

type Value = (SecretBuffer, Vec<Warning>);

impl<'a> Reader<'a> {
    /// Skips blank lines and comments. Returns `false` at the end of the input.
    fn find_assignment(&mut self) -> bool {
        while !self.rest.is_empty() {
            let line = self.rest.lines().next().unwrap_or_default().trim_start();
            if !line.is_empty() && !line.starts_with(['#', ';']) {
                return true;
            }
            self.take_line();
        }
        false
    }

    fn take_line(&mut self) -> &'a str {
        let (line, rest) = self.rest.split_once('\n').unwrap_or((self.rest, ""));
        self.rest = rest;
        self.line += 1;
        line
    }

    /// Consumes a key and the separator that follows it.
    fn take_key(&mut self) -> Result<&'a str, ReadErrorCause> {
        let line = self.rest.lines().next().unwrap_or_default();
        let (key, rest) = line.split_at(line.find(['=', ':']).ok_or(ReadErrorCause::NoAssignment)?);
        let is_colon_within = rest.strip_prefix(':').is_some_and(|rest| !is_blank_or_empty(rest));
        let key = key.trim();
        let exported = key.strip_prefix("export").filter(|rest| rest.starts_with(WHITESPACE));
        let key = exported.map_or(key, str::trim_start);
        let is_key = |ch: char| ch.is_alphanumeric() || "_-.".contains(ch);
        if is_colon_within || key.is_empty() || !key.chars().all(is_key) {
            return Err(ReadErrorCause::NoAssignment);
        }
        let passed = line.len() - rest.len() + 1;
        self.rest = self.rest.get(passed..).unwrap_or_default();
        Ok(key)
    }

    fn take_value(&mut self) -> Result<Value, ReadErrorCause> {
        let begin = self.rest.trim_start_matches(WHITESPACE);
        let (quoted, quote) = match (begin.strip_prefix('\''), begin.strip_prefix('"')) {
            (Some(quoted), _) => (quoted, '\''),
            (_, Some(quoted)) => (quoted, '"'),
            _ => return Ok(self.take_unquoted()),
        };
        self.rest = quoted;
        let value = if quote == '"' { self.take_double_quoted() } else { self.take_single_quoted() };
        let value = value.ok_or(ReadErrorCause::Unclosed(quote))?;
        let taken = quoted.get(..quoted.len() - self.rest.len()).unwrap_or_default();
        self.line += taken.matches('\n').count();
        let trailing = self.take_line().trim_start();
        if trailing.is_empty() || trailing.starts_with('#') {
            Ok(value)
        } else {
            Err(ReadErrorCause::TextAfterQuote(quote))
        }
    }

    fn take_unquoted(&mut self) -> Value {
        let line = self.take_line();
        let is_comment = |at: &usize| line.get(..*at).is_some_and(|before| before.ends_with(WHITESPACE));
        let comment = line.match_indices('#').map(|(at, _)| at).find(is_comment);
        let value = line.get(..comment.unwrap_or(line.len())).unwrap_or_default().trim();
        let mut warnings = Vec::new();
        if has_variable(value) {
            warnings.push(Warning::Variable);
        }
        if comment.is_some() {
            warnings.push(Warning::Comment);
        }
        let mut text = SecretBuffer::default();
        text.push_str(value);
        (text, warnings)
    }

    /// Returns `None` if the closing quote is missing.
    fn take_single_quoted(&mut self) -> Option<Value> {
        let mut text = SecretBuffer::default();
        loop {
            let (part, rest) = self.rest.split_once('\'')?;
            self.rest = rest;
            let backslashes = part.len() - part.trim_end_matches('\\').len();
            let escaped = part.strip_suffix('\\').filter(|_| backslashes % 2 == 1 && !is_end_of_line(rest));
            let Some(before) = escaped else {
                text.push_str(part);
                return Some((text, Vec::new()));
            };
            text.push_str(before);
            text.push('\'');
        }
    }

    /// Returns `None` if the closing quote is missing.
    fn take_double_quoted(&mut self) -> Option<Value> {
        let (mut text, mut warnings) = (SecretBuffer::default(), Vec::new());
        loop {
            let (part, rest) = self.rest.split_at(self.rest.find(['"', '\\'])?);
            text.push_str(part);
            if has_variable(part) && !warnings.contains(&Warning::Variable) {
                warnings.push(Warning::Variable);
            }
            let mut rest = rest.chars();
            if rest.next() == Some('"') {
                self.rest = rest.as_str();
                return Some((text, warnings));
            }
            match rest.next()? {
                'n' => text.push('\n'),
                'r' => text.push('\r'),
                't' => text.push('\t'),
                literal @ ('"' | '\\' | '$' | '`') => text.push(literal),
                other => {
                    text.push('\\');
                    text.push(other);
                    if "abfv0".contains(other) && !warnings.contains(&Warning::Escape) {
                        warnings.push(Warning::Escape);
                    }
                }
            }
            self.rest = rest.as_str();
        }
    }
}

fn is_blank_or_empty(text: &str) -> bool {
    text.is_empty() || text.starts_with(WHITESPACE)
}

/// Scans only leading whitespace, because this may be called for every quote in a line.
fn is_end_of_line(text: &str) -> bool {
    let trailing = text.trim_start_matches(WHITESPACE);
    trailing.is_empty() || trailing.starts_with('\n')
}

/// Detects `$NAME`, `${…}` and `$(…)`.
fn has_variable(text: &str) -> bool {
    let is_name =
        |rest: &str| rest.starts_with(|first: char| first.is_ascii_alphabetic() || "_{(".contains(first));
    text.split('$').skip(1).any(is_name)
}
