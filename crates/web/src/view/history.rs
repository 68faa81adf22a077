//! View model for the recent changes in the project editor.

use hyperion_vault_core::time::Timestamp;

use super::{Link, Place, Plaintext};

#[derive(Default)]
pub struct History {
    /// Newest first.
    pub events: Vec<KeyEvent>,
    /// The pages that list all versions of the maps.
    pub versions: Vec<Link>,
}

/// What one version did to one key.
pub struct KeyEvent {
    pub key: String,
    pub verb: &'static str,
    /// A layer that is not shown links to its own editor.
    pub secret: Link,
    pub at: Timestamp,
    pub by: String,
    /// The key's cell and the version before the change, if it had a value then.
    pub before: Option<(Place, u64)>,
    /// That value, once it is revealed.
    pub previous: Option<Plaintext>,
    /// The label of the button that undoes the change, and the code of its draft.
    pub undo: Option<(&'static str, String)>,
}
