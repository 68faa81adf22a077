//! The alerts that the metrics of a quiet cluster fire.

use std::fs;
use std::time::Duration;

use hyperion_vault_core::ports::Clock;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_platform::SystemClock;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use reqwest::Method;
use serde_json::Value;

use super::Cluster;
use crate::alerts::{assert_alerts, scrape_until};
use crate::audit_log::records;
use crate::vault::expect;

const WEEK: Duration = Duration::from_secs(7 * 86_400);

impl Cluster {
    async fn settled_metrics(&self, id: u64) -> String {
        self.wait_voter(id).await;
        scrape_until(self.request(id, Method::GET, "/metrics"), "cluster_committing 1").await
    }

    async fn wait_for_trails(&self, id: u64, count: usize) {
        until("the node has anchored its audit log", async || {
            let heads = expect(self.admin(id, Method::GET, "/v1/admin/audit/heads"), 200).await;
            let own = heads["nodes"].as_array().unwrap().iter().find(|node| node["node_id"] == id)?;
            (own["trails"].as_array().unwrap().len() == count).then_some(())
        })
        .await;
    }
}

/// Regression test: the documented replacement of a disk fired the critical `VaultAuditBroken`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_disk_is_not_a_broken_audit_log() {
    let mut cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.set(id, "VAULT_AUDIT_ANCHOR_SECS", "1"));
    cluster.start_all().await;
    let id = cluster.others(&[cluster.leader().await])[0];
    cluster.wait_for_trails(id, 1).await;
    cluster.kill(id);
    cluster.wipe(id);
    cluster.start_node(id).await;
    cluster.wait_for_trails(id, 2).await;
    assert_alerts(&cluster.settled_metrics(id).await, &["VaultDiskReplaced"]);
    let checks = records(cluster.node(id)).into_iter().filter(|record| record["action"] == "audit.check");
    assert_eq!(checks.map(|record| record["outcome"].clone()).collect::<Vec<Value>>(), ["ok"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_peer_certificate_fires_an_alert() {
    let mut cluster = Cluster::prepare(2);
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "peers");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let now = date_time_ymd(1970, 1, 1) + Duration::from_millis(SystemClock.now().as_unix_ms());
    for (id, weeks) in [(1, 1), (2, 3)] {
        let mut params = CertificateParams::new([format!("node-{id}.hyperion-vault.internal")]).unwrap();
        params.not_after = now + weeks * WEEK;
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &ca).unwrap();
        cluster.unset(id, "VAULT_CLUSTER_SECRET");
        for (name, pem) in [("CERT", certificate.pem()), ("KEY", key.serialize_pem()), ("CA", ca.pem())] {
            let path = cluster.node(id).home().join(name);
            fs::write(&path, pem).unwrap();
            cluster.set(id, &format!("VAULT_RAFT_TLS_{name}"), path.to_str().unwrap());
        }
    }
    cluster.start_all().await;
    assert_alerts(&cluster.settled_metrics(1).await, &["VaultPeerCertificateExpires"]);
    // Node 2's own certificate is fine, but it reports that of node 1, in case nobody scrapes that node.
    let metrics = cluster.settled_metrics(2).await;
    assert!(metrics.contains(r#"problems{code="certificate_expiring",severity="warning"} 1"#), "{metrics}");
    assert_alerts(&metrics, &["VaultProblem"]);
}
