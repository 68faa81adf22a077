//! Audit log errors.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// The operation that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Encode,
    Write,
    /// Truncating a partial write.
    Cut,
    Sync,
    /// Creating a new active file or renaming a full one.
    Rotate,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Step::Encode => "encoding a record",
            Step::Write => "writing",
            Step::Cut => "taking back a failed write",
            Step::Sync => "syncing",
            Step::Rotate => "changing files",
        })
    }
}

/// A record could not be confirmed as written. The caller must reject the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum AuditError {
    #[error("audit log: {step} failed: {kind}")]
    Failed { step: Step, kind: io::ErrorKind },
    /// The write timed out. The record may still be written later.
    #[error("audit log: the disk does not answer")]
    Stalled,
    #[error("audit log: closed")]
    Closed,
}

impl AuditError {
    pub(super) fn at(step: Step) -> impl FnOnce(io::Error) -> AuditError {
        move |error| AuditError::Failed { step, kind: error.kind() }
    }
}

/// An error validating a single line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LineError {
    #[error("this is not a record")]
    Malformed,
    #[error("the record has format version {0}, which this program does not know")]
    UnknownFormat(u32),
    #[error("the line was edited: its hash is wrong")]
    WrongHash,
}

/// An error opening the log, which prevents the server from starting.
#[derive(Debug, Error)]
pub enum AuditOpenError {
    #[error("audit log {}: {doing}: {source}", path.display())]
    Io { path: PathBuf, doing: &'static str, source: io::Error },
    #[error("audit log {}: another process is writing it", path.display())]
    Locked { path: PathBuf },
    #[error("audit log {}: not a regular file", path.display())]
    NotAFile { path: PathBuf },
    /// A record was modified or corrupted. Appending would hide the damage behind new records.
    #[error("audit log {}:{line}: {fault}; move the log aside to start a new one", path.display())]
    Damaged { path: PathBuf, line: u64, fault: LineError },
    /// The file has more unterminated trailing data than a crash could leave.
    #[error("audit log {}: the last {bytes} bytes hold no end of a line", path.display())]
    Garbage { path: PathBuf, bytes: u64 },
}

impl AuditOpenError {
    pub(super) fn io(path: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> AuditOpenError {
        move |source| AuditOpenError::Io { path: path.to_owned(), doing, source }
    }
}
