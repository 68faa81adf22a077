//! The diff between two versions of a secret.

use super::Shown;

pub struct Difference {
    pub from: u64,
    pub to: u64,
    pub rows: Vec<DifferenceRow>,
    /// Number of unchanged keys.
    pub same: u64,
    /// Whether the diff has masked values to reveal.
    pub may_reveal: bool,
}

/// A changed key, or the value of an opaque secret.
pub struct DifferenceRow {
    pub key: String,
    pub part: Part,
}

pub enum Part {
    Added(Shown),
    Removed(Shown),
    Changed { was: Shown, is: Shown },
}

impl Difference {
    pub(crate) fn is_open(&self) -> bool {
        self.rows.iter().any(|row| match &row.part {
            Part::Added(shown) | Part::Removed(shown) => matches!(shown, Shown::Open(_)),
            Part::Changed { was, is } => matches!((was, is), (Shown::Open(_), _) | (_, Shown::Open(_))),
        })
    }
}
