//! The backup format: JSON Lines, so that tools such as `jq` can inspect it.
//!
//! ```text
//! header   {"hyperion_vault_backup":1, "cluster_id", "log_index", "time", "feature_level", "counts", "integrity_key"}
//! record   {"type", "name"?, "version"?, "record"}          type: role, token, bootstrap, secret, version
//! trailer  {"type":"end", "records", "kms_keys", "mac", "sha256"}
//! ```
//!
//! Records are sorted: roles, tokens, used bootstrap tokens, access records, then each secret followed by its history
//! and versions, then engine rows. `record` is the stored record in base64. The other fields describe it and must match
//! it.
//!
//! `sha256` covers all bytes before `,"sha256"` and detects corruption. `mac` authenticates the SHA-256 of all bytes
//! before `,"mac"` with the cluster's integrity key, so forging it requires KMS access.
//!
//! Format 2 adds `recovery` to the header's `integrity_key`. Format 3 adds `ring`, and has sealed records. Format 4
//! adds `branch_keys` to the header. A backup is written in the oldest format that can hold it. Every future format
//! must end with the same `sha256` field, by which earlier CLIs check a download.
//!
//! The reader also accepts a backup that [`ArchiveWriter`] has packed.

mod archive;
pub mod bundle;
mod lines;
mod name;
mod order;
mod reader;
mod writer;

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::limits::COMMAND_BYTES_MAX;
use hyperion_vault_core::state::table::branch_keys::BranchKey;
use hyperion_vault_core::state::table::meta::WrappedIntegrityKey;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::wrap::BranchKeyId;

pub use archive::{ArchiveError, ArchiveReader, ArchiveWriter};
pub use name::{BackupName, Reason};
pub use reader::{BackupReader, LineLimit, Verified, has_valid_checksum, read_all};
pub use writer::BackupWriter;

/// The newest format that this version reads and writes.
pub const BACKUP_FORMAT: u32 = 4;
/// Maximum line length: the largest record that can be staged, in base64, plus its JSON wrapper.
pub const LINE_BYTES_MAX: usize = COMMAND_BYTES_MAX.div_ceil(3) * 4 + 16 * 1024;
/// Maximum master keys listed in the trailer. Further keys are counted together under an empty ID.
pub const KMS_KEYS_MAX: usize = 1_024;

/// The first line of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// ID of the source cluster.
    pub cluster_id: [u8; 16],
    /// Index of the last log entry included in the backup.
    pub log_index: u64,
    /// The replicated clock at `log_index`.
    pub time: Timestamp,
    /// The feature level that a reader must support.
    pub feature_level: u32,
    pub counts: Counts,
    /// The key for the trailer's MAC and the MACs of roles and tokens.
    pub integrity_key: WrappedIntegrityKey,
    /// The branch keys that wrap the versions' data keys.
    pub branch_keys: Vec<BranchKey>,
}

impl Header {
    /// Returns the branch key that a version's stored key ID names, if any.
    #[must_use]
    pub fn branch_key(&self, key_id: &str) -> Option<&BranchKey> {
        let id = BranchKeyId::parse(key_id)?;
        self.branch_keys.iter().find(|key| key.id == id)
    }

    /// Returns the ID of the master key that a version with this stored key ID depends on.
    #[must_use]
    pub fn master_key_id<'a>(&'a self, key_id: &'a str) -> &'a str {
        self.branch_key(key_id).map_or(key_id, |key| &key.kms_key_id)
    }
}

/// Record counts by type, excluding bootstrap tokens.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counts {
    pub secrets: u64,
    pub versions: u64,
    pub roles: u64,
    pub tokens: u64,
}

/// The last line of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trailer {
    pub records: u64,
    /// The master keys that wrap the versions' data keys or their branch keys, sorted by ID.
    pub kms_keys: Vec<KmsKeyUse>,
    pub mac: GrantMac,
    /// SHA-256 of all bytes before the MAC. The MAC authenticates this digest.
    pub digest: [u8; 32],
}

/// A master key and the number of versions that depend on it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KmsKeyUse {
    pub key_id: String,
    pub versions: u64,
}

/// Returns the MAC input for a backup. The label separates it from grants, which use the same key.
#[must_use]
pub fn authenticated(digest: &[u8; 32]) -> Vec<u8> {
    [b"hyperion-vault backup\0".as_slice(), digest].concat()
}

/// An error reading or validating a backup file.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("failed to read the backup: {0}")]
    Io(#[source] std::io::Error),
    #[error(transparent)]
    Archive(ArchiveError),
    #[error("not a backup file in hyperion-vault format")]
    Foreign,
    #[error(
        "the backup is encoded as UTF-16, possibly by `>` in Windows PowerShell; convert it to UTF-8, or let the \
         backup command write the file"
    )]
    Utf16,
    #[error(
        "the backup has format {found}, but this version supports up to {BACKUP_FORMAT}; use a newer version"
    )]
    Newer { found: u32 },
    #[error(
        "the backup requires feature level {found}, but this version supports up to {known}; use a newer version"
    )]
    NewerLevel { found: u32, known: u32 },
    #[error("damaged backup, line {line}: the line is longer than {LINE_BYTES_MAX} bytes")]
    LineTooLong { line: u64 },
    #[error("damaged backup, line {line}: {reason}")]
    Damaged {
        /// One-based line number.
        line: u64,
        reason: &'static str,
    },
}

impl From<std::io::Error> for FormatError {
    fn from(error: std::io::Error) -> FormatError {
        error.downcast::<ArchiveError>().map_or_else(FormatError::Io, FormatError::Archive)
    }
}
