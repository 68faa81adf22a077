//! `hyperion-vault cluster`: membership changes and offline recovery.

mod check;
mod salvage;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use hyperion_vault_server::adapters::entropy::OsEntropy;
use hyperion_vault_server::config::{settings_table, state_file};
use hyperion_vault_server::recovery::{Recovery, recover_node};

use crate::confirm::confirm;
use crate::output::ignore_broken_pipe;
use crate::server::environment;
use crate::{members, recover_admin};

const CONFIRMATION_WORD: &str = "recover";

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
    Check(check::CheckArgs),
    Salvage(salvage::SalvageArgs),
    Recover(RecoverArgs),
    RecoverAdmin(recover_admin::RecoverAdminArgs),
}

/// Turn this node into a single-node cluster after quorum is permanently lost.
///
/// Stop this node first. Its entire log is kept, so choose the most up-to-date surviving node. Writes that never
/// reached it are lost. The other nodes must rejoin with empty data directories.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster recover --data-dir /var/lib/hyperion-vault")]
struct RecoverArgs {
    /// The node's data directory (VAULT_DATA_DIR); VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(args: &ClusterArgs) -> anyhow::Result<()> {
    match &args.command {
        ClusterCommand::Status(args) => members::status(args),
        ClusterCommand::Add(args) => members::add(args),
        ClusterCommand::Promote(args) => members::promote(args),
        ClusterCommand::Remove(args) => members::remove(args),
        ClusterCommand::StepDown(args) => members::step_down(args),
        ClusterCommand::Check(args) => check::run(args),
        ClusterCommand::Salvage(args) => salvage::run(args),
        ClusterCommand::Recover(args) => recover(args),
        ClusterCommand::RecoverAdmin(args) => recover_admin::run(args),
    }
}

/// The state file in `data_dir`, honouring `VAULT_DB_PATH` as the server does.
pub(crate) fn state_file_in(data_dir: &Path) -> PathBuf {
    let db_path = environment()
        .find(|(name, _)| name == settings_table::DB_PATH.name)
        .map(|(_, path)| PathBuf::from(path));
    state_file(data_dir, db_path.as_deref())
}

fn recover(args: &RecoverArgs) -> anyhow::Result<()> {
    let state_file = state_file_in(&args.data_dir);
    let warning = format!(
        "The node at {} will become a single-node cluster.\nWrites that never reached it will be lost, and \
         the other members must rejoin with empty data directories.\nContinue only if quorum is permanently \
         lost.",
        state_file.display()
    );
    confirm(args.yes, &warning, CONFIRMATION_WORD)?;
    let recovery = recover_node(&state_file, &OsEntropy).context("nothing was changed")?;
    ignore_broken_pipe(report(&recovery))
}

fn report(recovery: &Recovery) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let node_id = recovery.node_id;
    writeln!(
        out,
        "node {node_id} is now a single-node cluster; its log is kept up to entry {}",
        recovery.last_log_index
    )?;
    let former: Vec<_> = recovery.former_members.iter().filter(|id| **id != node_id).collect();
    if let [first, rest @ ..] = former.as_slice() {
        let others = rest.iter().fold(first.to_string(), |text, id| format!("{text}, {id}"));
        writeln!(out, "1. start node {node_id} as before")?;
        writeln!(out, "2. stop the former members ({others}) and move their data directories aside")?;
        writeln!(out, "3. start them with empty data directories, and add each:")?;
        writeln!(out, "   hyperion-vault cluster add ID HOST:PORT")?;
        writeln!(out, "   hyperion-vault cluster promote ID")?;
    } else {
        writeln!(out, "it was already the only member; start it as usual")?;
    }
    out.flush()
}
