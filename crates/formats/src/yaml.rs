//! YAML reader and writer. A nested value becomes one JSON-encoded entry. `yes`, `0123` and dates are read as strings.
//!
//! The event parser does not expand aliases or merge keys (`<<`), so this module does, subject to a size limit.

mod syntax;

use std::collections::HashMap;

use granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};
use zeroize::Zeroizing;

use self::syntax::syntax_error;
use crate::entries::Entries;
use crate::json::push_quoted;
use crate::limits::{ALIAS_BYTES_MAX, DOCUMENTS_MAX, NESTING_LEVELS_MAX, VALUES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;
use crate::tree::{Mapping, Tree};
use crate::warning::Warning;

/// Approximate memory overhead per value.
const VALUE_BYTES: usize = 64;
/// Words that YAML 1.1 or 1.2 parses as booleans or null unless quoted.
const RESERVED_WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "y", "n", "null"];

/// Parses a file with at most one document.
pub(crate) fn read(text: &str) -> Result<Tree, ReadError> {
    only_document(Reader::new(text, false).documents()?)
}

/// Like [`read`], but rejects a missing value and a value that is cut short by a comment.
pub(crate) fn read_typed(text: &str) -> Result<Tree, ReadError> {
    only_document(Reader::new(text, true).documents()?)
}

/// Returns each non-empty document with its first line.
pub(crate) fn read_documents(text: &str) -> Result<Vec<(usize, Tree)>, ReadError> {
    Reader::new(text, false).documents()
}

fn only_document(mut documents: Vec<(usize, Tree)>) -> Result<Tree, ReadError> {
    match documents.get(1) {
        Some((line, _)) => Err(ReadError::at(*line, ReadErrorCause::SeveralDocuments)),
        None => Ok(documents.pop().map_or_else(Tree::null, |(_, tree)| tree)),
    }
}

struct Reader<'a> {
    text: &'a str,
    /// The text after the latest event.
    rest: &'a str,
    events: Parser<'a, StrInput<'a>>,
    is_strict: bool,
    /// Anchored values by anchor ID.
    anchored: HashMap<usize, Tree>,
    values: usize,
    alias_bytes: usize,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str, is_strict: bool) -> Reader<'a> {
        let events = Parser::new_from_str(text);
        Reader { text, rest: text, events, is_strict, anchored: HashMap::new(), values: 0, alias_bytes: 0 }
    }

    fn documents(mut self) -> Result<Vec<(usize, Tree)>, ReadError> {
        let mut documents = Vec::new();
        loop {
            let (event, line) = self.next()?;
            let tree = match event {
                Event::StreamEnd { .. } => return Ok(documents),
                Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {
                    continue;
                }
                _ => self.tree(event, line, 0)?,
            };
            if !tree.is_null() {
                documents.push((line, tree));
            }
            if documents.len() > DOCUMENTS_MAX {
                return Err(ReadError::at(line, ReadErrorCause::TooManyDocuments));
            }
        }
    }

    /// Returns the next event and its line.
    fn next(&mut self) -> Result<(Event<'a>, usize), ReadError> {
        let ended = || ReadErrorCause::Yaml("unexpected end of input".to_owned());
        let (event, span) =
            self.events.next().ok_or_else(ended)?.map_err(|error| syntax_error(&error, self.text))?;
        self.rest = span.end.byte_offset().and_then(|end| self.text.get(end..)).unwrap_or_default();
        Ok((event, span.start.line()))
    }

    /// Detects a `#` that YAML reads as a comment but that may belong to a password. `event` must be the latest event.
    fn check_value(&self, event: &Event<'a>, after_key: &str) -> Result<Option<Warning>, ReadErrorCause> {
        let Some((value, ScalarStyle::Plain { implicit, .. })) = event.scalar() else { return Ok(None) };
        let is_missing = implicit || value.is_empty();
        let rest = if is_missing { after_key.trim_start_matches([' ', ':']) } else { self.rest };
        let comment = rest.trim_start_matches([' ', '\t']).strip_prefix('#');
        let is_cut = comment.is_some_and(|comment| comment.starts_with(|next: char| !next.is_whitespace()));
        match self.is_strict {
            true if is_missing => Err(ReadErrorCause::MissingValue),
            true if is_cut => Err(ReadErrorCause::CommentInValue),
            _ => Ok(is_cut.then_some(Warning::Comment)),
        }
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
            Event::Alias { anchor_id, .. } => return self.expand_alias(anchor_id, line, level),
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
            self.check_value(&event, "").map_err(|cause| ReadError::at(line, cause))?;
            items.push(self.tree(event, line, level + 1)?);
        }
    }

    fn map(&mut self, level: usize) -> Result<Tree, ReadError> {
        let mut merged = Mapping::default();
        let mut explicit = Mapping::default();
        loop {
            let (event, line) = self.next()?;
            if matches!(event, Event::MappingEnd { .. }) {
                merged.extend(explicit);
                return Ok(Tree::Map(merged));
            }
            if matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. }))) {
                self.merge_into(&mut merged, level)?;
                continue;
            }
            if let Some((key, ScalarStyle::Plain { .. })) = event.scalar() {
                crate::read::check_bare_key(key, line)?;
            }
            let key = self.key(event, line, level)?;
            let after_key = self.rest;
            let (event, value_line) = self.next()?;
            // The key is omitted from the error, because `{password}` parses as a key without a value.
            let warning = self.check_value(&event, after_key).map_err(|cause| ReadError::at(line, cause))?;
            explicit.insert_with_warning(key, line, self.tree(event, value_line, level + 1)?, warning)?;
        }
    }

    /// Reads the value of a merge key. In a list of maps, earlier ones take precedence.
    fn merge_into(&mut self, merged: &mut Mapping, level: usize) -> Result<(), ReadError> {
        let (event, line) = self.next()?;
        let sources = match self.tree(event, line, level + 1)? {
            Tree::List(sources) => sources,
            source => vec![source],
        };
        for source in sources.into_iter().rev() {
            let Tree::Map(source) = source else { return Err(ReadError::at(line, ReadErrorCause::MergeKey)) };
            merged.extend(source);
        }
        Ok(())
    }

    fn key(&mut self, event: Event<'a>, line: usize, level: usize) -> Result<String, ReadError> {
        match self.tree(event, line, level + 1)? {
            Tree::Text(text) | Tree::Literal(text) => Ok(text.as_str().to_owned()),
            Tree::List(_) | Tree::Map(_) => Err(ReadError::at(line, ReadErrorCause::NonScalarKey)),
        }
    }

    fn expand_alias(&mut self, anchor: usize, line: usize, level: usize) -> Result<Tree, ReadError> {
        // The parser rejects undefined anchors, so a missing entry means that the anchored value is still being parsed.
        let recursive_alias = || ReadErrorCause::Yaml("recursive alias".to_owned());
        let tree = self.anchored.remove(&anchor).ok_or_else(|| ReadError::at(line, recursive_alias()))?;
        if level + tree.depth() > NESTING_LEVELS_MAX {
            return Err(ReadError::at(line, ReadErrorCause::TooDeep));
        }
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

/// A commit hash such as `52e8190` has the syntax of a number, but is out of range.
fn is_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<f64>(text).is_ok()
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
