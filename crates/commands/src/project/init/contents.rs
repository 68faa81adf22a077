//! Reads the files of `init`.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use hyperion_vault_formats::limits::FILE_BYTES_MAX;
use hyperion_vault_formats::{Dialect, File, InputFormat, ReadOptions, read_file};

use super::files::Files;
use super::framework::Framework;
use super::placement::Contents;
use crate::input::read_bytes;
use crate::output::printable;

/// Adds the parser's notes to the remarks of `files`.
pub(super) fn load(files: &mut Files, dialect: Option<Dialect>) -> anyhow::Result<Contents> {
    let dialect = dialect.or(files.framework.and_then(Framework::dialect));
    let layers = files.environments.values().flatten().chain(&files.test_mode);
    let mut contents = Contents::new();
    for path in BTreeSet::from_iter(layers.map(|layer| layer.path.clone())) {
        let bytes = read_bytes(&path, FILE_BYTES_MAX as u64)?;
        let file = parse(&path, &bytes, dialect).with_context(|| printable(&path.display().to_string()))?;
        files.remarks.extend(file.notes.iter().map(|note| format!("note: {}: {note}", path.display())));
        contents.insert(path, file.entries);
    }
    Ok(contents)
}

fn parse(path: &Path, bytes: &[u8], dialect: Option<Dialect>) -> anyhow::Result<File> {
    let format = InputFormat::from_file_name(&path.to_string_lossy()).or(Some(InputFormat::Env));
    let file = read_file(bytes, &ReadOptions { format, dialect, ..ReadOptions::default() })?;
    file.entries.check_decrypted()?;
    Ok(file)
}
