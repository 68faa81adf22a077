//! `hyperion-vault status` and the `cluster` commands that use the API.

use clap::Args;
use hyperion_vault_api::client::ClientError;
use hyperion_vault_api::cluster::{ClusterHealth, ClusterInfo, ClusterReport, NodeRole};
use serde::Serialize;

use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::output::{self, Format, line, or_dash, table};
use crate::remote::{Remote, block_on};

/// Show the cluster members and the leader.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster status")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Add a node as a non-voting learner.
///
/// Start the node first, with an empty data directory.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster add 4 vault-4.example:8300")]
pub(crate) struct AddArgs {
    /// Node ID (NODE_ID)
    id: u64,
    /// Address at which the other nodes reach it
    #[arg(value_name = "HOST:PORT")]
    node: String,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Promote a learner that has caught up to a voter.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster promote 4")]
pub(crate) struct PromoteArgs {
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
pub(crate) struct RemoveArgs {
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
pub(crate) struct StepDownArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) fn status(args: &StatusArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let cluster = block_on(async { client.cluster_health().await.map_err(with_hint) })?;
    output::print(&args.format, &cluster, members_table)
}

fn members_table(health: &ClusterHealth) -> String {
    let cluster = &health.report;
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
    let commits = match cluster.committing {
        Some(true) => ", commits succeed",
        Some(false) => ", COMMITS FAIL",
        None => "",
    };
    let warnings = warnings(health).concat();
    format!(
        "{members}\ncluster {}, term {}, {quorum}{commits}{warnings}",
        or_dash(cluster.cluster_id.as_ref()),
        cluster.term
    )
}

fn warnings(health: &ClusterHealth) -> Vec<String> {
    let full = health.report.nodes.iter().filter(|node| node.disk_nearly_full == Some(true));
    let full = full.map(|node| {
        format!("\nwarning: the disk of node {} is nearly full, so writes may be refused", node.id)
    });
    let without_kms = health.nodes_without_kms.iter().map(|id| {
        let effect = match health.report.leader == Some(*id) {
            true => "so rotations, revocations and backups may wait",
            false => "so its writes and uncached reads may fail",
        };
        format!("\nwarning: node {id} cannot use the KMS, {effect}; its /readyz gives the cause")
    });
    let time_ahead = (health.time_ahead_ms > 0).then(|| {
        format!(
            "\nwarning: cluster time is {} s ahead of the clocks, so nothing expires; see `hyperion-vault cluster \
             rewind-time --dry-run`",
            health.time_ahead_ms / 1_000
        )
    });
    let impaired = health.impaired_nodes.iter().map(|node| format!("\nwarning: {}", node.message));
    impaired.chain(full).chain(without_kms).chain(time_ahead).chain(lost_voters(&health.report)).collect()
}

fn lost_voters(cluster: &ClusterReport) -> Option<String> {
    let voters = || cluster.nodes.iter().filter(|node| node.voter);
    let lost = Vec::from_iter(
        voters().filter(|node| node.role == NodeRole::Unreachable).map(|node| node.id.to_string()),
    );
    let has_no_spare = voters().count() - lost.len() == voters().count() / 2 + 1;
    (has_no_spare && !lost.is_empty()).then(|| {
        format!(
            "\nwarning: losing one more voter would stop the cluster; bring back the unreachable ones ({}), or use `cluster remove` for any that are gone for good",
            lost.join(", ")
        )
    })
}

pub(crate) fn add(args: &AddArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let added = block_on(async { client.add_node(args.id, &args.node).await.map_err(with_hint) })?;
    output::print(&args.format, &added, |added| {
        format!("added node {} as a learner; use `cluster promote` to make it a voter", added.id)
    })
}

pub(crate) fn promote(args: &PromoteArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let promoted = block_on(async { client.promote_node(args.id).await.map_err(with_hint) })?;
    output::print(&args.format, &promoted, |promoted| format!("promoted node {} to voter", promoted.id))
}

pub(crate) fn remove(args: &RemoveArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    confirm(args.yes, &format!("Node {} will be removed from the cluster.", args.id), "remove")?;
    block_on(async { client.remove_node(args.id, args.force).await.map_err(with_hint) })?;
    line(&format!("removed node {}", args.id))
}

pub(crate) fn step_down(args: &StepDownArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let response = block_on(async { client.step_down().await.map_err(with_hint) })?;
    output::print(&args.format, &response, |response| {
        response.leader.map_or("leadership transfer started".to_owned(), |leader| {
            format!("node {leader} is now the leader")
        })
    })
}

/// Show each node's readiness and leader.
///
/// Readiness is public; showing the leader requires an admin token. Exits with 0 if all nodes are ready.
#[derive(Args)]
#[command(after_help = "Example:
  VAULT_ADDR=https://vault-1:8200,https://vault-2:8200 hyperion-vault status")]
pub(crate) struct NodesArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// One row of `status` output.
#[derive(Serialize)]
struct NodeState {
    address: String,
    ready: bool,
    /// `ready`, or the reason why the node is not.
    state: String,
    /// The leader according to this node. Absent if the request failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<Option<u64>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// Prints the status and returns whether all nodes are ready.
pub(crate) fn nodes(args: &NodesArgs) -> anyhow::Result<bool> {
    let mut nodes = Vec::new();
    for address in args.remote.addresses() {
        let client = args.remote.single_node_client(&address)?;
        // Send both requests concurrently, so that a hung node costs only one timeout.
        let (ready, cluster) =
            block_on(async { Ok(tokio::join!(client.ready(), client.cluster_with_warnings())) })?;
        let (leader, warnings) =
            cluster.map(|(cluster, warnings)| (Some(find_leader(&cluster)), warnings)).unwrap_or_default();
        nodes.push(NodeState { address, ready: ready.is_ok(), state: state(ready), leader, warnings });
    }
    output::print(&args.format, &nodes, |nodes| nodes_table(nodes))?;
    Ok(nodes.iter().all(|node| node.ready))
}

fn find_leader(cluster: &ClusterInfo) -> Option<u64> {
    cluster.nodes.iter().find(|node| node.role == NodeRole::Leader).map(|leader| leader.id)
}

fn nodes_table(nodes: &[NodeState]) -> String {
    let rows = nodes.iter().map(|node| {
        let leader = node.leader.map(|id| id.map_or("none".to_owned(), |id| format!("node {id}")));
        [node.address.clone(), node.state.clone(), or_dash(leader)]
    });
    let mut lines = vec![table(["ADDRESS", "STATE", "LEADER"], rows)];
    for node in nodes {
        lines.extend(node.warnings.iter().map(|warning| format!("warning: {}: {warning}", node.address)));
    }
    lines.join("\n")
}

fn state(ready: Result<(), ClientError>) -> String {
    match ready {
        Ok(()) => "ready".to_owned(),
        Err(ClientError::Refused { message, .. }) => message,
        Err(ClientError::Unreachable(tried)) => {
            tried.into_iter().next().map_or_else(String::new, |one| one.why)
        }
        Err(other) => other.to_string(),
    }
}
