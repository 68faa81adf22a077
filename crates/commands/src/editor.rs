//! Runs an editor on a tmpfs file that is wiped afterwards.

mod command;

use std::fs;
use std::io::Write;

use anyhow::{Context, bail};
use hyperion_vault_core::text_file;
use hyperion_vault_platform::hardening::hide_process;
use hyperion_vault_platform::terminal::Interruptions;
use hyperion_vault_platform::{WipedFolder, dirs, private};
use zeroize::Zeroizing;

/// Ignores termination signals while the temporary file exists, so that it is always wiped.
pub(crate) struct Editor {
    interruptions: Interruptions,
}

impl Editor {
    /// # Errors
    /// Fails if the process cannot be hardened or the signal handlers cannot be installed.
    pub(crate) fn prepare() -> anyhow::Result<Editor> {
        // The editor runs as the same user and could otherwise read the token from /proc.
        hide_process()?;
        Ok(Editor { interruptions: Interruptions::handle().context("failed to install signal handlers")? })
    }

    /// Returns the edited text.
    ///
    /// # Errors
    /// Fails if no tmpfs is available, or the editor cannot start or exits with an error.
    pub(crate) fn edit(&self, text: &str, file_name: &str) -> anyhow::Result<Zeroizing<String>> {
        self.interruptions.ignore_during(|| edit_in_memory(text, file_name))
    }
}

/// Lets the user read an error before the editor reopens.
pub(crate) fn wait_for_enter() -> anyhow::Result<()> {
    crate::prompt::line("Press Enter to reopen the editor, or Ctrl-C to cancel: ").map(drop)
}

fn edit_in_memory(text: &str, file_name: &str) -> anyhow::Result<Zeroizing<String>> {
    let memory = dirs::memory().context("cannot create an in-memory file")?;
    let folder = WipedFolder::create_in(&memory).with_context(|| memory.display().to_string())?;
    let path = folder.path().join(file_name);
    let file = private::create_new(&path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).with_context(|| path.display().to_string())?;
    let status = command::command(&path).status().context("failed to start the editor")?;
    if !status.success() {
        bail!("the editor failed ({status}); nothing was changed");
    }
    let bytes = Zeroizing::new(fs::read(&path).with_context(|| path.display().to_string())?);
    // A byte-order mark or NUL that the value was stored with is part of it.
    if text.starts_with(text_file::MARK) || text.contains('\0') {
        let edited = std::str::from_utf8(&bytes).context("the edited file is not UTF-8")?;
        return Ok(Zeroizing::new(edited.to_owned()));
    }
    text_file::decode(&bytes).context("the edited file")
}
