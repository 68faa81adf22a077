//! `hyperion-vault cluster`: the members, and what is done to the files of a node that isn't running.

mod check;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use hyperion_vault_app::recovery::{Recovery, recover_node};
use hyperion_vault_server::adapters::entropy::OsEntropy;
use hyperion_vault_server::config::{settings_table, state_file};

use crate::confirm::confirm;
use crate::output::written;
use crate::server::environment;
use crate::{members, recover_admin};

/// What has to be typed for yes.
const YES: &str = "recover";

/// The members of the cluster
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
    Recover(RecoverArgs),
    RecoverAdmin(recover_admin::RecoverAdminArgs),
}

/// Make this node a cluster of one, after the majority of the nodes was lost for good.
///
/// Everything in this node's log is kept: of the nodes that are left, recover the one that is furthest. What was
/// acknowledged without it is gone. The others can't come back with what they have: they join again with empty
/// data directories. Stop this node first.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster recover --data-dir /var/lib/hyperion-vault")]
struct RecoverArgs {
    /// The node's data directory, as VAULT_DATA_DIR names it; VAULT_DB_PATH counts here too
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Don't ask; needed where standard input is no terminal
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
        ClusterCommand::Recover(args) => recover(args),
        ClusterCommand::RecoverAdmin(args) => recover_admin::run(args),
    }
}

/// The state file in `data_dir`, honouring `VAULT_DB_PATH` as the server does.
fn state_file_in(data_dir: &Path) -> PathBuf {
    let db_path = environment()
        .find(|(name, _)| name == settings_table::DB_PATH.name)
        .map(|(_, path)| PathBuf::from(path));
    state_file(data_dir, db_path.as_deref())
}

fn recover(args: &RecoverArgs) -> anyhow::Result<()> {
    let state_file = state_file_in(&args.data_dir);
    let what = format!(
        "The node at {} becomes a cluster of one.\nWhat was acknowledged without this node is lost, and the other \
         members can't come back with\ntheir data. Do this only when a majority of them is lost for good.",
        state_file.display()
    );
    confirm(args.yes, &what, YES)?;
    let recovery = recover_node(&state_file, &OsEntropy).context("nothing was changed")?;
    written(report(&recovery))
}

fn report(recovery: &Recovery) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let own = recovery.node_id;
    writeln!(out, "node {own} is a cluster of one; its log is kept up to entry {}", recovery.last_log_index)?;
    let former: Vec<_> = recovery.former_members.iter().filter(|id| **id != own).collect();
    if let [first, rest @ ..] = former.as_slice() {
        let others = rest.iter().fold(first.to_string(), |text, id| format!("{text}, {id}"));
        writeln!(out, "1. start node {own} as before")?;
        writeln!(
            out,
            "2. stop the members of before ({others}) where they still run, and move their data away"
        )?;
        writeln!(out, "3. start them with empty data directories, and add each:")?;
        writeln!(out, "   POST /v1/admin/cluster/nodes {{\"id\": …, \"address\": \"host:port\"}}")?;
        writeln!(out, "   POST /v1/admin/cluster/nodes/{{id}}/promote")?;
    } else {
        writeln!(out, "it was the only member before; start it as before")?;
    }
    out.flush()
}
