//! Tracks when each table last changed, so that a cache need not read unchanged tables again.

use super::slot::OTHER_SLOT;

/// A revision grows with the log index. Both slots of a table count as one table.
#[derive(Clone)]
pub struct TableRevisions {
    current: u64,
    /// By tag, a revision since which the table is known to be unchanged.
    changed: [u64; OTHER_SLOT as usize],
}

impl TableRevisions {
    /// For a state about whose past nothing is known, such as an installed snapshot.
    #[must_use]
    pub fn starting_at(current: u64) -> TableRevisions {
        TableRevisions { current, changed: [current; OTHER_SLOT as usize] }
    }

    #[must_use]
    pub fn current(&self) -> u64 {
        self.current
    }

    /// Moves to a later revision, in which the rows under `keys` were written or removed.
    pub fn advance<'k>(&mut self, revision: u64, keys: impl Iterator<Item = &'k [u8]>) {
        self.current = revision;
        for table in keys.filter_map(table_of) {
            if let Some(changed) = self.changed.get_mut(table) {
                *changed = revision;
            }
        }
    }

    /// Whether the row is certain to be as it was at `revision`.
    #[must_use]
    pub fn is_row_unchanged(&self, key: &[u8], revision: u64) -> bool {
        let changed = table_of(key).and_then(|table| self.changed.get(table));
        changed.is_some_and(|changed| (*changed..=self.current).contains(&revision))
    }

    /// Whether the rows in `from..to` are certain to be as they were at `revision`.
    #[must_use]
    pub fn is_range_unchanged(&self, from: &[u8], to: Option<&[u8]>, revision: u64) -> bool {
        let next_table = from.first().and_then(|tag| tag.checked_add(1));
        let is_one_table = to.zip(next_table).is_some_and(|(to, next)| to <= [next].as_slice());
        is_one_table && self.is_row_unchanged(from, revision)
    }
}

fn table_of(key: &[u8]) -> Option<usize> {
    key.first().map(|tag| usize::from(tag & !OTHER_SLOT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vouches_only_from_the_last_change_to_the_present() {
        let mut revisions = TableRevisions::starting_at(2);
        revisions.advance(4, [b"\x82a".as_slice()].into_iter());
        let known = |key: &[u8]| Vec::from_iter((0..9).filter(|at| revisions.is_row_unchanged(key, *at)));
        assert_eq!(known(b"\x02b"), [4]);
        assert_eq!(known(b"\x03a"), [2, 3, 4]);
        assert!(known(b"").is_empty());
    }

    #[test]
    fn range_must_stay_within_its_table() {
        let revisions = TableRevisions::starting_at(1);
        for (to, expected) in [(Some("ab"), true), (Some("b"), true), (Some("b0"), false), (None, false)] {
            assert_eq!(revisions.is_range_unchanged(b"a", to.map(str::as_bytes), 1), expected, "{to:?}");
        }
    }
}
