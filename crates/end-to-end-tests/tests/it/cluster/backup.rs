//! Backup and restore during concurrent writes and node failures.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_api::backup::BACKUP_MEDIA_TYPE;
use hyperion_vault_core::limits::STAGED_BYTES_MAX;
use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::require;
use reqwest::{Method, Response};
use serde_json::{Value, json};

use super::writers::create_one;
use super::{Cluster, http_client, until};
use crate::test_env;
use crate::vault::expect;

const WRITERS: u64 = 4;
/// Restoring thousands of secrets can exceed the default request timeout.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_backups_keep_failing_hands_over() {
    require("faketime", faketime::environment("+0").is_some());
    let home = tempfile::tempdir().unwrap();
    let clock = home.path().join("clock");
    fs::write(&clock, "+0").unwrap();
    let folder = |id: u64| home.path().join(format!("backups{id}"));
    let mut cluster = Cluster::prepare(3);
    for id in 1..=3 {
        fs::create_dir(folder(id)).unwrap();
        cluster.set(id, "VAULT_BACKUP_DIR", folder(id).to_str().unwrap());
        cluster.set(id, "VAULT_BACKUP_INTERVAL_SECS", "1");
        for (name, value) in faketime::environment_from(&clock).unwrap() {
            cluster.set(id, name, &value);
        }
    }
    cluster.start_all().await;
    let failing = cluster.leader().await;
    fs::rename(folder(failing), home.path().join("unmounted")).unwrap();
    fs::write(folder(failing), "not a directory").unwrap();
    let logs = |text: &str| cluster.nodes[&failing].log().contains(text).then_some(());
    until("a backup fails", async || logs("scheduled backup failed")).await;
    assert_eq!(cluster.leader().await, failing, "a passing failure is no reason to hand over");

    fs::write(&clock, "+3m").unwrap();
    until("the leader hands over", async || logs("cannot use a database or the backup store")).await;
    let successor =
        until("another node leads", async || Some(cluster.leader().await).filter(|id| *id != failing)).await;
    until("it takes a backup", async || fs::read_dir(folder(successor)).unwrap().next().map(drop)).await;
}

impl Cluster {
    async fn backup(&self, id: u64) -> String {
        let response = self.admin(id, Method::GET, "/v1/backup").send().await.unwrap();
        assert_eq!(response.status(), 200);
        response.text().await.unwrap()
    }

    fn restore(&self, id: u64, backup: String) -> impl Future<Output = reqwest::Result<Response>> + use<> {
        self.restore_as(id, "/v1/restore", backup)
    }

    fn restore_as(
        &self,
        id: u64,
        path: &str,
        backup: String,
    ) -> impl Future<Output = reqwest::Result<Response>> + use<> {
        let request = self.admin(id, Method::POST, path).timeout(RESTORE_TIMEOUT);
        request.header("content-type", BACKUP_MEDIA_TYPE).body(backup).send()
    }

    /// Reads all secrets and their values from one node.
    async fn all_secrets(&self, id: u64) -> Vec<Value> {
        let (mut values, mut after) = (Vec::new(), String::new());
        loop {
            let path = format!("/v1/secrets?consistency=linearizable&limit=256&after={after}");
            let page = expect(self.admin(id, Method::GET, &path), 200).await;
            let names: Vec<_> =
                page.as_array().unwrap().iter().map(|secret| secret["name"].clone()).collect();
            let Some(last) = names.last() else { return values };
            after = last.as_str().unwrap().to_owned();
            let batch = self.request(id, Method::POST, "/v1/batch/secrets");
            let found = expect(batch.json(&json!({"names": names})), 200).await;
            values.extend(found.as_array().unwrap().iter().cloned());
        }
    }
}

