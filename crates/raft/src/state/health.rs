//! Damage reports for the open state file, and exclusion between its writer and the scrubber.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use redb::StorageBackend;
use tokio::sync::Notify;

use crate::encoding::{DamagedRow, verify_row};

#[derive(Default)]
pub(crate) struct StateHealth {
    /// Held while the file is written or scrubbed; `true` once it is closed.
    file: Mutex<bool>,
    /// The scrubber's handle of the file, which a compaction replaces.
    reader: Mutex<Option<Arc<dyn StorageBackend>>>,
    first_damage: OnceLock<DamagedRow>,
    damaged: Notify,
    is_degraded: AtomicBool,
}

impl StateHealth {
    pub(super) fn lock_file(&self) -> MutexGuard<'_, bool> {
        self.file.lock()
    }

    pub(super) fn reader(&self) -> std::io::Result<Arc<dyn StorageBackend>> {
        let reader = self.reader.lock().clone();
        reader.ok_or_else(|| std::io::ErrorKind::NotFound.into())
    }

    pub(super) fn set_reader(&self, reader: Box<dyn StorageBackend>) {
        *self.reader.lock() = Some(reader.into());
    }

    /// Reports a row that was read, if it is damaged. The reader gets its own error when it decodes the row.
    pub(super) fn observe(&self, key: &[u8], value: &[u8]) {
        if let Err(row) = verify_row(key, value)
            && !self.tolerates(&row)
            && self.first_damage.set(row).is_ok()
        {
            self.damaged.notify_one();
        }
    }

    /// Waits until a reader meets a damaged row.
    pub(crate) async fn damage(&self) -> &DamagedRow {
        loop {
            match self.first_damage.get() {
                Some(row) => return row,
                None => self.damaged.notified().await,
            }
        }
    }

    /// Whether the node runs with damaged secrets of which no intact copy exists.
    pub(crate) fn is_degraded(&self) -> bool {
        self.is_degraded.load(Ordering::Relaxed)
    }

    pub(crate) fn set_degraded(&self, is_degraded: bool) {
        self.is_degraded.store(is_degraded, Ordering::Relaxed);
    }

    pub(crate) fn tolerates(&self, row: &DamagedRow) -> bool {
        self.is_degraded() && row.is_discardable()
    }
}
