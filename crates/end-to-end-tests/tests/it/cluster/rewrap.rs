//! The leader crashes while it rewraps data keys after a master key rotation.

use reqwest::Method;
use serde_json::Value;

use super::writers::create_many;
use super::{Cluster, until};
use crate::emulator::Emulator;
use crate::kms::kms_settings;

/// At 10 keys per second, this leaves time to kill the leader during the pass.
const SECRETS: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_resumes_rewrap() {
    let emulator = Emulator::start();
    let key = emulator.create_key();
    let mut cluster = Cluster::prepare(3);
    let own = [
        ("VAULT_CLUSTER_SECRET", "of-the-tests-and-nobody-else"),
        ("VAULT_KMS_REWRAP_ENABLED", "true"),
        ("VAULT_KMS_REWRAP_POLL_SECS", "1"),
        ("VAULT_KMS_REWRAP_MAX_PER_SEC", "10"),
    ];
    for id in 1..=3 {
        cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
        for (name, value) in kms_settings(&emulator, &key) {
            cluster.set(id, name, &value);
        }
        own.iter().for_each(|(name, value)| cluster.set(id, name, value));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let written = create_many(&cluster.client(), "kept", SECRETS, 4, 0).await;
    until("the baseline is adopted", async || {
        let status = rewrap_status(&cluster, 1).await?;
        (!status["target_key_id"].is_null()).then_some(())
    })
    .await;

    let rotated = emulator.rotate(&key);
    until("the pass is in progress", async || {
        let done = rewrap_status(&cluster, 1).await?["pass"]["rewrapped"].as_u64()?;
        (done >= 5).then_some(())
    })
    .await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = cluster.running()[0];
    let before = wait_rewrap_status(&cluster, other).await;
    assert!(before["pending_versions"].as_u64().unwrap() > 0, "{before}");

    let status = until("a new leader has ended the pass", async || {
        let status = rewrap_status(&cluster, other).await?;
        let completed = status["last_completed_rotation_at"].as_str()?;
        let completed = hyperion_vault_api::time::parse_rfc3339(completed).ok()?;
        (completed.as_unix_ms() == rotated).then_some(status)
    })
    .await;
    assert_eq!((&status["busy"], status["pending_versions"].as_u64()), (&Value::Bool(false), Some(0)));
    let last = &status["last_pass"];
    assert_eq!((last["complete"].as_bool(), last["failed"].as_u64()), (Some(true), Some(0)));
    assert_eq!(last["rewrapped"].as_u64(), Some(SECRETS as u64), "each once: {status}");

    emulator.discard_old_key_material(&key);
    for id in cluster.running() {
        // Restart to clear the data key cache.
        assert_eq!(cluster.terminate(id).await.code(), Some(0));
    }
    cluster.start_all().await;
    // Dozens of concurrent unwraps can exceed the timeout of a call to the emulator.
    cluster.expect_equal_state_in_batches(&written, 2).await;
}

async fn rewrap_status(cluster: &Cluster, id: u64) -> Option<Value> {
    let response = cluster.admin(id, Method::GET, "/v1/admin/kms/rewrap/status").send().await.ok()?;
    response.json().await.ok()
}

async fn wait_rewrap_status(cluster: &Cluster, id: u64) -> Value {
    until("the rewrap status is available", async || rewrap_status(cluster, id).await).await
}
