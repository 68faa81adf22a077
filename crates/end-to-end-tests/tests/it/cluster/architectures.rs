//! A cluster whose nodes run on different processor architectures.

use hyperion_vault_fixtures::executable;

use super::Cluster;
use super::writers::create_many;
use crate::test_env;

/// Each architecture leads in turn. Node 1's files move to the emulated one and back, and node 3's the other way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs an emulated binary: cargo xtask soak arm"]
async fn share_a_cluster_and_exchange_disks() {
    let native = executable::path();
    let emulated = test_env::binary();
    assert_ne!(emulated, native, "set VAULT_TEST_BINARY to a binary for another architecture");
    let mut cluster = Cluster::prepare(3);
    for id in [1, 2] {
        native.clone_into(&mut cluster.node(id).program);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let mut written = create_many(&cluster.client(), "first", 9, 3, 1_000).await;
    for (from, to) in [(3, 1), (1, 3)] {
        restart_as(&mut cluster, from, native).await;
        restart_as(&mut cluster, to, &emulated).await;
        for leader in [to, from] {
            cluster.make_leader(leader).await;
            let prefix = format!("emulated-{to}/leader-{leader}");
            written = written.merge(create_many(&cluster.client(), &prefix, 9, 3, 1_000).await);
            cluster.expect_equal_state(&written).await;
        }
    }
    let status = cluster.wait_status("the emulated node votes", |status| status.is_caught_up_voter(3)).await;
    assert_eq!(status.node(3)["version"], env!("CARGO_PKG_VERSION"));
}

async fn restart_as(cluster: &mut Cluster, id: u64, program: &str) {
    assert_eq!(cluster.terminate(id).await.code(), Some(0));
    program.clone_into(&mut cluster.node(id).program);
    cluster.start_node(id).await;
    cluster.wait_voter(id).await;
}
