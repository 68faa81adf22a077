//! View model for the details of one key in the project editor.

use super::{Field, History, Place};

/// The history of a key and the field that renames it, shown below its row.
pub struct KeyPanel {
    /// The row's first cell.
    pub row: Place,
    pub history: History,
    /// The sides on which the user can rename the key.
    pub renamable: Vec<usize>,
    pub new_name: Field,
}

impl KeyPanel {
    #[must_use]
    pub fn new(row: Place) -> KeyPanel {
        KeyPanel { new_name: Field::new(&row.key), row, history: History::default(), renamable: Vec::new() }
    }

    pub(crate) fn cells(&self, sides: usize) -> Vec<Place> {
        (0..sides).map(|side| self.row.on(side)).collect()
    }
}
