//! The commands that need the server's code: they run a node, or use its files or its KMS. The client-only build leaves
//! this crate out.

pub mod audit_verify;
pub mod backup_recover;
pub mod check;
mod init;
pub mod kms_check;
pub mod recover;
pub mod recover_admin;
pub mod salvage;
pub mod server;

use std::path::{Path, PathBuf};

pub use backup_recover::verify as verify_with_identity;
use hyperion_vault_platform::environment::environment;
use hyperion_vault_server::config::{
    SettingError, Settings, Warning, read_secret_file, settings_table, state_file,
};
use hyperion_vault_server::dev::DevVault;
use hyperion_vault_telemetry::output::{flush_log, write_stderr};
pub use init::join::write as write_join_file;

/// Prints an error after the server's queued log lines. If nobody reads those, it gives up instead of blocking.
pub fn report_error(message: &str) {
    write_stderr(&format!("hyperion-vault: {message}"));
    flush_log();
}

fn read_settings(dev: Option<&DevVault>) -> anyhow::Result<(Settings, Vec<Warning>)> {
    let read = match dev {
        Some(dev) => Settings::from_env(dev.vars.iter().cloned(), read_secret_file),
        None => Settings::from_env(environment(), read_secret_file),
    };
    read.map_err(|errors| invalid_settings(&errors))
}

fn invalid_settings(errors: &[SettingError]) -> anyhow::Error {
    let mut lines: Vec<_> = errors.iter().map(ToString::to_string).collect();
    if environment().any(|(name, _)| name == "VAULT_DEV_ROOT_TOKEN_ID") {
        lines.push("VAULT_DEV_ROOT_TOKEN_ID: applies only to the command `server --dev`".to_owned());
    }
    anyhow::anyhow!("invalid settings:\n  {}", lines.join("\n  "))
}

/// The state file in `data_dir`, honouring `VAULT_DB_PATH` as the server does.
fn state_file_in(data_dir: &Path) -> PathBuf {
    let db_path = environment()
        .find(|(name, _)| name == settings_table::DB_PATH.name)
        .map(|(_, path)| PathBuf::from(path));
    state_file(data_dir, db_path.as_deref())
}
