//! The `cluster` commands that use the API.

use std::path::{Path, PathBuf};

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::cluster::{ClusterInfo, MemberAnswer};
use hyperion_vault_core::shell::ShellCommand;

use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::output::{self, Format, line, or_dash, table};
use crate::remote::{Remote, block_on};
use crate::status::list::{self, Topic};

/// Show the cluster members and the leader.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster status")]
pub struct StatusArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Add a node.
///
/// With --join-file, run this on a node's machine and give the file to `server init --join` on the new one, which votes
/// once it has caught up. Otherwise, start the node first with an empty data directory; it joins as a non-voting learner.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault cluster add 2 vault-2.example:8300 --join-file node-2.join
  hyperion-vault cluster add 4 vault-4.example:8300")]
pub struct AddArgs {
    /// Node ID (NODE_ID)
    id: u64,
    /// Address at which the other nodes reach it
    #[arg(value_name = "HOST:PORT")]
    node: String,
    /// Write this node's shared settings and keys to a new file, or to standard output for `-`
    #[arg(long, value_name = "FILE")]
    join_file: Option<PathBuf>,
    /// The directory that `server init` prepared, if this node is not a systemd service
    #[arg(long, value_name = "DIR", requires = "join_file")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Promote a learner that has caught up to a voter.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster promote 4")]
pub struct PromoteArgs {
    /// Node ID
    id: u64,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Remove a node.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster remove 2 --yes")]
pub struct RemoveArgs {
    /// Node ID
    id: u64,
    /// Remove the node even if the remaining nodes lack a quorum
    #[arg(long)]
    force: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Transfer leadership to another node.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster step-down")]
pub struct StepDownArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub fn status(args: &StatusArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let (cluster, _) = block_on(async { client.cluster().await.map_err(with_hint) })?;
    output::print(&args.format, &cluster, members_table)?;
    if args.format.json {
        return Ok(());
    }
    match block_on(async { Ok(client.problems().await) })? {
        Ok(found) => {
            list::paragraphs(&found, Topic::Cluster).iter().try_for_each(|text| line(&format!("\n{text}")))
        }
        Err(error) => {
            list::report_failure(&error);
            Ok(())
        }
    }
}

fn members_table(cluster: &ClusterInfo) -> String {
    let rows = cluster.nodes.iter().map(|node| {
        let role = serde_json::to_value(node.role).ok().and_then(|role| role.as_str().map(str::to_owned));
        [
            node.id.to_string(),
            node.address.clone(),
            or_dash(role),
            if node.voter { "yes" } else { "no" }.to_owned(),
            or_dash(node.lag),
            or_dash(node.last_contact_ms.map(|ms| format!("{ms} ms ago"))),
            or_dash(node.version.as_ref()),
            or_dash(node.round_trip_ms.map(|ms| format!("{ms} ms"))),
        ]
    });
    let members =
        table(["ID", "ADDRESS", "ROLE", "VOTER", "LAG", "LAST CONTACT", "VERSION", "ROUND TRIP"], rows);
    let quorum = if cluster.quorum { "quorum available" } else { "NO QUORUM" };
    let commits = if cluster.committing { "commits succeed" } else { "COMMITS FAIL" };
    format!(
        "{members}\ncluster {}, term {}, {quorum}, {commits}",
        or_dash(cluster.cluster_id.as_ref()),
        cluster.term
    )
}

/// Adds a node and writes its join file, which needs the server's code. Takes the node's ID and address, the file, and
/// the directory of this machine's node.
type WriteJoinFile = fn(&Client, u64, &str, &Path, Option<&Path>) -> anyhow::Result<MemberAnswer>;

pub fn add(args: &AddArgs, write_join_file: WriteJoinFile) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    if let Some(file) = &args.join_file {
        let added = write_join_file(&client, args.id, &args.node, file, args.dir.as_deref())?;
        if file == Path::new("-") {
            return Ok(());
        }
        return output::print(&args.format, &added, |added| {
            format!(
                "wrote {}, which holds the cluster's keys; copy it to node {}, run this there, and delete both copies:\n  {}",
                file.display(),
                added.id,
                ShellCommand::new("server init")
                    .option("--join", file.file_name().unwrap_or_default().display())
            )
        });
    }
    let added = block_on(async { client.add_node(args.id, &args.node, false).await.map_err(with_hint) })?;
    output::print(&args.format, &added, |added| {
        format!("added node {} as a learner; use `cluster promote` to make it a voter", added.id)
    })
}

pub fn promote(args: &PromoteArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let promoted = block_on(async { client.promote_node(args.id).await.map_err(with_hint) })?;
    output::print(&args.format, &promoted, |promoted| format!("promoted node {} to voter", promoted.id))
}

pub fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    confirm(args.yes, &format!("Node {} will be removed from the cluster.", args.id), "remove")?;
    block_on(async { client.remove_node(args.id, args.force).await.map_err(with_hint) })?;
    output::report_error(
        "searches no longer include this node's audit log; keep its audit directory, unless `audit verify --archive` \
         shows that the archive has its records",
    );
    line(&format!("removed node {}", args.id))
}

pub fn step_down(args: &StepDownArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let response = block_on(async { client.step_down().await.map_err(with_hint) })?;
    output::print(&args.format, &response, |response| {
        response.leader.map_or("leadership transfer started".to_owned(), |leader| {
            format!("node {leader} is now the leader")
        })
    })
}
