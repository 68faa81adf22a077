//! `hyperion-vault backup`: downloads, verifies and recovers backups.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use hyperion_vault_commands::backup;
use hyperion_vault_commands::remote::Remote;

use crate::node::backup_recover::{self, RecoverArgs};
use crate::node::verify_with_identity;

/// Write a backup of the whole vault to a file, or verify or recover one.
///
/// A backup is a consistent snapshot of the replicated data, including secrets, versions, roles and tokens. Values stay
/// encrypted and cannot be read without the master key, but names are visible, so treat the file as sensitive. The file
/// is verified after it is written. Requires an admin token.
#[derive(Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  hyperion-vault backup vault.jsonl
  hyperion-vault backup - | age -r age1... > vault.jsonl.age
  hyperion-vault backup verify vault.jsonl"
)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// Output file, or `-` for standard output [default: a timestamped file in the current directory]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Back up the responding node's local state; works without a quorum, but may miss recent writes
    #[arg(long)]
    local: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum BackupCommand {
    Verify(VerifyArgs),
    Recover(RecoverArgs),
}

/// Verify a backup file offline.
///
/// Detects corrupt, truncated, missing and reordered records. With --identity, also authenticates the backup and decrypts
/// every value with the recovery key, without the KMS. To authenticate it with the KMS, use `restore --dry-run`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault backup verify vault.jsonl
  hyperion-vault backup verify vault.jsonl --identity recovery.key")]
struct VerifyArgs {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// A recovery kit or a file with an age private key, or `-` for standard input; may be repeated
    #[arg(long, short, value_name = "FILE")]
    identity: Vec<PathBuf>,
}

pub(crate) fn run(args: &BackupArgs) -> anyhow::Result<()> {
    match &args.command {
        Some(BackupCommand::Verify(VerifyArgs { file, identity })) if identity.is_empty() => {
            backup::verify_without_identity(file)
        }
        Some(BackupCommand::Verify(VerifyArgs { file, identity })) => verify_with_identity(file, identity),
        Some(BackupCommand::Recover(args)) => backup_recover::run(args),
        None => backup::download(&args.remote, args.local, args.file.as_deref()),
    }
}
