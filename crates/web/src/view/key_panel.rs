//! View model for the details of one key in the project editor.

use hyperion_vault_core::time::Timestamp;

use super::{Field, Link, Place};

/// The history of a key and the field that renames it, shown below its row.
pub struct KeyPanel {
    /// The row's first cell.
    pub row: Place,
    /// Newest first.
    pub events: Vec<KeyEvent>,
    /// The sides on which the user can rename the key.
    pub renamable: Vec<usize>,
    pub new_name: Field,
}

pub struct KeyEvent {
    pub verb: &'static str,
    pub secret: Link,
    pub at: Timestamp,
    pub by: String,
    /// The address at which the version before can be compared and restored.
    pub difference: Option<String>,
}

impl KeyPanel {
    #[must_use]
    pub fn new(row: Place) -> KeyPanel {
        KeyPanel { new_name: Field::new(&row.key), row, events: Vec::new(), renamable: Vec::new() }
    }

    pub(crate) fn cells(&self, sides: usize) -> Vec<Place> {
        (0..sides).map(|side| self.row.on(side)).collect()
    }
}
