//! A scenario in which the nodes are upgraded one at a time, each after a loss of power.

use std::time::Duration;

use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{FEATURE_FLOOR, FEATURE_LEVEL};
use hyperion_vault_raft::NodeConfig;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::run::{all_serve, in_time, with_custom_cluster};
use crate::workload::Workload;

/// Longer than the leader takes to raise the level.
const RISE_DURATION: Duration = Duration::from_secs(5);

/// A node that restarts replays entries from below the floor, and must serve again afterwards.
#[test]
fn level_rises_only_with_the_last_node_and_all_nodes_serve() {
    for seed in 0..2 {
        let previous = |defaults| NodeConfig { feature_level: FEATURE_FLOOR, ..defaults };
        with_custom_cluster(
            seed,
            move |main| Cluster::start_with(main, 3, previous),
            |cluster| async move {
                let workload = Workload::new(&cluster);
                for (machine, expected) in
                    cluster.machines.iter().zip([FEATURE_FLOOR, FEATURE_FLOOR, FEATURE_LEVEL])
                {
                    *machine.feature_level.lock() = FEATURE_LEVEL;
                    machine.lose_power();
                    in_time(&cluster, "upgrading a node", all_serve(&cluster, &workload)).await?;
                    sleep(RISE_DURATION).await;
                    let level = machine.server().map(|server| meta::feature_level(&*server.node.view()));
                    if level != Some(Ok(expected)) {
                        return Err(format!("the level is {level:?} after node {}", machine.id));
                    }
                }
                in_time(&cluster, "serving at the new level", all_serve(&cluster, &workload)).await
            },
        );
    }
}
