//! The fields of one imported secret.

use zeroize::Zeroizing;

use super::unique::UniqueNames;
use crate::entries::{Entries, Entry};
use crate::limits::KEY_BYTES_MAX;
use crate::read_error::ReadError;
use crate::tree::Tree;

/// Leaves space for a numeric suffix on duplicate names.
const NAME_BYTES_MAX: usize = KEY_BYTES_MAX - 10;

#[derive(Default)]
pub(super) struct Fields {
    entries: Entries,
    names: UniqueNames,
}

impl Fields {
    /// Adds a field unless its value is empty.
    pub(super) fn add(&mut self, name: &str, text: &str) -> Result<(), ReadError> {
        self.add_entry(name, Entry::new(Zeroizing::new(text.to_owned())))
    }

    /// Adds a field from a document value, unless the value is missing or empty.
    pub(super) fn add_value(&mut self, name: &str, value: Option<&Tree>) -> Result<(), ReadError> {
        value.map_or(Ok(()), |value| self.add_entry(name, value.clone().into_entry()))
    }

    fn add_entry(&mut self, name: &str, entry: Entry) -> Result<(), ReadError> {
        if entry.text().is_empty() {
            return Ok(());
        }
        let name: String = name.trim().chars().filter(|ch| !ch.is_control()).collect();
        let name = name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or_default();
        let name = self.names.claim(if name.is_empty() { "field".to_owned() } else { name.to_owned() });
        Ok(self.entries.insert_entry(name, entry)?)
    }

    pub(super) fn finish(self) -> Entries {
        self.entries
    }
}
