//! The cluster of each release is upgraded while one member is absent, which holds its feature level back.

use hyperion_vault_core::state::FEATURE_FLOOR;
use hyperion_vault_fixtures::wait::until;

use super::*;

/// The index of the absent node. It leaves one that needs a snapshot from the other.
const ABSENT: usize = 0;

/// Returns the cluster's status once the node accepts the admin's token.
async fn status(node: &Vault) -> Value {
    until("the admin's token is accepted", async || {
        let response = node.admin(Method::GET, "/v1/admin/cluster").send().await.ok()?;
        response.json::<Value>().await.ok().filter(|status| status["quorum"] == true)
    })
    .await
}

async fn assert_only_admins_are_served(manifest: &Manifest, node: &Vault) {
    let logins = manifest.exchanges.iter().filter(|exchange| exchange.path == "/v1/auth/userpass/login/ada");
    let logins = logins.map(|login| node.request(Method::POST, &login.path).json(&login.body));
    let others = ["/v1/secrets/db/login", "/v1/backup", "/readyz"].map(|path| node.admin(Method::GET, path));
    for request in logins.chain(others) {
        let refused = request.send().await.unwrap();
        let status = refused.status();
        let reason = refused.text().await.unwrap();
        assert!(status == 503 && reason.contains("cluster remove 1"), "{status} {reason}");
    }
    let problems = node.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await;
    assert!(problems.to_string().contains("cluster remove 1"), "{problems}");
}

/// Takes over 5 s, because it starts a cluster of every release.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opens_data_of_cluster_once_its_absent_member_is_removed() {
    for (release, manifest) in recordings("cluster") {
        let mut nodes = Nodes::prepare(&manifest);
        nodes.unpack(&release);
        nodes.all_mut().iter_mut().skip(ABSENT + 1).for_each(Vault::spawn);
        let node = nodes.node(2);
        let before = status(node).await;
        assert_eq!(before["nodes"][ABSENT]["role"], "unreachable", "{before}");
        if before["feature_level"].as_u64().unwrap() < FEATURE_FLOOR.into() {
            assert_only_admins_are_served(&manifest, node).await;
        } else {
            ready(node).await;
        }

        let removed = node.admin(Method::DELETE, "/v1/admin/cluster/nodes/1").send().await.unwrap();
        assert_eq!(removed.status(), 204, "{}", removed.text().await.unwrap());
        ready(node).await;
        assert_reads_replay(&release, &manifest, node).await;
        assert_changes_replay(&release, &manifest, node).await;
        assert_audit_log_intact(node, 3).await;
    }
}
