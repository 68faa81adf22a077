//! The two files of a node, and how they are told from others.
//!
//! The log is small and synced for each group of entries; the state holds all replicated rows, is a redb database and is
//! synced at checkpoints. Both begin with a [header].

mod backend;
pub(crate) mod data_dir;
mod error;
mod file_system;
pub(crate) mod header;
mod overlay;
mod pace;
mod space;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use data_dir::DataDir;
pub use error::DataDirError;
pub(crate) use file_system::os_file_system;
pub use file_system::{FileSystem, OpenFile};
pub(crate) use overlay::{OverlayBackend, read_padded};
pub(crate) use pace::{Breaks, Pace, PacedFile};
use redb::StorageBackend;

pub(crate) use backend::{CountedBackend, close_database, open_database, open_storage};

/// One of the two files of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseFile {
    /// The Raft log, the vote, the committed index.
    Log,
    /// All replicated rows, and how far the log is applied to them.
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

/// Where a node's files lie. [`DataDir`] in production; tests bring one that records what is written.
pub trait Disk: Send + Sync {
    /// Opens a file's storage: the log may be empty, the state also an initialised redb database.
    ///
    /// # Errors
    /// What the operating system said.
    fn open(&self, file: DatabaseFile) -> io::Result<Box<dyn StorageBackend>>;

    /// Opens the redb database that was the log before format 2, if there is one.
    ///
    /// # Errors
    /// What the operating system said.
    fn open_log_1(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(None)
    }

    /// Removes that database, durably; nothing happens where there is none.
    ///
    /// # Errors
    /// What the operating system said.
    fn remove_log_1(&self) -> io::Result<()> {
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

    /// The directory of the files, for messages.
    fn directory(&self) -> &Path;

    /// The directory for snapshots; made when it isn't there.
    fn snapshots(&self) -> &Path;

    /// The file system that holds [`Disk::snapshots`].
    fn file_system(&self) -> Arc<dyn FileSystem> {
        os_file_system()
    }

    /// Bytes that their file system still takes; `u64::MAX` where there is no bound. Asks the
    /// kernel what it has in memory, and so may be called where nothing may block.
    ///
    /// # Errors
    /// What the operating system said.
    fn free_bytes(&self) -> io::Result<u64>;
}
