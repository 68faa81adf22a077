//! A temporary directory for a package's contents, removed on drop.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::release::Release;
use super::tool;

pub(super) struct Staging<'a> {
    release: &'a Release<'a>,
    folder: PathBuf,
}

impl<'a> Staging<'a> {
    /// Creates an empty staging directory inside the output directory.
    pub(super) fn new(release: &'a Release<'a>, name: &str) -> anyhow::Result<Staging<'a>> {
        let folder = release.folder.join(format!(".{name}"));
        if folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| folder.display().to_string())?;
        }
        fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
        Ok(Staging { release, folder })
    }

    /// Resolves `path` in the staging directory and creates its parent directories.
    pub(super) fn path(&self, path: &str) -> anyhow::Result<PathBuf> {
        let path = self.folder.join(path);
        let parent = path.parent().unwrap_or(&self.folder);
        fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
        Ok(path)
    }

    pub(super) fn write(&self, path: &str, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
        fs::write(self.path(path)?, content).with_context(|| path.to_owned())
    }

    /// Copies a file, preserving its permissions.
    pub(super) fn copy(&self, from: &Path, path: &str) -> anyhow::Result<()> {
        fs::copy(from, self.path(path)?).with_context(|| from.display().to_string())?;
        Ok(())
    }

    /// Copies a directory recursively.
    pub(super) fn copy_folder(&self, from: &Path, path: &str) -> anyhow::Result<()> {
        for entry in fs::read_dir(from).with_context(|| from.display().to_string())? {
            let entry = entry?;
            let path = format!("{path}/{}", entry.file_name().to_string_lossy());
            if entry.file_type()?.is_dir() {
                self.copy_folder(&entry.path(), &path)?;
            } else {
                self.copy(&entry.path(), &path)?;
            }
        }
        Ok(())
    }

    /// Creates a directory that only its owner can access.
    pub(super) fn private_folder(&self, path: &str) -> anyhow::Result<()> {
        let path = self.path(path)?;
        fs::create_dir_all(&path)?;
        fs::set_permissions(&path, Permissions::from_mode(0o700))?;
        Ok(())
    }

    /// Makes all files world-readable, regardless of the umask.
    pub(super) fn make_world_readable(&self) -> anyhow::Result<()> {
        tool::output(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(&self.folder))?;
        Ok(())
    }

    /// Writes a tar archive in which every entry has `owner` as its user and group ID.
    pub(super) fn archive(&self, file: &Path, owner: u32) -> anyhow::Result<()> {
        let mut names = fs::read_dir(&self.folder)?
            .map(|entry| entry.map(|entry| entry.file_name()))
            .collect::<Result<Vec<_>, _>>()?;
        names.sort();
        let mut tar = Command::new("tar");
        tar.args(["--create", "--format=gnu", "--sort=name", "--numeric-owner"]);
        tar.arg(format!("--owner={owner}")).arg(format!("--group={owner}"));
        tar.arg(format!("--mtime=@{}", self.release.time_secs));
        tar.arg("--file").arg(file).arg("--directory").arg(&self.folder).args(names);
        tool::output(&mut tar)?;
        Ok(())
    }

    /// Writes a gzip-compressed tar archive.
    pub(super) fn compressed_archive(&self, file: &Path, owner: u32) -> anyhow::Result<()> {
        let plain = file.with_extension("");
        self.archive(&plain, owner)?;
        fs::rename(compress(&plain, self.release.is_quick)?, file).with_context(|| file.display().to_string())
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Compresses a file, or every file in a directory, in place, omitting names and timestamps from the gzip headers.
/// Returns `file` with `.gz` appended.
pub(super) fn compress(file: &Path, is_quick: bool) -> anyhow::Result<PathBuf> {
    let effort = if is_quick { "--fast" } else { "--best" };
    tool::output(Command::new("gzip").args(["--force", "--no-name", "--recursive", effort]).arg(file))?;
    let mut name = file.as_os_str().to_owned();
    name.push(".gz");
    Ok(name.into())
}
