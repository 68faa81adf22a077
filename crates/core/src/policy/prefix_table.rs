//! A map from path prefixes to values, with longest-prefix lookup.

use std::collections::BTreeMap;

#[derive(Debug, Clone)]
pub(super) struct PrefixTable<T> {
    /// Sorted, so that each prefix precedes its extensions.
    entries: Vec<Entry<T>>,
}

#[derive(Debug, Clone)]
struct Entry<T> {
    prefix: Box<str>,
    value: T,
    /// Index of the longest entry that is a proper prefix of this one.
    parent: Option<usize>,
}

impl<T> PrefixTable<T> {
    pub(super) fn new(values: BTreeMap<Box<str>, T>) -> PrefixTable<T> {
        PrefixTable::with_inheritance(values, |own, _| own)
    }

    /// Builds a table in which `inherit` combines each value with the final value of its parent.
    pub(super) fn with_inheritance(
        values: BTreeMap<Box<str>, T>,
        inherit: impl Fn(T, &T) -> T,
    ) -> PrefixTable<T> {
        let mut table = PrefixTable { entries: Vec::with_capacity(values.len()) };
        for (prefix, own) in values {
            let parent = table.find(&prefix);
            let value = match parent.and_then(|position| table.entries.get(position)) {
                Some(parent) => inherit(own, &parent.value),
                None => own,
            };
            table.entries.push(Entry { prefix, value, parent });
        }
        table
    }

    /// Returns the longest prefix of `path` and its value.
    pub(super) fn longest(&self, path: &str) -> Option<(&str, &T)> {
        let entry = self.entries.get(self.find(path)?)?;
        Some((&entry.prefix, &entry.value))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        self.entries.iter().map(|entry| (&*entry.prefix, &entry.value))
    }

    /// The last entry that sorts at or before `path` starts with the longest matching prefix, if there is one. The match
    /// is therefore that entry or one of its ancestors.
    fn find(&self, path: &str) -> Option<usize> {
        let mut position = self.entries.partition_point(|entry| &*entry.prefix <= path).checked_sub(1);
        while let Some(index) = position {
            let entry = self.entries.get(index)?;
            if path.starts_with(&*entry.prefix) {
                return Some(index);
            }
            position = entry.parent;
        }
        None
    }
}
