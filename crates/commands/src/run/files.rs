//! Passes values in private files, which are replaced atomically and removed on drop.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use hyperion_vault_platform::{WipedFolder, dirs, private};

use crate::sources::Value;

/// Locked while a directory is in use. It lists the files, so that the next `run` can clean up after a crash.
const LOCK_FILE: &str = ".hyperion-vault.lock";
const LOCK_FILE_BYTES_MAX: u64 = 1 << 20;

/// The default has no files.
#[derive(Default)]
pub(super) struct Files {
    directory: PathBuf,
    /// Each file is named after its variable.
    names: BTreeSet<String>,
    /// Held for a directory that the user named.
    lock: Option<File>,
    _temporary: Option<WipedFolder>,
}

impl Files {
    /// Uses a new directory in memory, unless the user has `chosen` one.
    pub(super) fn create(names: &BTreeSet<String>, chosen: Option<&Path>) -> anyhow::Result<Files> {
        if names.is_empty() {
            return Ok(Files::default());
        }
        let folded: BTreeSet<_> = names.iter().map(|name| name.to_ascii_uppercase()).collect();
        ensure!(folded.len() == names.len(), "the names of files must differ in more than case");
        let names = names.clone();
        let Some(chosen) = chosen else {
            let folder = dirs::memory().and_then(|memory| WipedFolder::create_in(&memory));
            let folder =
                folder.context("cannot keep files in memory; choose a directory with --files-dir")?;
            return Ok(Files {
                directory: folder.path().to_owned(),
                names,
                lock: None,
                _temporary: Some(folder),
            });
        };
        let context = || chosen.display().to_string();
        let directory = std::path::absolute(chosen).with_context(context)?;
        let lock = claim(&directory, &names).with_context(context)?;
        Ok(Files { directory, names, lock: Some(lock), _temporary: None })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Writes all new contents before it replaces any file, so that a full disk cannot separate a key from its certificate.
    pub(super) fn write<'a>(&self, values: impl Iterator<Item = &'a Value>) -> anyhow::Result<()> {
        let values: Vec<_> = values.filter(|value| self.names.contains(&value.name)).collect();
        let failed = |name: &str| format!("failed to write {}", self.directory.join(name).display());
        for Value { name, bytes, .. } in &values {
            let path = staged(&self.directory, name);
            let file = remove(&path).and_then(|()| private::create_new(&path));
            file.and_then(|mut file| file.write_all(bytes)).with_context(|| failed(name))?;
        }
        values.iter().try_for_each(|Value { name, .. }| {
            fs::rename(staged(&self.directory, name), self.directory.join(name)).with_context(|| failed(name))
        })
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        if self.lock.is_some() {
            let removed = remove_all(&self.directory, self.names.iter().map(String::as_str));
            if let Err(error) = removed.and_then(|()| remove(&self.directory.join(LOCK_FILE))) {
                let directory = self.directory.display();
                super::report_from_background(&format!(
                    "warning: failed to remove the files in {directory}: {error}"
                ));
            }
        }
    }
}

/// Locks the directory, removes what an earlier `run` left there, and checks that no other file would be replaced.
fn claim(directory: &Path, names: &BTreeSet<String>) -> anyhow::Result<File> {
    private::create_dir_all(directory)?;
    let path = directory.join(LOCK_FILE);
    match private::create_new(&path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => ensure!(
            fs::symlink_metadata(&path)?.is_file() && private::has_trusted_owner(&path, directory)?,
            "{LOCK_FILE} is not a file of this user; choose another directory"
        ),
        created => drop(created?),
    }
    let mut lock = File::options().read(true).write(true).open(&path)?;
    match lock.try_lock() {
        Err(TryLockError::WouldBlock) => {
            bail!("another `run` keeps its files there; choose another directory")
        }
        locked => locked?,
    }
    let mut listed = String::new();
    (&lock).take(LOCK_FILE_BYTES_MAX).read_to_string(&mut listed)?;
    let is_name = |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    remove_all(directory, listed.split_whitespace().filter(is_name))?;
    if let Some(name) = names.iter().find(|name| fs::symlink_metadata(directory.join(name)).is_ok()) {
        remove(&path)?;
        bail!("{name} already exists and was not written by `run`; remove it or choose another directory");
    }
    lock.set_len(0)?;
    lock.rewind()?;
    names.iter().try_for_each(|name| writeln!(lock, "{name}"))?;
    lock.sync_all()?;
    Ok(lock)
}

fn staged(directory: &Path, name: &str) -> PathBuf {
    directory.join(format!(".hyperion-vault.{name}.new"))
}

/// Continues after a failure.
fn remove_all<'a>(directory: &Path, names: impl Iterator<Item = &'a str>) -> io::Result<()> {
    let paths = names.flat_map(|name| [directory.join(name), staged(directory, name)]);
    let results: Vec<_> = paths.map(|path| remove(&path)).collect();
    results.into_iter().collect()
}

/// A missing file is no error.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
