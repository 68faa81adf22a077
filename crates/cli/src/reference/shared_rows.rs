//! Finds the table rows that many sections share, so that a page prints them once.

use std::collections::BTreeMap;

use super::table;

/// A row that appears less often is easier to read in place.
const USES_MIN: usize = 4;

/// The shared rows, by their first cell.
pub(super) struct SharedRows<const N: usize> {
    header: [&'static str; N],
    rows: BTreeMap<String, [String; N]>,
}

impl<const N: usize> SharedRows<N> {
    /// If a name has several meanings, only the most frequent one is shared.
    pub(super) fn among(header: [&'static str; N], rows: impl IntoIterator<Item = [String; N]>) -> Self {
        let mut uses = BTreeMap::<_, usize>::new();
        for row in rows {
            *uses.entry(row).or_default() += 1;
        }
        let mut frequent = Vec::from_iter(uses.into_iter().filter(|(_, count)| *count >= USES_MIN));
        frequent.sort_by_key(|(_, count)| *count);
        let mut rows = BTreeMap::new();
        for (row, _) in frequent {
            rows.insert(row[0].clone(), row);
        }
        SharedRows { header, rows }
    }

    /// Returns nothing if no row is shared.
    pub(super) fn section(&self, heading: &str) -> String {
        if self.rows.is_empty() {
            return String::new();
        }
        format!("{heading}\n\n{}", table(self.header, self.rows.values().cloned()))
    }

    /// Returns a table of a section's own rows, and a line that names the shared ones after `link`.
    pub(super) fn abridge(&self, rows: Vec<[String; N]>, link: &str) -> [String; 2] {
        let (shared, own): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| self.rows.get(&row[0]) == Some(row));
        let names = Vec::from_iter(shared.iter().map(|row| row[0].as_str())).join(", ");
        [table(self.header, own), if names.is_empty() { names } else { format!("{link}: {names}") }]
    }
}

#[test]
fn another_meaning_of_shared_name_stays_in_place() {
    let row = |meaning: &str| ["ttl".to_owned(), meaning.to_owned()];
    let rows = [vec![row("of a lease"); USES_MIN + 1], vec![row("of a token"); USES_MIN]].concat();
    let common = SharedRows::among(["Field", "Meaning"], rows);
    assert!(common.section("Common").ends_with("|---|\n| ttl | of a lease |"));
    assert_eq!(common.abridge(vec![row("of a lease")], "Common"), ["", "Common: ttl"]);
    assert!(common.abridge(vec![row("of a token")], "Common")[0].ends_with("| ttl | of a token |"));
}
