//! YAML reader and writer. A nested value becomes one JSON-encoded entry. `yes`, `0123` and dates are read as strings.
//!
//! The event parser does not expand aliases, so this module does, subject to a size limit.

use std::collections::HashMap;

use granit_parser::{ErrorKind, Event, ParseResult, Parser, ScalarStyle, StrInput, Tag};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::entries::Entries;
use crate::json::push_quoted;
use crate::limits::{ALIAS_BYTES_MAX, NESTING_LEVELS_MAX, VALUES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::{Mapping, Tree};

/// Approximate memory overhead per value.
const VALUE_BYTES: usize = 64;
/// Words that YAML 1.1 or 1.2 parses as booleans or null unless quoted.
const RESERVED_WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];

pub(crate) fn read(text: &str) -> Result<Tree, ReadError> {
    let events = Parser::new_from_str(text);
    let mut reader = Reader { events, anchored: HashMap::new(), values: 0, alias_bytes: 0 };
    let mut document = None;
    while let Some(next) = reader.events.next() {
        let (event, line) = with_line(next)?;
        match event {
            Event::StreamStart { .. }
            | Event::DocumentStart { .. }
            | Event::DocumentEnd { .. }
            | Event::StreamEnd { .. } => {}
            // A trailing `---` does not count as a second document.
            Event::Scalar { style: ScalarStyle::Plain { implicit: true, .. }, .. } if document.is_some() => {}
            _ if document.is_some() => return Err(ReadError::at(line, ReadErrorCause::SeveralDocuments)),
            _ => document = Some(reader.tree(event, line, 0)?),
        }
    }
    Ok(document.unwrap_or_else(Tree::null))
}

fn with_line(next: ParseResult<'_>) -> Result<(Event<'_>, usize), ReadError> {
    let (event, span) = next.map_err(|error| {
        let message = match error.kind() {
            // The parser's message quotes the character, which may be part of a secret.
            ErrorKind::UnexpectedCharacter { .. } => "unexpected character; quote the value".to_owned(),
            kind => kind.to_string(),
        };
        ReadError::at(error.marker().line(), ReadErrorCause::Yaml(message))
    })?;
    Ok((event, span.start.line()))
}

struct Reader<'a> {
    events: Parser<'a, StrInput<'a>>,
    /// Anchored values by anchor ID.
    anchored: HashMap<usize, Tree>,
    values: usize,
    alias_bytes: usize,
}

impl<'a> Reader<'a> {
    /// Returns the next event inside a sequence or mapping, where the end of the input is an error.
    fn next(&mut self) -> Result<(Event<'a>, usize), ReadError> {
        let next = self.events.next();
        with_line(next.ok_or(ReadErrorCause::Yaml("unexpected end of input".to_owned()))?)
    }

