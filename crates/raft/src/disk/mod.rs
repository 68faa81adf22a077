//! Access to a node's log and state files.
//!
//! The log is small and synced for each group of entries; the state holds all replicated rows, is a redb database and is
//! synced at checkpoints. Both begin with a [header].

mod backend;
pub(crate) mod data_dir;
mod error;
mod file_system;
pub(crate) mod header;
mod overlay;
mod replacement;
mod space;
mod throttle;
mod write_gate;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use data_dir::DataDir;
pub use error::DataDirError;
pub(crate) use file_system::os_file_system;
pub use file_system::{FileSystem, OpenFile};
pub(crate) use overlay::{OverlayBackend, read_padded};
use redb::StorageBackend;
pub use replacement::StateReplacement;
pub(crate) use throttle::{CpuThrottle, ThrottledFile, WriteThrottle};
pub(crate) use write_gate::WriteGate;

pub(crate) use backend::{CountedBackend, close_database, open_database, open_storage};

use crate::identity::LineageId;

/// One of the two files of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseFile {
    /// The Raft log, the vote, the committed index.
    Log,
    /// All replicated rows and the applied index.
    State,
}

impl fmt::Display for DatabaseFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DatabaseFile::Log => "the Raft log",
            DatabaseFile::State => "the state file",
        })
    }
}

/// The files that [`Disk::quarantine`] moves aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quarantine {
    /// Only the state file.
    State,
    /// The state file, the log and the snapshots.
    All,
}

/// Fails once a data file has been deleted or replaced, or the log file is shorter than the given length.
pub type PresenceCheck = Box<dyn Fn(u64) -> io::Result<()> + Send + Sync>;

/// Storage for a node's files. Production uses [`DataDir`]; tests substitute in-memory implementations.
pub trait Disk: Send + Sync {
    /// Opens a file. A new log is empty; a new state file is empty or an initialised redb database.
    ///
    /// # Errors
    /// The underlying I/O error.
    fn open(&self, file: DatabaseFile) -> io::Result<Box<dyn StorageBackend>>;

    /// Opens the redb database that was the log before format 2, if there is one.
    ///
    /// # Errors
    /// The underlying I/O error.
    fn open_legacy_log(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(None)
    }

    /// Durably removes the format 1 log, if it exists.
    ///
    /// # Errors
    /// The underlying I/O error.
    fn remove_legacy_log(&self) -> io::Result<()> {
        Ok(())
    }

    /// Opens the file that records how far the log has been synced. Without one, damage to the end of the log looks
    /// like a torn write.
    ///
    /// # Errors
    /// The operating system's error.
    fn open_log_mark(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(None)
    }

    /// Returns a check that the current log and state files are still in place. It runs after every log sync.
    ///
    /// # Errors
    /// The operating system's error.
    fn presence_check(&self) -> io::Result<Option<PresenceCheck>> {
        Ok(None)
    }

    /// Creates an empty file that can take the place of the state file.
    ///
    /// # Errors
    /// The operating system's error.
    fn state_replacement(&self) -> io::Result<Box<dyn StateReplacement>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Moves closed, damaged files to a new directory and returns its path.
    ///
    /// # Errors
    /// The operating system's error.
    fn quarantine(&self, _files: Quarantine) -> io::Result<PathBuf> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Records whether the next start must verify the whole state file, however large it is.
    ///
    /// # Errors
    /// The operating system's error.
    fn set_suspect(&self, _is_suspect: bool) -> io::Result<()> {
        Ok(())
    }

    /// Returns the value last recorded by [`Disk::set_suspect`]; `true` if it is unknown.
    fn is_suspect(&self) -> bool {
        true
    }

    /// Durably records that the cluster `lineage_id` was recovered without this node.
    ///
    /// # Errors
    /// The operating system's error.
    fn set_replaced(&self, _lineage_id: LineageId) -> io::Result<()> {
        Ok(())
    }

    /// Whether [`Disk::set_replaced`] has recorded this lineage.
    ///
    /// # Errors
    /// The operating system's error.
    fn is_replaced(&self, _lineage_id: LineageId) -> io::Result<bool> {
        Ok(false)
    }

    /// The data directory, for use in error messages.
    fn directory(&self) -> &Path;

    /// The snapshot directory, which is created on demand.
    fn snapshots(&self) -> &Path;

    /// The file system that holds [`Disk::snapshots`].
    fn file_system(&self) -> Arc<dyn FileSystem> {
        os_file_system()
    }

    /// Returns the free space, or `u64::MAX` if it is unlimited. Must not block, because async tasks call it.
    ///
    /// # Errors
    /// The underlying I/O error.
    fn free_bytes(&self) -> io::Result<u64>;
}
