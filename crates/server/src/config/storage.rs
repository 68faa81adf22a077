//! Locations of the node's files.

use std::path::{Path, PathBuf};

use super::environment::Environment;
use super::settings_table::{DATA_DIR, DB_PATH};

/// Storage paths. They are not checked for existence until they are opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storage {
    /// The Raft log and snapshots are stored next to this file and named after it.
    pub state_file: PathBuf,
}

impl Storage {
    pub(super) fn read(env: &mut Environment) -> Storage {
        let data_dir = env.path(&DATA_DIR).unwrap_or_default();
        let state = env.path(&DB_PATH).unwrap_or_default();
        if state.file_name().is_none() && env.is_set(&DB_PATH) && !state.as_os_str().is_empty() {
            env.reject(&DB_PATH, "must end in a file name");
        }
        Storage { state_file: state_file(&data_dir, Some(&state)) }
    }

    /// The directory that holds the state file; never empty.
    #[must_use]
    pub fn dir(&self) -> &Path {
        match self.state_file.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        }
    }
}

/// Returns the state file path for a data directory.
#[must_use]
pub fn state_file(data_dir: &Path, db_path: Option<&Path>) -> PathBuf {
    let default = DB_PATH.default.value().unwrap_or_default();
    // An absolute `db_path` replaces `data_dir`.
    data_dir.join(db_path.unwrap_or(Path::new(default)))
}
