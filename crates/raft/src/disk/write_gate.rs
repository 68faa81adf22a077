//! Keeps half of a change out of the state file.
//!
//! Closing a redb database persists its non-durable commits. After a flush has failed between two of them, that would
//! store rows which are ahead of the applied index, and the next start would apply their entries a second time.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared by a file's writer and its backend. Once closed, it stays closed.
#[derive(Debug, Default, Clone)]
pub(crate) struct WriteGate(Arc<AtomicBool>);

/// Closes the gate when it is dropped, also by a panic.
struct Unfinished<'a>(&'a WriteGate);

impl WriteGate {
    /// Runs `change`, and refuses all later writes unless it succeeds.
    pub(crate) fn all_or_nothing<T, E>(&self, change: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let unfinished = Unfinished(self);
        let result = change()?;
        std::mem::forget(unfinished);
        Ok(result)
    }

    pub(super) fn check(&self) -> io::Result<()> {
        if self.0.load(Ordering::Acquire) {
            return Err(io::Error::other("an earlier change of the file was not completed"));
        }
        Ok(())
    }
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.0.0.store(true, Ordering::Release);
    }
}
