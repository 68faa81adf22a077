//! `hyperion-vault cluster salvage`: discards a single node's irreparably damaged secrets.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use hyperion_vault_commands::confirm::confirm;
use hyperion_vault_commands::output::line;
use hyperion_vault_server::recovery::salvage_node;

use super::state_file_in;

const CONFIRMATION_WORD: &str = "salvage";

/// Discard the secrets that a stopped single node cannot repair.
///
/// Applies if secrets are damaged in the state file and the snapshot is damaged too. Permanently deletes those secrets
/// with all their versions, so that lists and backups work again. `cluster check` names them. Needs no key or token.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster salvage --data-dir /var/lib/hyperion-vault")]
pub struct SalvageArgs {
    /// The node's data directory (VAULT_DATA_DIR); VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub fn run(args: &SalvageArgs) -> anyhow::Result<()> {
    let state_file = state_file_in(&args.data_dir);
    let warning = format!(
        "The damaged secrets of the node at {} will be permanently deleted, including their intact versions.\nCopy \
         the data directory first.",
        state_file.display()
    );
    confirm(args.yes, &warning, CONFIRMATION_WORD)?;
    for name in salvage_node(&state_file).context("failed to salvage the node")? {
        let kind = if name.is_hidden() { "a soft-deleted secret named " } else { "" };
        line(&format!("discarded {kind}{name}"))?;
    }
    line("start the node and take a backup")
}
