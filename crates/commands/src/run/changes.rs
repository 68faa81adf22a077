//! Finds the variables that differ from those that the program has.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use crate::sources::Value;

const LISTED_NAMES_MAX: usize = 50;

/// A digest of each variable's value.
pub(super) struct Digests(BTreeMap<String, [u8; 32]>);

impl Digests {
    pub(super) fn of(values: &[Value]) -> Digests {
        Digests(
            values
                .iter()
                .map(|value| (value.name.clone(), Sha256::digest(value.bytes.as_slice()).into()))
                .collect(),
        )
    }

    /// Returns the names that were added, changed or removed.
    pub(super) fn differences(&self, other: &Digests) -> BTreeSet<String> {
        let names = self.0.keys().chain(other.0.keys());
        names.filter(|name| self.0.get(*name) != other.0.get(*name)).cloned().collect()
    }
}

/// Formats names for a message.
pub(super) fn list(names: &BTreeSet<String>) -> String {
    let listed = names.iter().take(LISTED_NAMES_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(LISTED_NAMES_MAX) {
        0 => listed,
        others => format!("{listed} and {others} more"),
    }
}
