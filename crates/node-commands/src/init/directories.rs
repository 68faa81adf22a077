//! Checks and prepares the directories to which the server writes.
//!
//! On a network volume, root may have fewer rights than the service, so both are found out by trying.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown, fchown, lchown};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use hyperion_vault_platform::private;
use rustix::fs::{Access, access};

use super::files;
use super::layout::Layout;
use super::record::Record;
use super::systemd::{Account, run};

/// Creates and removes a file in the directory, or in the nearest one that exists.
const TRY_WRITING: &str = r#"d=$1; until [ -e "$d" ]; do d=$(dirname "$d"); done; f=$(mktemp "$d/.hyperion-vault-XXXXXX") && rm "$f""#;
/// systemd must be able to pass through the parents.
const CREATE: &str = r#"umask 022; mkdir -p -m 700 "$1""#;
/// The folder beside the backups in which the nodes archive their audit logs.
const AUDIT_ARCHIVE: &str = "audit";

pub(super) fn check(layout: &Layout, record: &Record, paths: &[PathBuf]) -> anyhow::Result<()> {
    for path in paths {
        if !layout.is_systemd || path.starts_with(&layout.data) {
            writable(path)?;
            continue;
        }
        let account = Account::planned(layout, record)?;
        if account.run_script(TRY_WRITING, path).is_err() {
            assignable(path, account)?;
        }
    }
    Ok(())
}

pub(super) fn create(layout: &Layout, paths: &[PathBuf]) -> anyhow::Result<()> {
    let account = Account::of_service(layout)?;
    let create = |path: &Path| -> anyhow::Result<()> {
        let Some(account) = account else { return Ok(private::create_dir_all(path)?) };
        if path.starts_with(&layout.data) || assignable(path, account).is_ok() {
            give(path, account)?;
        } else {
            account.run_script(CREATE, path)?;
        }
        account.run_script(TRY_WRITING, path).context("the service cannot write there")
    };
    paths.iter().try_for_each(|path| create(path).with_context(|| path.display().to_string()))
}

fn nearest(path: &Path) -> &Path {
    path.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(path)
}

/// Whether this process can create the directory, or files in it.
pub(super) fn writable(directory: &Path) -> anyhow::Result<()> {
    let existing = nearest(directory);
    ensure!(existing.is_dir(), "{} is not a directory", existing.display());
    access(existing, Access::WRITE_OK | Access::EXEC_OK)
        .with_context(|| format!("cannot write to {}", existing.display()))
}

/// Whether the service can reach the directory, and own it without taking it from someone else.
fn assignable(directory: &Path, account: Account) -> anyhow::Result<()> {
    for parent in directory.ancestors().skip(1) {
        let is_closed = parent.metadata().is_ok_and(|found| {
            found.mode() & 0o001 == 0 && found.uid() != account.user && found.gid() != account.group
        });
        ensure!(
            !is_closed,
            "the service cannot enter {}; change its mode, or choose another place",
            parent.display()
        );
    }
    try_giving(directory, account).with_context(|| {
        format!(
            "the service cannot write to {}, and root cannot give it that directory. On a network volume that squashes \
             root, create it on the file server for the user ID {}; or choose another place",
            directory.display(),
            account.user
        )
    })?;
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    ensure!(
        entries
            .all(|path| files::is_backup(&path) || is_audit_archive(&path) || path.ends_with("lost+found")),
        "{} holds other files; choose a new directory inside it, or give it to the user hyperion-vault",
        directory.display()
    );
    Ok(())
}

fn is_audit_archive(path: &Path) -> bool {
    let is_of_node = |entry: fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(b"node-");
    path.ends_with(AUDIT_ARCHIVE)
        && !path.is_symlink()
        && fs::read_dir(path).is_ok_and(|entries| entries.flatten().all(is_of_node))
}

fn try_giving(directory: &Path, account: Account) -> anyhow::Result<()> {
    writable(directory)?;
    Ok(fchown(tempfile::tempfile_in(nearest(directory))?, Some(account.user), Some(account.group))?)
}

/// Gives the directory, and any backups and audit archive of a lost vault in it, to the service.
fn give(path: &Path, Account { user, group }: Account) -> anyhow::Result<()> {
    // Root must not follow a link that the service could have made.
    let is_planted =
        |path: &Path| path.symlink_metadata().is_ok_and(|found| found.is_symlink() && found.uid() != 0);
    ensure!(!path.ancestors().any(is_planted), "the path contains a link that does not belong to root");
    path.parent().map(files::create_public_directory).transpose()?;
    private::create_dir_all(path)?;
    if fs::metadata(path)?.uid() != user {
        for entry in fs::read_dir(path)?.flatten().filter(|entry| files::is_backup(&entry.path())) {
            lchown(entry.path(), Some(user), Some(group))?;
        }
        let archive = path.join(AUDIT_ARCHIVE);
        if is_audit_archive(&archive) {
            // Unlike a walk by path, this follows no link that the former owner creates meanwhile.
            run("chown", &["-R", "-P", &format!("{user}:{group}"), "--", &archive.to_string_lossy()])?;
        }
        chown(path, Some(user), Some(group))?;
    }
    Ok(())
}
