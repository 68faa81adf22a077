//! Runs an editor on a tmpfs file that is wiped afterwards.

mod command;

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, BufRead, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, bail};
use hyperion_vault_server::hardening::hide_process;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::flag::register_conditional_default;
use tempfile::TempDir;
use zeroize::Zeroizing;

use crate::input::variable;

const SHM_DIR: &str = "/dev/shm";
/// `TMPFS_MAGIC` of statfs(2).
const TMPFS: u32 = 0x0102_1994;
const ZEROS: [u8; 4_096] = [0; 4_096];

/// Ignores termination signals while the temporary file exists, so that it is always wiped.
pub(crate) struct Editor {
    may_terminate: Arc<AtomicBool>,
}

impl Editor {
    /// # Errors
    /// Fails if the process cannot be hardened or the signal handlers cannot be installed.
    pub(crate) fn prepare() -> anyhow::Result<Editor> {
        // The editor runs as the same user and could otherwise read the token from /proc.
        hide_process()?;
        let may_terminate = Arc::new(AtomicBool::new(true));
        for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM] {
            register_conditional_default(signal, Arc::clone(&may_terminate))
                .context("failed to install signal handlers")?;
        }
        Ok(Editor { may_terminate })
    }

    /// Returns the edited text.
    ///
    /// # Errors
    /// Fails if no tmpfs is available, or the editor cannot start or exits with an error.
    pub(crate) fn edit(&self, text: &str, file_name: &str) -> anyhow::Result<Zeroizing<String>> {
        self.may_terminate.store(false, Ordering::SeqCst);
        let edited = edit_in_memory(text, file_name);
        self.may_terminate.store(true, Ordering::SeqCst);
        edited
    }
}

/// Lets the user read an error before the editor reopens.
pub(crate) fn wait_for_enter() -> anyhow::Result<()> {
    let (mut out, mut response) = (io::stderr().lock(), String::new());
    let prompted =
        write!(out, "Press Enter to reopen the editor, or Ctrl-C to cancel: ").and_then(|()| out.flush());
    prompted.context("standard error")?;
    match io::stdin().lock().read_line(&mut response).context("standard input")? {
        0 => bail!("nothing was changed"),
        _ => Ok(()),
    }
}

fn edit_in_memory(text: &str, file_name: &str) -> anyhow::Result<Zeroizing<String>> {
    let folder = WipedFolder::create()?;
    let path = folder.0.path().join(file_name);
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).with_context(|| path.display().to_string())?;
    let status = command::command(&path).status().context("failed to start the editor")?;
    if !status.success() {
        bail!("the editor failed ({status}); nothing was changed");
    }
    let bytes = Zeroizing::new(fs::read(&path).with_context(|| path.display().to_string())?);
    let text = std::str::from_utf8(&bytes).context("the edited file is not valid UTF-8")?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// A private tmpfs directory. Its files, including any that the editor creates, are wiped on drop.
struct WipedFolder(TempDir);

impl WipedFolder {
    fn create() -> anyhow::Result<WipedFolder> {
        let candidates = variable("XDG_RUNTIME_DIR").map(PathBuf::from).into_iter().chain([SHM_DIR.into()]);
        let Some(memory) = candidates.into_iter().find(|folder| is_in_memory(folder)) else {
            bail!("cannot create an in-memory file: neither XDG_RUNTIME_DIR nor {SHM_DIR} is a tmpfs");
        };
        let mut folder = tempfile::Builder::new();
        folder.prefix("hyperion-vault-").permissions(Permissions::from_mode(0o700));
        folder.tempdir_in(&memory).map(WipedFolder).with_context(|| memory.display().to_string())
    }
}

fn is_in_memory(folder: &Path) -> bool {
    rustix::fs::statfs(folder).is_ok_and(|system| u32::try_from(system.f_type) == Ok(TMPFS))
}

impl Drop for WipedFolder {
    fn drop(&mut self) {
        wipe_folder(self.0.path());
    }
}

fn wipe_folder(folder: &Path) {
    for file in fs::read_dir(folder).into_iter().flatten().flatten() {
        // The file is removed even if wiping fails.
        let _ = wipe(&file.path());
    }
}

fn wipe(path: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    if metadata.is_dir() {
        wipe_folder(path);
    }
    if !metadata.is_file() {
        return Ok(());
    }
    let (mut file, mut remaining) = (OpenOptions::new().write(true).open(path)?, metadata.len());
    while remaining > 0 {
        let chunk =
            ZEROS.get(..usize::try_from(remaining).unwrap_or(usize::MAX).min(ZEROS.len())).unwrap_or(&ZEROS);
        file.write_all(chunk)?;
        remaining -= chunk.len() as u64;
    }
    file.sync_all()
}
