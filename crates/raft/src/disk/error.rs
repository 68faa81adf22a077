//! Why the files of a node can't be used.

use std::io;
use std::path::PathBuf;

use super::DatabaseFile;
use crate::fault::Fault;

/// The files of a node can't be used as they are found. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The data directory can't be made, read or synced.
    #[error("data directory {}: {source}", path.display())]
    Io {
        /// The directory or the file in it.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// Another process, or another node of this one, has these files open.
    #[error("the data in {} is in use by another process", path.display())]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// A database file can't be opened, or isn't a database.
    #[error("{file} can't be opened: {reason}")]
    Unreadable {
        /// Which of the two.
        file: DatabaseFile,
        /// The storage engine's message.
        reason: String,
    },
    /// The file is a database, but not one of this product.
    #[error("{file} is not a file of this vault")]
    Foreign {
        /// Which of the two.
        file: DatabaseFile,
    },
    /// The file was written by a later version.
    #[error("{file} has format {found}; this version reads up to {supported}")]
    Newer {
        /// Which of the two.
        file: DatabaseFile,
        /// The format number it carries.
        found: u32,
        /// The latest format number that this version reads.
        supported: u32,
    },
    /// A record in the file isn't what was written.
    #[error("{file} is damaged: {reason}")]
    Damaged {
        /// Which of the two.
        file: DatabaseFile,
        /// The record and what is wrong with it.
        reason: String,
    },
    /// Acknowledged data is damaged or missing, and this node has no second copy of it.
    #[error(
        "{damage}. This node can't repair that from its own files. A cluster member rebuilds itself once the other \
         members have a quorum; otherwise move the data directory aside and restore a backup (see docs/recovery.md)"
    )]
    Unrepairable {
        /// The damaged files and records.
        damage: String,
    },
    /// The files belong to another node.
    #[error("the data belongs to node {found}, but this node is configured as {configured}")]
    OtherNode {
        /// The node id in the files.
        found: u64,
        /// The node id in the configuration.
        configured: u64,
    },
    /// The two files were not made together.
    #[error("the Raft log and the state come from different disks")]
    OtherDisk,
    /// The state is there, its log is not. A node that forgot its vote could vote twice, so it must not start.
    #[error("the Raft log is missing beside an existing state; restore it, or start with an empty directory")]
    LogMissing,
    /// Reading or writing the files failed.
    #[error(transparent)]
    Fault(#[from] Fault),
}
