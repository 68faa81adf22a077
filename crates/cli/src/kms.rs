//! `hyperion-vault kms`: KMS checks, status and rewrapping.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use hyperion_vault_commands::kms::{self, keys, verify};

use crate::node::kms_check;

/// Check the KMS, show its status and rewrap data keys
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms check")]
pub(crate) struct KmsArgs {
    #[command(subcommand)]
    command: KmsCommand,
}

#[derive(Subcommand)]
enum KmsCommand {
    Rewrap(kms::RewrapArgs),
    RewrapStatus(kms::RewrapStatusArgs),
    Status(kms::StatusArgs),
    Verify(verify::VerifyArgs),
    Check(kms_check::CheckArgs),
    Keys(keys::KeysArgs),
    ReplaceKey(keys::ReplaceKeyArgs),
}

pub(crate) fn run(args: &KmsArgs) -> anyhow::Result<ExitCode> {
    match &args.command {
        KmsCommand::Check(args) => kms_check::run(args),
        KmsCommand::Verify(args) => verify::run(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::Keys(args) => keys::show(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::ReplaceKey(args) => keys::replace(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::Status(args) => kms::status(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::Rewrap(args) => kms::rewrap(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::RewrapStatus(args) => kms::rewrap_status(args).map(|()| ExitCode::SUCCESS),
    }
}
