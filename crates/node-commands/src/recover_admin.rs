//! `hyperion-vault cluster recover-admin`: regains access after all admin tokens are lost.

use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use hyperion_vault_commands::confirm::confirm;
use hyperion_vault_commands::remote::block_on;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::command::RECOVERED_TOKEN_NAME;
use hyperion_vault_platform::environment::environment;
use hyperion_vault_platform::hardening::harden_process;
use hyperion_vault_server::config::{Settings, read_secret_file, settings_table};
use hyperion_vault_server::server::recover_admin;

use super::invalid_settings;

const CONFIRMATION_WORD: &str = "recover";

/// Create an admin token after the last one was lost.
///
/// Stop one node, leave the others running, and run this command on it as the server's user with the server's settings.
/// It needs the node's files and access to the KMS. The token is shown once and becomes valid when the node restarts
/// and the cluster has a quorum. The recovery is audited. The lost token remains valid until you revoke it.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster recover-admin --data-dir /var/lib/hyperion-vault")]
pub struct RecoverAdminArgs {
    /// The node's data directory (VAULT_DATA_DIR); VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub fn run(args: &RecoverAdminArgs) -> anyhow::Result<()> {
    // Harden the process before loading any secret.
    harden_process()?;
    // The first occurrence of a variable wins.
    let data_dir = (settings_table::DATA_DIR.name.into(), args.data_dir.clone().into_os_string());
    let vars = std::iter::once(data_dir).chain(environment());
    let (settings, _) =
        Settings::from_env(vars, read_secret_file).map_err(|errors| invalid_settings(&errors))?;
    let warning = format!("This will print a new admin token for the vault at {}.", args.data_dir.display());
    confirm(args.yes, &warning, CONFIRMATION_WORD)?;
    let token = block_on(async { recover_admin(settings).await.context("nothing was changed") })?;
    let mut out = std::io::stdout().lock();
    writeln!(out, "{}", token.as_str())?;
    out.flush()?;
    let mut stderr = std::io::stderr().lock();
    writeln!(
        stderr,
        "restart this node to activate the token, then revoke the lost one: hyperion-vault token revoke NAME"
    )?;
    writeln!(
        stderr,
        "for a forgotten password, use it for `user reset-password` and `mfa reset`, and then revoke it: {}",
        ShellCommand::new("token revoke").arg(RECOVERED_TOKEN_NAME)
    )?;
    Ok(())
}
