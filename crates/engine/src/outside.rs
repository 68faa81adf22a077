//! The port for connections that change an outside system, such as a database.

use std::sync::Arc;

use crate::error::EngineError;
use crate::host::Host;

/// Holds the client of an outside system, so that an engine can reach it only with the host's consent.
///
/// A copy of a vault has the original's credentials, and would lock the original out if it used them.
pub struct Outside<T: ?Sized>(Arc<T>);

impl<T: ?Sized> Outside<T> {
    #[must_use]
    pub fn new(client: Arc<T>) -> Outside<T> {
        Outside(client)
    }

    /// Fails while the vault is paused as a copy. Call this before committing the intent of a change.
    pub fn open(&self, host: &dyn Host) -> Result<&T, EngineError> {
        host.check_outside().map(|()| &*self.0)
    }
}