/// Creates `w<writer>/0000`, `w<writer>/0001` and so on, and counts them in `acknowledged`.
async fn write_in_order(cluster: &Cluster, writer: u64, acknowledged: &AtomicU64, stop: &AtomicU64) {
    let http = http_client(&cluster.network, true);
    let ids = cluster.running();
    let url = cluster.url(ids[usize::try_from(writer).unwrap() % ids.len()]) + "/v1/secrets";
    let mut number = 0;
    while stop.load(Ordering::Relaxed) == 0 {
        let name = format!("w{writer}/{number:04}");
        let body = json!({"name": name, "kind": "manual", "value": name});
        expect(http.post(&url).bearer_auth(crate::vault::ADMIN).json(&body), 201).await;
        number += 1;
        acknowledged.store(number, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_during_writes_is_consistent() {
    let old = Cluster::start(3).await;
    let (acknowledged, stop): ([AtomicU64; 4], _) = (Default::default(), AtomicU64::new(0));
    let counts = || acknowledged.iter().map(|count| count.load(Ordering::Relaxed)).collect::<Vec<_>>();
    let writing =
        join_all((0..WRITERS).map(|writer| {
            write_in_order(&old, writer, &acknowledged[usize::try_from(writer).unwrap()], &stop)
        }));
    let backing_up = async {
        until("every writer has made progress", async || {
            counts().iter().all(|count| *count >= 20).then_some(())
        })
        .await;
        let follower = old.others(&[old.leader().await])[0];
        let before = counts();
        let file = old.backup(follower).await;
        let after = counts();
        stop.store(1, Ordering::Relaxed);
        (before, file, after)
    };
    let (_, (before, file, after)) = tokio::join!(writing, backing_up);
    drop(old);

    let new = Cluster::start(3).await;
    let leader = new.leader().await;
    let follower = new.others(&[leader])[0];
    assert_eq!(new.restore(follower, file).await.unwrap().status(), 204);
    for id in 1..=3 {
        let all_secrets = new.all_secrets(id).await;
        assert!(all_secrets.iter().all(|secret| secret["value"] == secret["name"]));
        for (writer, (before, after)) in before.iter().zip(&after).enumerate() {
            let prefix = format!("w{writer}/");
            let by_writer =
                all_secrets.iter().filter(|secret| secret["name"].as_str().unwrap().starts_with(&prefix));
            let names: Vec<_> = by_writer.map(|secret| secret["name"].as_str().unwrap().to_owned()).collect();
            let expected: Vec<_> = (0..names.len()).map(|number| format!("{prefix}{number:04}")).collect();
            assert_eq!(names, expected, "node {id}: the sequence has a gap");
            let count = names.len() as u64;
            assert!(count >= *before, "backup lacks earlier writes: {count} of {before}");
            assert!(count <= after + 1, "backup includes later writes: {count} of {after}");
        }
    }
    let written = create_one(&new.client(), "goes/on").await;
    new.expect_equal_state(&written).await;
}

/// Runs a restore until it pauses at `step`, then kills the node.
async fn kill_at(
    cluster: &mut Cluster,
    id: u64,
    step: &str,
    restoring: impl Future<Output = reqwest::Result<Response>>,
) {
    let node = &cluster.nodes[&id];
    tokio::select! {
        response = restoring => panic!("restore did not pause at {step}: {response:?}"),
        _ = node.wait_for_log("restore paused") => {}
    }
    cluster.kill(id);
}

/// Starts three nodes that pause every restore at `step`.
async fn pausing_at(step: &str) -> Cluster {
    let mut cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.set(id, "HYPERION_VAULT_PAUSE_RESTORE_AT", step);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    cluster
}

async fn crash_during_restore(steps: &[&str], kill_leader: bool) {
    for step in steps {
        let mut cluster = pausing_at(step).await;
        create_one(&cluster.client(), "backed/up").await.expect_no_failure();
        let leader = cluster.leader().await;
        let id = if kill_leader { leader } else { cluster.others(&[leader])[0] };
        let (backed_up, file) = (cluster.all_secrets(id).await, cluster.backup(id).await);
        create_one(&cluster.client(), "later").await.expect_no_failure();
        let old = cluster.all_secrets(id).await;
        let restoring = cluster.restore(id, file);
        kill_at(&mut cluster, id, step, restoring).await;
        let expected = if *step == "switched" { &backed_up } else { &old };
        for other in cluster.running() {
            assert_eq!(cluster.all_secrets(other).await, *expected, "node {other}, killed when {step}");
        }
        cluster.unset(id, "HYPERION_VAULT_PAUSE_RESTORE_AT");
        cluster.start_node(id).await;
        assert_eq!(cluster.all_secrets(id).await, *expected, "the killed node {id}, when {step}");
        let written = create_one(&cluster.client(), "goes/on").await;
        cluster.expect_equal_state(&written).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_is_atomic_on_leader_crash() {
    crash_during_restore(&["begun", "staging", "staged", "switched"], true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_is_atomic_on_follower_crash() {
    crash_during_restore(&["staging", "staged", "switched"], false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prefix_restore_is_atomic_on_leader_crash() {
    for step in ["staged", "switched"] {
        let mut cluster = pausing_at(step).await;
        for name in ["shop/one", "shop/two", "other"] {
            create_one(&cluster.client(), name).await.expect_no_failure();
        }
        let id = cluster.leader().await;
        let file = cluster.backup(id).await;
        for name in ["shop/one/0", "other/0"] {
            let change = cluster.admin(id, Method::PUT, &format!("/v1/secrets/{name}"));
            expect(change.json(&json!({"value": "changed since"})), 200).await;
        }
        create_one(&cluster.client(), "shop/three").await.expect_no_failure();
        let restoring = cluster.restore_as(id, "/v1/restore?prefix=shop/", file);
        kill_at(&mut cluster, id, step, restoring).await;
        cluster.unset(id, "HYPERION_VAULT_PAUSE_RESTORE_AT");
        cluster.start_node(id).await;
        let (names, value): (&[&str], _) = match step {
            "staged" => (&["other/0", "shop/one/0", "shop/three/0", "shop/two/0"], "changed since"),
            _ => (&["other/0", "shop/one/0", "shop/two/0"], "shop/one/0, version 1"),
        };
        for id in 1..=3 {
            let all_secrets = cluster.all_secrets(id).await;
            let found: Vec<_> = all_secrets.iter().map(|secret| secret["name"].as_str().unwrap()).collect();
            assert_eq!(found, names, "node {id}, killed when {step}");
            assert_eq!(
                (&all_secrets[0]["value"], &all_secrets[1]["value"]),
                (&json!("changed since"), &json!(value))
            );
        }
    }
}

/// Unconfirmed chunks are proposed again to the new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_survives_leader_crash() {
    restore_with_peer_crash(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_survives_follower_crash() {
    restore_with_peer_crash(false).await;
}

async fn restore_with_peer_crash(kill_leader: bool) {
    let mut cluster = Cluster::start(3).await;
    // Use several chunks, so that the node can be killed between them.
    let (secrets, value_bytes) =
        if test_env::long() { (5_000, 0) } else { (200, 4 * STAGED_BYTES_MAX / 200) };
    super::writers::create_many(&cluster.client(), "many", secrets, 16, value_bytes).await;
    let leader = cluster.leader().await;
    let [follower, other] = cluster.others(&[leader])[..] else { unreachable!() };
    let victim = if kill_leader { leader } else { other };
    let (backed_up, file) = (cluster.all_secrets(follower).await, cluster.backup(follower).await);
    let restoring = tokio::spawn(cluster.restore(follower, file));
    cluster.nodes[&follower].wait_for_log("restore started").await;
    cluster.kill(victim);
    assert_eq!(restoring.await.unwrap().unwrap().status(), 204);
    cluster.start_node(victim).await;
    for id in 1..=3 {
        assert!(cluster.all_secrets(id).await == backed_up, "node {id} differs from the backup");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_backups_follow_leadership() {
    let mut cluster = Cluster::prepare(3);
    for id in 1..=3 {
        let directory = cluster.nodes[&id].home().join("backups");
        cluster.set(id, "VAULT_BACKUP_DIR", directory.to_str().unwrap());
        cluster.set(id, "VAULT_BACKUP_INTERVAL_SECS", "1");
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let newest = |cluster: &Cluster, id| {
        let files = fs::read_dir(cluster.nodes[&id].home().join("backups")).ok()?;
        let files = files.map(|file| file.unwrap().path());
        let complete = files.filter(|path| path.extension().is_some_and(|extension| extension == "jsonl"));
        fs::read_to_string(complete.max()?).ok()
    };
    for name in ["first", "second"] {
        let leader = cluster.leader().await;
        create_one(&cluster.client(), name).await.expect_no_failure();
        until("the leader has backed it up", async || {
            newest(&cluster, leader)?.contains(&format!(r#""name":"{name}/0""#)).then_some(())
        })
        .await;
        let idle = cluster.others(&[leader]).into_iter().filter(|id| newest(&cluster, *id).is_none()).count();
        assert!(idle >= 1, "only leaders should take backups");
        cluster.kill(leader);
        cluster.leader_among(&cluster.running()).await;
        cluster.start_node(leader).await;
    }
}
