//! A short text that outlasts a crash. It is in the name of an empty file next to the log, which can be renamed even on a
//! full disk.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use hyperion_vault_platform::directory::{parent_directory, sync_parent_directory};

use super::disk::open_lock;
use super::segment::with_suffix;

pub(super) struct FileNote {
    /// The file's path without the text.
    prefix: PathBuf,
    saved: Option<String>,
    is_failing: bool,
}

impl FileNote {
    /// Finds the file whose name is that of the `active` log, followed by `infix` and a text.
    pub(super) fn open(active: &Path, infix: &str) -> io::Result<FileNote> {
        let prefix = with_suffix(active, infix);
        let start = prefix.file_name().ok_or(io::ErrorKind::InvalidInput)?.as_bytes();
        let mut saved = None;
        for entry in fs::read_dir(parent_directory(active))? {
            let name = entry?.file_name();
            saved = saved.or(name
                .as_bytes()
                .strip_prefix(start)
                .map(|text| String::from_utf8_lossy(text).into_owned()));
        }
        Ok(FileNote { prefix, saved, is_failing: false })
    }

    pub(super) fn text(&self) -> Option<&str> {
        self.saved.as_deref()
    }

    /// `None` removes the file. After a failure, the next call tries again.
    pub(super) fn save(&mut self, text: Option<String>) {
        if text == self.saved {
            return;
        }
        let result = self.replace(text.as_deref());
        match &result {
            Ok(()) => self.saved = text,
            Err(_) if self.is_failing => {}
            Err(error) => {
                tracing::warn!(%error, path = %self.prefix.display(), "failed to save a note beside the audit log")
            }
        }
        self.is_failing = result.is_err();
    }

    fn replace(&self, text: Option<&str>) -> io::Result<()> {
        let path = |text: &str| with_suffix(&self.prefix, text);
        match (self.text().map(path).filter(|old| old.exists()), text.map(path)) {
            (Some(old), Some(new)) => fs::rename(old, new)?,
            (Some(old), None) => fs::remove_file(old)?,
            (None, Some(new)) => drop(open_lock(&new)?),
            (None, None) => {}
        }
        sync_parent_directory(&self.prefix)
    }
}
