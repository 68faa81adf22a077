//! Audit log configuration.

use std::path::PathBuf;

/// Default size at which the active file is rotated, in bytes.
pub const SEGMENT_BYTES_MAX_DEFAULT: u64 = 64 << 20;
/// Default number of rotated segments to retain.
pub const SEGMENTS_MAX_DEFAULT: u32 = 64;

/// The durability of a record when [`append`](super::AuditLog::append) returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AuditSync {
    /// Written to the OS, so it survives a process crash. Synced within 50 ms, so a power failure can lose the most
    /// recent records.
    #[default]
    Batch,
    /// Synced to disk, so it survives a power failure.
    Always,
}

/// The configuration of one node's audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditConfig {
    /// Path of the active file. Segments and the lock file are in the same directory.
    pub path: PathBuf,
    pub sync: AuditSync,
    /// Size at which the active file is rotated, in bytes. A single batch of records may exceed it.
    pub segment_bytes_max: u64,
    /// Number of rotated segments to retain, or 0 to retain all of them.
    pub segments_max: u32,
    /// Whether the log is anchored. If so, deleting a segment waits until the new retention boundary has been anchored.
    pub is_anchored: bool,
    /// Whether records are also written to stdout.
    pub is_forwarded: bool,
    /// Whether closed segments are archived. If so, deleting a segment also waits until every archive has it.
    pub is_archived: bool,
    /// Whether a node that is short of disk space deletes the segments that wait for an archive.
    pub discards_unarchived: bool,
    /// How long records must be kept, on the disk or in an archive. It does not lift `segments_max`.
    pub retention_days: Option<u64>,
    /// Whether the operator has not chosen a retention time, not even 0. The node then reports when it deletes recent
    /// records that have no copy.
    pub is_retention_unset: bool,
    /// Whether this process writes to audit devices.
    pub runs_devices: bool,
    /// The only directory in which devices may have files.
    pub device_directory: Option<PathBuf>,
    /// The server's own directories, which must not contain `device_directory`.
    pub private_directories: Vec<PathBuf>,
}

impl AuditConfig {
    /// Returns the default configuration for a log at `path`.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> AuditConfig {
        AuditConfig {
            path: path.into(),
            sync: AuditSync::default(),
            segment_bytes_max: SEGMENT_BYTES_MAX_DEFAULT,
            segments_max: SEGMENTS_MAX_DEFAULT,
            is_anchored: false,
            is_forwarded: false,
            is_archived: false,
            discards_unarchived: false,
            retention_days: None,
            is_retention_unset: false,
            runs_devices: true,
            device_directory: None,
            private_directories: Vec::new(),
        }
    }
}
