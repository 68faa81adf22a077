//! Compares the fields of two secrets or folders.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

/// Field values by name.
pub(crate) type Fields = BTreeMap<String, Zeroizing<Vec<u8>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    New,
    Changed,
    Same,
    Removed,
}

impl Change {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Change::New => "new",
            Change::Changed => "changed",
            Change::Same => "unchanged",
            Change::Removed => "removed",
        }
    }
}

/// Classifies every field that appears on either side.
pub(crate) fn compare<'a>(before: &'a Fields, after: &'a Fields) -> BTreeMap<&'a str, Change> {
    let removed = before.keys().map(|name| (name.as_str(), Change::Removed));
    let existing = after.iter().map(|(name, part)| {
        let change = match before.get(name) {
            None => Change::New,
            Some(known) if known == part => Change::Same,
            Some(_) => Change::Changed,
        };
        (name.as_str(), change)
    });
    removed.chain(existing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_changes() {
        let parts = |all: &[(&str, &str)]| -> Fields {
            let part = |(name, text): &(&str, &str)| ((*name).to_owned(), Zeroizing::new((*text).into()));
            all.iter().map(part).collect()
        };
        let (before, after) =
            (parts(&[("a", "1"), ("b", "2"), ("c", "3")]), parts(&[("b", "2"), ("c", "4"), ("d", "")]));
        let expected =
            [("a", Change::Removed), ("b", Change::Same), ("c", Change::Changed), ("d", Change::New)];
        assert_eq!(compare(&before, &after), expected.into());
    }
}
