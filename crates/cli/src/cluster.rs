//! `hyperion-vault cluster`: membership changes and offline recovery.

use clap::{Args, Subcommand};
use hyperion_vault_commands::cluster::rewind_time;
use hyperion_vault_commands::members;

use crate::node::{check, recover, recover_admin, salvage, write_join_file};

/// Manage cluster membership and recovery
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster status")]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Subcommand)]
enum ClusterCommand {
    Status(members::StatusArgs),
    Add(members::AddArgs),
    Promote(members::PromoteArgs),
    Remove(members::RemoveArgs),
    StepDown(members::StepDownArgs),
    RewindTime(rewind_time::RewindTimeArgs),
    Check(check::CheckArgs),
    Salvage(salvage::SalvageArgs),
    Recover(recover::RecoverArgs),
    RecoverAdmin(recover_admin::RecoverAdminArgs),
}

pub(crate) fn run(args: &ClusterArgs) -> anyhow::Result<()> {
    match &args.command {
        ClusterCommand::Status(args) => members::status(args),
        ClusterCommand::Add(args) => members::add(args, write_join_file),
        ClusterCommand::Promote(args) => members::promote(args),
        ClusterCommand::Remove(args) => members::remove(args),
        ClusterCommand::StepDown(args) => members::step_down(args),
        ClusterCommand::RewindTime(args) => rewind_time::run(args),
        ClusterCommand::Check(args) => check::run(args),
        ClusterCommand::Salvage(args) => salvage::run(args),
        ClusterCommand::Recover(args) => recover::run(args),
        ClusterCommand::RecoverAdmin(args) => recover_admin::run(args),
    }
}
