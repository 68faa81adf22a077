//! The files and directories of a draft.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use hyperion_vault_commands::input::read_text;
use hyperion_vault_commands::remote::PEM_BYTES_MAX;
use hyperion_vault_server::config::settings_table::{AUDIT_PATH, BACKUP_DIR, BACKUP_READ_ONLY};
use zeroize::Zeroizing;

use super::draft::Draft;
use super::layout::Layout;
use super::systemd::Account;

pub(super) fn read_if_present(path: &Path) -> anyhow::Result<Option<Zeroizing<String>>> {
    let exists = path.try_exists().with_context(|| path.display().to_string())?;
    exists.then(|| read_text(path, PEM_BYTES_MAX)).transpose()
}

/// The directories to which the server writes, each before those inside it.
pub(super) fn directories(layout: &Layout, draft: &Draft) -> Vec<PathBuf> {
    let state_file = layout.state_file(&draft.settings);
    let audit = draft.get(AUDIT_PATH.name).and_then(|path| Path::new(path).parent());
    let backups = draft.get(BACKUP_DIR.name).filter(|_| draft.flag(BACKUP_READ_ONLY.name) != Some(true));
    let all = [state_file.parent(), audit, backups.map(Path::new)];
    let mut directories = Vec::from_iter(all.into_iter().flatten().map(Path::to_owned));
    directories.sort();
    directories
}

/// Fails if the draft would replace a line or a file.
pub(super) fn check_untouched(layout: &Layout, draft: &Draft) -> anyhow::Result<()> {
    let present = layout.expand(layout.own_settings()?);
    for (name, value) in &present {
        ensure!(
            draft.get(name) == Some(value.as_str()),
            "{name} in {} conflicts with this setup; remove that line, or choose to match it",
            layout.settings_file().display()
        );
    }
    for (name, content) in &draft.files {
        ensure!(
            read_if_present(&layout.config.join(name))?.is_none_or(|found| *found == content.expose()),
            "{} already exists; move it away, or name it in the settings file to use it",
            layout.file(name)
        );
    }
    Ok(())
}

/// Lets the service read a file or directory, but not change it.
pub(super) fn share(path: &Path, account: Option<Account>) -> anyhow::Result<()> {
    let Some(account) = account else { return Ok(()) };
    chown(path, None, Some(account.group))?;
    Ok(fs::set_permissions(path, Permissions::from_mode(if path.is_dir() { 0o750 } else { 0o640 }))?)
}

/// Unlike `fs::create_dir_all`, this ignores the umask.
pub(super) fn create_public_directory(path: &Path) -> anyhow::Result<()> {
    for missing in Vec::from_iter(path.ancestors().take_while(|path| !path.exists())).into_iter().rev() {
        fs::create_dir(missing)?;
        fs::set_permissions(missing, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

pub(super) fn is_backup(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "jsonl")
}
