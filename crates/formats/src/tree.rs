//! A parsed JSON or YAML document with line numbers for its keys.

use indexmap::IndexMap;
use indexmap::map::Entry as MapEntry;
use zeroize::Zeroizing;

use crate::entries::{Entries, Entry, EntryError};
use crate::json;
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::SecretBuffer;

/// A JSON or YAML value.
#[derive(Clone)]
pub(crate) enum Tree {
    Text(Zeroizing<String>),
    /// A number, `true`, `false` or `null`, stored as JSON source text.
    Literal(Zeroizing<String>),
    List(Vec<Tree>),
    Map(Mapping),
}

/// The entries of a map, in document order.
#[derive(Clone, Default)]
pub(crate) struct Mapping(IndexMap<String, MappingValue>);

#[derive(Clone)]
struct MappingValue {
    line: usize,
    value: Tree,
}

impl Mapping {
    pub(crate) fn insert(&mut self, key: String, line: usize, value: Tree) -> Result<(), ReadError> {
        match self.0.entry(key) {
            MapEntry::Occupied(existing) => {
                let first = Some(existing.get().line);
                Err(ReadError::of(existing.key(), line, EntryError::Duplicate { first }))
            }
            MapEntry::Vacant(slot) => {
                slot.insert(MappingValue { line, value });
                Ok(())
            }
        }
    }

    /// Iterates over `(key, line, value)` tuples.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, usize, &Tree)> {
        self.0.iter().map(|(key, member)| (key.as_str(), member.line, &member.value))
    }

    /// Consumes the map and yields owned `(key, line, value)` tuples.
    pub(crate) fn into_parts(self) -> impl Iterator<Item = (String, usize, Tree)> {
        self.0.into_iter().map(|(key, member)| (key, member.line, member.value))
    }
}

impl Tree {
    pub(crate) fn null() -> Tree {
        Tree::Literal(Zeroizing::new("null".to_owned()))
    }

    /// Returns the value for `key`, or `None` if it is missing or `self` is not a map.
    pub(crate) fn get(&self, key: &str) -> Option<&Tree> {
        let Tree::Map(mapping) = self else { return None };
        mapping.0.get(key).map(|member| &member.value)
    }

    /// Removes and returns the value for `key`.
    pub(crate) fn take(&mut self, key: &str) -> Option<Tree> {
        let Tree::Map(mapping) = self else { return None };
        mapping.0.shift_remove(key).map(|member| member.value)
    }

    /// Returns the value for `key` if it is a string.
    pub(crate) fn get_str(&self, key: &str) -> Option<&str> {
        match self.get(key) {
            Some(Tree::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns the value for `key` if it is a list, or an empty slice otherwise.
    pub(crate) fn get_list(&self, key: &str) -> &[Tree] {
        match self.get(key) {
            Some(Tree::List(items)) => items,
            _ => &[],
        }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Tree::Literal(literal) if **literal == "null")
    }

    /// Converts a map to entries, encoding non-string values as JSON. Fails on an invalid key, or if the document is
    /// neither a map nor empty.
    pub(crate) fn into_entries(self) -> Result<Entries, ReadError> {
        let mut entries = Entries::default();
        match self {
            Tree::Map(mapping) => {
                for (key, line, value) in mapping.into_parts() {
                    let inserted = entries.insert_entry(key.clone(), value.into_entry().on_line(line));
                    inserted.map_err(|error| ReadError::of(&key, line, error))?;
                }
            }
            // An empty document has no entries.
            tree if tree.is_null() => {}
            _ => return Err(ReadErrorCause::NotAMap.into()),
        }
        Ok(entries)
    }

    pub(crate) fn into_entry(self) -> Entry {
        match self {
            Tree::Text(text) => Entry::new(text),
            Tree::Literal(literal) => Entry::from_json(literal),
            tree => {
                let mut source = SecretBuffer::default();
                tree.push_json(&mut source);
                Entry::from_json(source.finish())
            }
        }
    }

    fn push_json(&self, out: &mut SecretBuffer) {
        match self {
            Tree::Text(text) => json::push_quoted(out, text),
            Tree::Literal(literal) => out.push_str(literal),
            Tree::List(items) => {
                out.push('[');
                for (at, item) in items.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    item.push_json(out);
                }
                out.push(']');
            }
            Tree::Map(mapping) => {
                out.push('{');
                for (at, (key, _, value)) in mapping.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    json::push_quoted(out, key);
                    out.push(':');
                    value.push_json(out);
                }
                out.push('}');
            }
        }
    }
}
