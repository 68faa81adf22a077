//! What the CLI works out by itself when a server has no list of problems.

use hyperion_vault_api::client::ClientError;
use hyperion_vault_api::cluster::{ClusterHealth, ClusterReport, NodeRole};

pub(super) const NO_LIST: &str =
    "the server is older than this client and has no list of problems; upgrade it";

/// Whether this response to `GET /v1/admin/problems` means that the server lacks the route.
pub(super) fn has_no_list(error: &ClientError) -> bool {
    error.status() == Some(404)
}

/// The warnings of `cluster status`. Each begins with a newline.
pub(crate) fn warnings(health: &ClusterHealth) -> Vec<String> {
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
