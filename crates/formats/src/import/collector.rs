//! Accumulates imported secrets and skipped items.

use hyperion_vault_core::limits::SECRET_NAME_BYTES_MAX;

use super::unique::UniqueNames;
use super::{Import, ImportedSecret, Reason, SkippedItem};
use crate::entries::Entries;
use crate::limits::EXPORT_FIELDS_MAX;
use crate::read_error::{ReadError, ReadErrorCause};

#[derive(Default)]
pub(super) struct Collector {
    import: Import,
    paths: UniqueNames,
    /// The number of added and skipped fields.
    fields: usize,
}

impl Collector {
    /// Reserves a unique path, adding a numeric suffix if needed.
    pub(super) fn claim(&mut self, path: String) -> String {
        self.paths.claim(path)
    }

    /// Adds a secret, or skips it if it has no fields. `path` must be unique.
    pub(super) fn add(&mut self, path: String, fields: Entries) -> Result<(), ReadError> {
        if fields.is_empty() {
            return self.skip(&path, None, Reason::Empty);
        }
        self.check_limits(&path, fields.iter().len())?;
        self.import.secrets.push(ImportedSecret { path, fields });
        Ok(())
    }

    /// Records a skipped field, or a skipped item if `field` is `None`.
    pub(super) fn skip(&mut self, path: &str, field: Option<&str>, reason: Reason) -> Result<(), ReadError> {
        self.check_limits(path, 1)?;
        let field = field.map(str::to_owned);
        self.import.skipped.push(SkippedItem { path: path.to_owned(), field, reason });
        Ok(())
    }

    fn check_limits(&mut self, path: &str, fields: usize) -> Result<(), ReadErrorCause> {
        self.fields += fields;
        if self.fields > EXPORT_FIELDS_MAX {
            return Err(ReadErrorCause::TooManyFields);
        }
        if path.len() > SECRET_NAME_BYTES_MAX { Err(ReadErrorCause::PathTooLong) } else { Ok(()) }
    }

    pub(super) fn finish(self) -> Import {
        self.import
    }
}

/// Builds a secret name from a `/`-separated folder path and a title. Slashes in the title become hyphens.
pub(super) fn path(folders: &str, title: &str) -> String {
    let title = segment(&title.replace('/', "-"));
    let title = if title.is_empty() { "unnamed".to_owned() } else { title };
    let folders = folders.split('/').map(segment).filter(|folder| !folder.is_empty());
    folders.chain([title]).collect::<Vec<_>>().join("/")
}

fn segment(name: &str) -> String {
    let is_forbidden = |ch: char| ch.is_control() || ch == '*';
    let name = name.trim().replace(is_forbidden, "-");
    if matches!(name.as_str(), "." | "..") { name.replace('.', "-") } else { name }
}
