//! Reads INI files. Each section becomes a map of strings.
//!
//! INI has no standard. Quotes and trailing comments follow PHP, Git and MySQL. The `:` separator and indented
//! continuation lines follow Python's configparser. A value that they read differently gets a warning.

use std::iter::Peekable;

use zeroize::Zeroizing;

use crate::entries::EntryError;
use crate::limits::{ENTRIES_MAX, KEY_BYTES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::{Mapping, Tree};
use crate::warning::Warning;

const COMMENT_MARKS: [char; 2] = [';', '#'];

type Value = (Zeroizing<String>, Option<Warning>);

pub(crate) fn read(text: &str) -> Result<Tree, ReadError> {
    let mut lines =
        text.lines().zip(1..).filter(|(line, _)| !line.trim_ascii().starts_with(COMMENT_MARKS)).peekable();
    let mut root = Mapping::default();
    let mut section = None;
    let mut count = 0;
    while let Some((line, number)) = lines.find(|(line, _)| !line.trim_ascii().is_empty()) {
        if let Some(name) = section_name(line) {
            section = Some((name, number));
            continue;
        }
        count += 1;
        if count > ENTRIES_MAX {
            return Err(ReadError::at(number, EntryError::TooMany));
        }
        let (key, rest) =
            assignment(line.trim_ascii()).ok_or(ReadError::at(number, ReadErrorCause::NoIniAssignment))?;
        crate::read::check_bare_key(key, number)?;
        let first = value(rest).map_err(|cause| ReadError::of(key, number, cause))?;
        let (text, warning) = continued(first, indent(line), &mut lines);
        let warning = warning.or_else(|| ambiguity(line, key, rest));
        let mut entry = Mapping::default();
        entry.insert_with_warning(key.to_owned(), number, Tree::Text(text), warning)?;
        if let Some((name, number)) = section {
            let inner = std::mem::take(&mut entry);
            entry.insert(name.to_owned(), number, Tree::Map(inner))?;
        }
        root.merge(entry);
    }
    Ok(Tree::Map(root))
}

pub(crate) fn section_name(line: &str) -> Option<&str> {
    let (name, rest) = line.trim_ascii().strip_prefix('[')?.split_once(']')?;
    Some(name.trim_ascii()).filter(|name| is_key(name) && is_end(rest))
}

fn is_key(text: &str) -> bool {
    (1..=KEY_BYTES_MAX).contains(&text.len()) && !text.starts_with('[') && !text.contains(char::is_control)
}

fn is_end(rest: &str) -> bool {
    rest.trim_ascii().chars().next().is_none_or(|first| COMMENT_MARKS.contains(&first))
}

fn indent(line: &str) -> usize {
    line.len() - line.trim_ascii_start().len()
}

/// A lowercase word alone is an option such as MySQL's `skip-ssl`. Any other line without a separator may be part of a
/// secret, which must not become a key.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let option = before_comment(line).unwrap_or(line).trim_ascii();
    let is_option = option.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-' | b'_'));
    let (key, rest) = if is_option { (option, "") } else { line.split_once(['=', ':'])? };
    Some((key.trim_ascii(), rest.trim_ascii())).filter(|(key, _)| is_key(key))
}

/// npm and .NET have colons in their keys, and only configparser trims non-ASCII whitespace.
fn ambiguity(line: &str, key: &str, value: &str) -> Option<Warning> {
    let after_colon = line.trim_ascii().strip_prefix(key).and_then(|rest| rest.strip_prefix(':'));
    if after_colon == Some(value) && value.contains('=') {
        return Some(Warning::IniColon);
    }
    (key.trim() != key || value.trim() != value).then_some(Warning::UnusualWhitespace)
}

fn value(text: &str) -> Result<Value, ReadErrorCause> {
    if let Some(quote @ ('"' | '\'')) = text.chars().next() {
        return Ok((unquoted(text, quote)?, Some(Warning::IniQuotes)));
    }
    let (text, warning) = match before_comment(text) {
        Some(text) => (text.trim_ascii(), Some(Warning::IniComment)),
        None => (text, text.contains(COMMENT_MARKS).then_some(Warning::IniCommentMark)),
    };
    Ok((text.to_owned().into(), warning))
}

/// A comment follows whitespace. In place of a value its mark must precede whitespace, because `#abc` may be a password.
fn before_comment(text: &str) -> Option<&str> {
    if text.strip_prefix(COMMENT_MARKS).is_some_and(|rest| rest.starts_with([' ', '\t'])) {
        return Some("");
    }
    text.match_indices(COMMENT_MARKS)
        .filter_map(|(at, _)| text.get(..at))
        .find(|before| before.ends_with([' ', '\t']))
}

/// Within double quotes, a backslash escapes only itself and the quote, so that Windows paths survive.
fn unquoted(text: &str, quote: char) -> Result<Zeroizing<String>, ReadErrorCause> {
    let mut chars = text.chars();
    let mut value = SecretBuffer::default();
    chars.next();
    while let Some(ch) = chars.next() {
        if ch == quote {
            return if is_end(chars.as_str()) {
                Ok(value.finish())
            } else {
                Err(ReadErrorCause::TextAfterQuote(quote))
            };
        }
        let is_escape =
            (quote, ch) == ('"', '\\') && chars.as_str().starts_with(['"', '\\']) && chars.as_str() != "\"";
        value.push(if is_escape { chars.next().unwrap_or(ch) } else { ch });
    }
    Err(ReadErrorCause::Unclosed(quote))
}

/// Appends the following lines that are indented more than the key.
fn continued<'a>(
    (first, mut warning): Value,
    key_indent: usize,
    lines: &mut Peekable<impl Iterator<Item = (&'a str, usize)>>,
) -> Value {
    let mut text = SecretBuffer::default();
    let mut newlines = 0;
    text.push_str(&first);
    while let Some((line, _)) =
        lines.next_if(|(line, _)| line.trim_ascii().is_empty() || indent(line) > key_indent)
    {
        newlines += 1;
        if !line.trim_ascii().is_empty() {
            text.push_str(&"\n".repeat(std::mem::take(&mut newlines)));
            text.push_str(line.trim_ascii());
            warning = Some(Warning::IniContinued);
        }
    }
    (text.finish(), warning)
}
