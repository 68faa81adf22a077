//! The diff between two versions of a secret.

use super::{DisplayValue, Plaintext};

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
    pub change: Change,
}

pub enum Change {
    Added(DisplayValue),
    Removed(DisplayValue),
    Changed {
        old_value: DisplayValue,
        new_value: DisplayValue,
    },
    /// A revealed text of several lines, in order.
    Lines(Vec<Hunk>),
}

/// Consecutive lines that changed in the same way.
pub struct Hunk {
    pub kind: HunkKind,
    pub text: Plaintext,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HunkKind {
    Unchanged,
    Removed,
    Added,
}

impl Difference {
    pub(crate) fn is_open(&self) -> bool {
        self.rows.iter().any(|row| match &row.change {
            Change::Added(shown) | Change::Removed(shown) => matches!(shown, DisplayValue::Open(_)),
            Change::Lines(_) => true,
            Change::Changed { old_value, new_value } => {
                matches!((old_value, new_value), (DisplayValue::Open(_), _) | (_, DisplayValue::Open(_)))
            }
        })
    }
}
