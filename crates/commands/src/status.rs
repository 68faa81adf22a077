//! `hyperion-vault status`: the readiness of each node, and the server's list of problems.

pub(crate) mod list;
mod silence;
mod upgrade;

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::cluster::{ClusterInfo, NodeRole};
use hyperion_vault_api::problems::ProblemsInfo;
use serde::{Serialize, Serializer};

use crate::failure::{exit_code, with_admin_hint, with_upgrade_hint};
use crate::output::{self, Format, or_dash, printable, report_error, table};
use crate::remote::{Remote, block_on};

/// Show each node's readiness, and what needs attention.
///
/// Readiness is public. The problems need an admin token or `read` on `sys/problems`, and the leader requires an admin token.
/// Exits with 0 if all nodes are ready. For monitoring, use --check.
#[derive(Args)]
#[command(after_help = "Examples:
  VAULT_ADDR=https://vault-1:8200,https://vault-2:8200 hyperion-vault status
  hyperion-vault status --check
  hyperion-vault status --upgrade
  hyperion-vault status --accept tokenless_reads
  hyperion-vault status --silence backup_failing --for 2h")]
pub struct StatusArgs {
    /// Fail if there is any problem, or if anything could not be checked. Print nothing if all is well
    #[arg(long, conflicts_with = "decision")]
    check: bool,
    /// Show only the problems of this project, as one of its owners can
    #[arg(long = "in", value_name = "PROJECT", conflicts_with_all = ["decision", "duration", "subject", "reason"])]
    project: Option<String>,
    /// Name the clients and environments that an upgrade from the previous release to this CLI's would break. Changes
    /// nothing, needs an admin token, and fails if something must be fixed first
    #[arg(long, conflicts_with_all = ["check", "project", "decision", "duration", "subject", "reason"])]
    upgrade: bool,
    #[command(flatten)]
    silence: silence::SilenceArgs,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// What one address answered.
#[derive(Serialize)]
struct NodeState {
    address: String,
    ready: bool,
    /// `ready`, or the reason why the node is not.
    state: String,
    /// The leader according to this node. Absent if the request failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<Option<u64>>,
    /// Absent if the token is not an admin's.
    #[serde(flatten)]
    build: Option<Build>,
    /// Printed as text only if the node returned no list, which includes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The problems of the whole cluster, according to this node.
    #[serde(flatten)]
    list: Option<ProblemsInfo>,
    /// Why there is no list.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_checked: Option<NotChecked>,
}

/// The fields of `GET /v1/admin/cluster` that identify the responding node's binary.
#[derive(Serialize)]
struct Build {
    version: String,
    commit: Option<String>,
}

struct NotChecked(anyhow::Error);

impl Serialize for NotChecked {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

pub fn run(args: &StatusArgs) -> anyhow::Result<ExitCode> {
    if let Some(decision) = args.silence.decision() {
        return decision.send(&args.remote.client()?, &args.format).map(|()| ExitCode::SUCCESS);
    }
    if args.upgrade {
        return block_on(upgrade::run(&args.remote.client()?, &args.format)).map_err(with_admin_hint);
    }
    if let Some(project) = &args.project {
        return block_on(show_project(&args.remote.client()?, project, args));
    }
    let mut nodes = Vec::new();
    for address in args.remote.addresses() {
        let client = args.remote.single_node_client(&address)?;
        nodes.push(block_on(async { Ok(NodeState::ask(address, &client, args).await) })?);
    }
    output::print(&args.format, &nodes, |nodes| if args.check { findings(nodes) } else { overview(nodes) })?;
    let list = best_list(&nodes);
    // A node that is down has already been reported, and another node's list covers it.
    let unchecked = nodes.iter().filter(|node| node.ready || list.is_none());
    let unchecked = unchecked.filter_map(|node| Some((node, node.not_checked.as_ref()?)));
    if let Some((node, NotChecked(error))) = unchecked.min_by_key(|(node, _)| !node.ready) {
        if args.check || node.ready {
            report_error(&format!("could not check {} for problems: {error}", node.address));
        }
        if args.check {
            return Ok(exit_code(error));
        }
    }
    let is_success = match args.check {
        true => list.is_some_and(|list| list.problems.is_empty()) && unexpectedly_unready(&nodes).is_empty(),
        false => nodes.iter().all(|node| node.ready),
    };
    Ok(if is_success { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn show_project(client: &Client, project: &str, args: &StatusArgs) -> anyhow::Result<ExitCode> {
    let problems = client.project_problems(project).await.map_err(with_upgrade_hint)?;
    output::print(&args.format, &problems, |problems| match problems.is_empty() && !args.check {
        true => printable(&format!("{project} has no problems")),
        false => Vec::from_iter(problems.iter().map(list::paragraph)).join("\n\n"),
    })?;
    Ok(if args.check && !problems.is_empty() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

impl NodeState {
    /// Sends the requests concurrently, so that a hung node costs only one timeout.
    async fn ask(address: String, client: &Client, args: &StatusArgs) -> NodeState {
        // Each run of a monitoring job would otherwise add a refusal to the audit log.
        let cluster = async { if args.check { None } else { client.cluster().await.ok() } };
        let (ready, cluster, list) = tokio::join!(client.ready(), cluster, client.problems());
        let (list, not_checked) = match list {
            Ok(list) => (Some(list), None),
            Err(error) => (None, Some(with_upgrade_hint(error))),
        };
        let (cluster, notes) = cluster.unzip();
        NodeState {
            address,
            ready: ready.is_ok(),
            state: state(ready),
            leader: cluster.as_ref().map(find_leader),
            build: cluster.map(|ClusterInfo { version, commit, .. }| Build { version, commit }),
            warnings: notes.map(|notes| notes.warnings).unwrap_or_default(),
            list,
            not_checked: not_checked.map(NotChecked),
        }
    }
}

/// Prefers a ready node, because one that is cut off blames all the others.
fn best_list(nodes: &[NodeState]) -> Option<&ProblemsInfo> {
    let lists = nodes.iter().filter_map(|node| Some((node.ready, node.list.as_ref()?)));
    lists.max_by_key(|(is_ready, list)| (*is_ready, list.problems.len())).map(|(_, list)| list)
}

/// Returns the addresses that are not ready, unless as many nodes have a silenced failure. An address that is down
/// can't tell its node's ID.
fn unexpectedly_unready(nodes: &[NodeState]) -> Vec<&NodeState> {
    let silenced = best_list(nodes).into_iter().flat_map(|list| &list.silenced);
    let failures =
        silenced.filter(|problem| problem.subject_kind == "node" && problem.severity == "critical");
    let expected = BTreeSet::from_iter(failures.map(|problem| &problem.subject)).len();
    let unready = Vec::from_iter(nodes.iter().filter(|node| !node.ready));
    if unready.len() > expected { unready } else { Vec::new() }
}

fn find_leader(cluster: &ClusterInfo) -> Option<u64> {
    cluster.nodes.iter().find(|node| node.role == NodeRole::Leader).map(|leader| leader.id)
}

fn overview(nodes: &[NodeState]) -> String {
    let rows = nodes.iter().map(|node| {
        let leader = node.leader.map(|id| id.map_or("none".to_owned(), |id| format!("node {id}")));
        [node.address.clone(), node.state.clone(), or_dash(leader)]
    });
    let mut lines = vec![table(["ADDRESS", "STATE", "LEADER"], rows)];
    for node in nodes.iter().filter(|node| node.list.is_none()) {
        lines.extend(node.warnings.iter().map(|warning| format!("warning: {}: {warning}", node.address)));
    }
    let mut paragraphs = vec![lines.join("\n")];
    if let Some(found) = best_list(nodes) {
        paragraphs.extend(list::paragraphs(found, list::Topic::All));
        paragraphs.extend(silence::overview(found));
    }
    paragraphs.join("\n\n")
}

/// Is empty if all is well, because cron mails any output.
fn findings(nodes: &[NodeState]) -> String {
    let unready = unexpectedly_unready(nodes).into_iter();
    let unready = unready.map(|node| printable(&format!("{}: {}", node.address, node.state)));
    let problems = best_list(nodes).into_iter().flat_map(|found| list::paragraphs(found, list::Topic::All));
    Vec::from_iter(unready.chain(problems)).join("\n\n")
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