    fn tree(&mut self, event: Event<'a>, line: usize, level: usize) -> Result<Tree, ReadError> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(ReadError::at(line, ReadErrorCause::TooManyValues));
        }
        if level > NESTING_LEVELS_MAX {
            return Err(ReadError::at(line, ReadErrorCause::TooDeep));
        }
        let anchor = event.anchor_id();
        let has_foreign_tag = event.tag().is_some_and(|tag| tag.core_suffix().is_none());
        let tree = match event {
            _ if has_foreign_tag => return Err(ReadError::at(line, ReadErrorCause::Tag)),
            Event::Alias { anchor_id, .. } => return self.expand_alias(anchor_id, line),
            Event::Scalar { value, style, tag, .. } => {
                scalar(Zeroizing::new(value.into_owned()), style, tag.as_deref())
            }
            Event::SequenceStart { .. } => self.list(level)?,
            Event::MappingStart { .. } => self.map(level)?,
            _ => return Err(ReadError::at(line, ReadErrorCause::Yaml("a value is missing".to_owned()))),
        };
        if let Some(anchor) = anchor {
            let copy = self.copy(&tree, line)?;
            self.anchored.insert(anchor, copy);
        }
        Ok(tree)
    }

    fn list(&mut self, level: usize) -> Result<Tree, ReadError> {
        let mut items = Vec::new();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::SequenceEnd { .. }) {
                return Ok(Tree::List(items));
            }
            items.push(self.tree(event, line, level + 1)?);
        }
    }

    fn map(&mut self, level: usize) -> Result<Tree, ReadError> {
        let mut mapping = Mapping::default();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::MappingEnd { .. }) {
                return Ok(Tree::Map(mapping));
            }
            let key = self.key(event, line, level)?;
            let (event, value_line) = self.next()?;
            mapping.insert(key, line, self.tree(event, value_line, level + 1)?)?;
        }
    }

    fn key(&mut self, event: Event<'a>, line: usize, level: usize) -> Result<String, ReadError> {
        if matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. }))) {
            return Err(ReadError::at(line, ReadErrorCause::MergeKey));
        }
        match self.tree(event, line, level + 1)? {
            Tree::Text(text) | Tree::Literal(text) => Ok(text.as_str().to_owned()),
            Tree::List(_) | Tree::Map(_) => Err(ReadError::at(line, ReadErrorCause::NonScalarKey)),
        }
    }

    fn expand_alias(&mut self, anchor: usize, line: usize) -> Result<Tree, ReadError> {
        // The parser rejects undefined anchors, so a missing entry means that the anchored value is still being parsed.
        let recursive_alias = || ReadErrorCause::Yaml("recursive alias".to_owned());
        let tree = self.anchored.remove(&anchor).ok_or_else(|| ReadError::at(line, recursive_alias()))?;
        let copy = self.copy(&tree, line);
        self.anchored.insert(anchor, tree);
        copy
    }

    fn copy(&mut self, tree: &Tree, line: usize) -> Result<Tree, ReadError> {
        self.alias_bytes += estimate_bytes(tree);
        if self.alias_bytes > ALIAS_BYTES_MAX {
            return Err(ReadError::at(line, ReadErrorCause::AliasExpansionLimit));
        }
        Ok(tree.clone())
    }
}

fn estimate_bytes(tree: &Tree) -> usize {
    VALUE_BYTES
        + match tree {
            Tree::Text(text) | Tree::Literal(text) => text.len(),
            Tree::List(items) => items.iter().map(estimate_bytes).sum(),
            Tree::Map(mapping) => {
                mapping.iter().map(|(key, _, value)| key.len() + estimate_bytes(value)).sum()
            }
        }
}

/// Treats a scalar as a string unless it is an unquoted null, JSON boolean or JSON number.
fn scalar(text: Zeroizing<String>, style: ScalarStyle, tag: Option<&Tag>) -> Tree {
    let is_text =
        !matches!(style, ScalarStyle::Plain { .. }) || tag.and_then(Tag::core_suffix) == Some("str");
    match text.as_str() {
        _ if is_text => Tree::Text(text),
        "" | "~" | "null" | "Null" | "NULL" => Tree::null(),
        "true" | "false" => Tree::Literal(text),
        source if is_number(source) => Tree::Literal(text),
        _ => Tree::Text(text),
    }
}

fn is_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<&RawValue>(text).is_ok()
}

/// Quotes all string values, because parsers disagree about the types of plain scalars.
pub(crate) fn write(entries: &Entries) -> SecretBuffer {
    let mut out = SecretBuffer::default();
    for (key, entry) in entries.iter() {
        push_key(&mut out, key);
        out.push_str(": ");
        match entry.json() {
            Some(source) => out.push_str(source),
            None => push_quoted(&mut out, entry.text()),
        }
        out.push('\n');
    }
    if entries.is_empty() {
        out.push_str("{}\n");
    }
    out
}

pub(crate) fn push_key(out: &mut SecretBuffer, key: &str) {
    let is_plain = key.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
        && !RESERVED_WORDS.iter().any(|word| key.eq_ignore_ascii_case(word));
    if is_plain { out.push_str(key) } else { push_quoted(out, key) }
}
