//! View model for the history of changes in the project editor.

use hyperion_vault_core::time::Timestamp;

use super::{Link, Place, Plaintext};

/// One page of changes.
#[derive(Default)]
pub struct History {
    /// Newest first.
    pub changes: Vec<PastChange>,
    /// The cursor of this page, which is empty for the first.
    pub cursor: String,
    /// The cursor of the next page.
    pub older: Option<String>,
}

pub struct PastChange {
    pub at: Timestamp,
    pub by: String,
    pub reason: Option<String>,
    /// Describes the change that this one undid.
    pub undoes: Option<String>,
    pub is_undone: bool,
    pub events: Vec<KeyEvent>,
    /// Says what else it changed, and what is unknown about it.
    pub notes: Vec<String>,
    /// The value of its button `undo`.
    pub undo: Option<String>,
}

/// What a change did to one key or layer of one map.
pub struct KeyEvent {
    pub key: String,
    pub verb: String,
    /// A layer that is not shown links to its own editor.
    pub secret: Link,
    /// The key's cell and the version before the change, if it had a value then.
    pub before: Option<(Place, u64)>,
    /// That value, once it is revealed.
    pub previous: Option<Plaintext>,
    /// The code of the draft that restores it.
    pub restore: Option<String>,
}

impl History {
    pub(crate) fn events(&self) -> impl Iterator<Item = &KeyEvent> {
        self.changes.iter().flat_map(|change| &change.events)
    }
}
