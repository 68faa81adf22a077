//! Recovery from permanent quorum loss. One node forms a new cluster, which old members cannot join with their old data.

use std::process::Command;

use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::json;

use super::network::Network;
use super::writers::create_many;
use super::{Cluster, until};
use crate::recover::recover_admin;
use crate::vault::{MASTER_KEY, expect};

impl Cluster {
    /// Runs `hyperion-vault cluster recover` in the node's network, from which alone its peers can be reached. Returns
    /// whether it succeeded, and its output.
    fn recover(&self, id: u64, options: &[&str]) -> (bool, String) {
        let mut words = self.network.launcher(id);
        words.push(executable::path().to_owned());
        let output = Command::new(&words[0])
            .args(&words[1..])
            .args(["cluster", "recover", "--data-dir"])
            .arg(self.nodes[&id].data_dir())
            .args(options)
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_cluster_rejects_old_members() {
    let mut cluster = Cluster::start_on(Network::new(), 3).await;
    let mut written = create_many(&cluster.client(), "before", 10, 2, 0).await;
    let formed = cluster.status(1).await.unwrap().cluster_id().unwrap().to_owned();
    let (succeeded, text) = cluster.recover(1, &["--yes"]);
    assert!(!succeeded && text.contains("in use by another process"), "{text}");

    cluster.kill(1);
    cluster.kill(2);
    let data_dir = cluster.nodes[&1].data_dir();
    let files = || ["vault.redb", "vault.raft.log"].map(|name| std::fs::read(data_dir.join(name)).unwrap());
    let before = files();
    let (succeeded, text) = cluster.recover(1, &["--others-are-stopped"]);
    assert!(!succeeded && text.contains("confirmation required"), "{text}");
    let (succeeded, text) = cluster.recover(1, &["--yes"]);
    let refusal = format!("seem to be running: node 3 at {}.", cluster.raft_address(3));
    assert!(!succeeded && text.contains(&refusal), "{text}");
    assert!(files() == before, "a refused recovery changed a file");

    cluster.kill(3);
    let (succeeded, text) = cluster.recover(1, &["--yes"]);
    assert!(succeeded && !text.contains("warning"), "{text}");
    cluster.start_node(1).await;
    let status = cluster.wait_status("node 1 leads alone", |status| status.leader() == Some(1)).await;
    assert_eq!(status.voters(), [1].into());
    assert_ne!(status.cluster_id(), Some(formed.as_str()), "recovery must change the cluster ID");
    written = written.merge(create_many(&cluster.client_for(&[1]), "alone", 10, 2, 0).await);

    // These two nodes would form a quorum of the old cluster.
    cluster.spawn(2);
    cluster.spawn(3);
    for id in [2, 3] {
        for path in
            ["/readyz", "/servingz?consistency=local", "/v1/secrets/before/0", "/v1/secret/data/before/0"]
        {
            until("the old member says that it was replaced", async || {
                let response = cluster.admin(id, Method::GET, path).send().await.ok()?;
                (response.status() == 503 && response.text().await.ok()?.contains("was replaced"))
                    .then_some(())
            })
            .await;
        }
    }
    let status = cluster.status(1).await.unwrap();
    assert_eq!((status.leader(), status.voters()), (Some(1), [1].into()));
    for id in [2, 3] {
        let local = cluster.request(id, Method::GET, "/v1/secrets/alone/0?consistency=local");
        let response = local.send().await.unwrap().status().as_u16();
        assert_ne!(response, 200, "old member {id} replicated from the recovered cluster");
    }
    for id in [2, 3] {
        cluster.kill(id);
        cluster.wipe(id);
        cluster.spawn(id);
        cluster.wait_alive(id).await;
        let body = json!({"id": id, "address": cluster.raft_address(id)});
        expect(cluster.admin(1, Method::POST, "/v1/admin/cluster/nodes").json(&body), 201).await;
        cluster.wait_status("the learner has caught up", |status| status.is_caught_up(id)).await;
        expect(cluster.admin(1, Method::POST, &format!("/v1/admin/cluster/nodes/{id}/promote")), 200).await;
    }
    cluster.expect_one_cluster().await;
    cluster.expect_equal_state(&written).await;
}

/// The new token is replicated normally, so the other members need no changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_admin_token_is_replicated() {
    let mut cluster = Cluster::start_on(Network::new(), 3).await;
    let formed = cluster.status(1).await.unwrap().cluster_id().unwrap().to_owned();
    let one = cluster.others(&[cluster.leader().await])[0];
    cluster.terminate(one).await;
    let output = recover_admin(&cluster.nodes[&one], MASTER_KEY);
    let token = String::from_utf8(output.stdout).unwrap().trim().to_owned();
    cluster.start_node(one).await;
    cluster.wait_ready(one).await;
    for id in 1..=3 {
        let fresh = cluster.request(id, Method::GET, "/v1/secrets?consistency=linearizable");
        expect(fresh.bearer_auth(&token), 200).await;
        let request = cluster.request(id, Method::GET, "/v1/admin/cluster");
        let status = expect(request.bearer_auth(&token), 200).await;
        assert_eq!(status["cluster_id"], json!(formed));
    }
}
