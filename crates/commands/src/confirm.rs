//! Confirmation prompts for destructive operations.

use std::io::{self, IsTerminal};

use anyhow::bail;

use crate::prompt;

/// Prints a warning and requires the user to type `word`, unless `--yes` was passed.
pub fn confirm(assume_yes: bool, warning: &str, word: &str) -> anyhow::Result<()> {
    if assume_yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        bail!(
            "confirmation required, but standard input is not a terminal; pass --yes to proceed (nothing was changed)"
        );
    }
    let response = prompt::line(&format!("{warning} Type '{word}' to continue: "))?;
    if response == word { Ok(()) } else { bail!("nothing was changed") }
}
