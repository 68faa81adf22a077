//! A cluster's claims about its master key are tested by acting on them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::softhsm::{CONFIG_VARIABLE, SoftHsm};
use reqwest::Method;
use serde_json::{Value, json};

use super::branch_keys::BRANCH_KEYS;
use super::writers::create_many;
use super::{Cluster, until};
use crate::test_env;
use crate::vault::expect;

const NODES: [u64; 3] = [1, 2, 3];
const PAUSE_CONVERSION: &str = "HYPERION_VAULT_PAUSE_CONVERT_AT";
const VERIFY: &str = "/v1/admin/kms/verify";

#[derive(Debug, Clone, Copy)]
enum Step {
    Write,
    Rotate,
    Rewrap,
    Restart,
    BackUp,
    Restore,
    Retire,
    RetireWithoutMember,
    /// Turns branch keys on or off, and kills the leader in the middle of the conversion.
    Switch,
}

/// The steps are drawn without replacement, so that even a short run has them all.
const STEPS: [Step; 12] = {
    use Step::*;
    [
        Write,
        Write,
        Rotate,
        Rotate,
        Rewrap,
        Rewrap,
        Restart,
        BackUp,
        Restore,
        Retire,
        Retire,
        RetireWithoutMember,
    ]
};

/// The value and master key version of each secret version, by its path. With branch keys, the version is a lower bound.
type Model = BTreeMap<String, (String, u64)>;

struct Scenario {
    cluster: Cluster,
    bao: OpenBao,
    random: fastrand::Rng,
    model: Model,
    backups: Vec<(Vec<u8>, Model)>,
    /// From a key in the cluster's own Transit engine.
    ciphertext: Value,
    latest: u64,
    /// OpenBao no longer has the versions before this one.
    oldest: u64,
    /// The version that was the latest at the last rewrap.
    rewrapped: u64,
    has_branch_keys: bool,
    has_had_branch_keys: bool,
}

impl Cluster {
    pub(super) async fn start_with_keys(settings: &[(&str, String)]) -> Cluster {
        let mut cluster = Cluster::prepare(3);
        for id in NODES {
            cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
            cluster.set(id, "VAULT_CLUSTER_SECRET", "a cluster secret that is long enough");
            cluster.set(id, "VAULT_DEK_CACHE_TTL_SECS", "0");
            cluster.set(id, "VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
            settings.iter().for_each(|(name, value)| cluster.set(id, name, value));
        }
        cluster.start_all().await;
        cluster.expect_one_cluster().await;
        cluster
    }

    /// Starts a verification on one node, and reads its result from another.
    async fn verify_keys(&self, starter: u64, reader: u64) -> Value {
        expect(self.admin(starter, Method::POST, VERIFY), 200).await;
        until("the verification ends", async || {
            Some(expect(self.admin(reader, Method::GET, VERIFY), 200).await)
                .filter(|report| report["running"] == false)
        })
        .await
    }
}

impl Scenario {
    async fn start(seed: u64, has_branch_keys: bool) -> Scenario {
        let bao = OpenBao::start();
        let own = vec![("VAULT_KMS_MODE", "transit".to_owned()), (BRANCH_KEYS, has_branch_keys.to_string())];
        let cluster = Cluster::start_with_keys(&[bao.settings("1h"), own].concat()).await;
        cluster.wait_branch_keys(has_branch_keys).await;
        expect(cluster.admin(1, Method::POST, "/v1/sys/mounts/own").json(&json!({"type": "transit"})), 204)
            .await;
        let encrypt = cluster.admin(1, Method::POST, "/v1/own/encrypt/k").json(&json!({"plaintext": "dg=="}));
        let ciphertext = json!({"ciphertext": expect(encrypt, 200).await["data"]["ciphertext"]});
        let random = fastrand::Rng::with_seed(seed);
        Scenario {
            cluster,
            bao,
            random,
            model: Model::new(),
            backups: Vec::new(),
            ciphertext,
            latest: 1,
            oldest: 1,
            rewrapped: 1,
            has_branch_keys,
            has_had_branch_keys: has_branch_keys,
        }
    }

    async fn perform(&mut self, step: Step) {
        let node = self.random.u64(1..=3);
        println!("{step:?} on node {node}, with versions {} to {}", self.oldest, self.latest);
        match step {
            Step::Write => self.write(node).await,
            Step::Rotate => {
                self.bao.post("transit/keys/master-1/rotate", &json!({}));
                self.latest += 1;
            }
            Step::Rewrap => {
                let pass = expect(self.cluster.admin(node, Method::POST, "/v1/admin/kms/rewrap"), 200).await;
                assert_eq!(pass["failed"], 0);
                self.model.values_mut().for_each(|(_, version)| *version = self.latest);
                self.rewrapped = self.latest;
            }
            Step::Restart => {
                self.cluster.kill(node);
                self.rejoin().await;
            }
            Step::BackUp => {
                let response = self.cluster.admin(node, Method::GET, "/v1/backup").send().await.unwrap();
                let file = response.error_for_status().unwrap().bytes().await.unwrap();
                self.backups.push((file.to_vec(), self.model.clone()));
            }
            Step::Restore => self.restore(node).await,
            Step::Retire => self.retire(node).await,
            Step::RetireWithoutMember => {
                self.cluster.kill(node);
                let leader = self.cluster.leader().await;
                let report = self.cluster.verify_keys(leader, leader).await;
                assert!(report["verified"] == false && newest_safe(&report).is_none(), "{report}");
                self.rejoin().await;
            }
            Step::Switch => self.switch(node).await,
        }
    }

    async fn switch(&mut self, node: u64) {
        // More versions than one command converts.
        for _ in self.model.len()..36 {
            self.write(node).await;
        }
        self.has_branch_keys = !self.has_branch_keys;
        self.has_had_branch_keys = true;
        for id in NODES {
            self.cluster.kill(id);
            self.cluster.set(id, BRANCH_KEYS, &self.has_branch_keys.to_string());
            self.cluster.set(id, PAUSE_CONVERSION, "batch");
        }
        self.rejoin().await;
        until("the conversion has begun", async || {
            let keys = self.cluster.kms_status(node).await["branch_keys"].take();
            // The key of the Transit mount is one more version.
            let left = keys["versions_to_convert"].as_u64()?;
            (keys["active_key_id"].is_string() == self.has_branch_keys && left <= self.model.len() as u64)
                .then_some(())
        })
        .await;
        self.retire(node).await;
        for id in NODES {
            self.cluster.kill(id);
            self.cluster.unset(id, PAUSE_CONVERSION);
        }
        self.rejoin().await;
        self.cluster.wait_branch_keys(self.has_branch_keys).await;
    }

    async fn rejoin(&mut self) {
        self.cluster.start_all().await;
        for id in NODES {
            self.cluster.wait_voter(id).await;
        }
        until("all members reach each other", async || {
            for id in NODES {
                let response = self.cluster.admin(id, Method::GET, VERIFY).send().await.ok()?;
                response
                    .error_for_status()
                    .ok()?
                    .text()
                    .await
                    .ok()
                    .filter(|report| !report.contains("unreachable"))?;
            }
            Some(())
        })
        .await;
    }

    async fn write(&mut self, node: u64) {
        // Each name gets a few versions, and all of them are kept.
        let (path, value) =
            (format!("/v1/secret/data/s{}", self.model.len() / 3), self.random.u64(..).to_string());
        let written =
            expect(self.cluster.admin(node, Method::POST, &path).json(&json!({"data": {"v": value}})), 200)
                .await;
        let key_version = if self.has_had_branch_keys { self.rewrapped } else { self.latest };
        self.model.insert(format!("{path}?version={}", written["data"]["version"]), (value, key_version));
    }

    async fn restore(&mut self, node: u64) {
        let (file, model) =
            self.backups[self.random.usize(self.backups.len().saturating_sub(2)..self.backups.len())].clone();
        let is_readable = model.values().all(|(_, version)| *version >= self.oldest);
        let request = self.cluster.admin(node, Method::POST, "/v1/restore");
        let request =
            request.header("content-type", hyperion_vault_api::backup::BACKUP_MEDIA_TYPE).body(file);
        let status = request.send().await.unwrap().status().as_u16();
        // The live copy of a branch key can open a backup whose own copy is unreadable.
        let is_undecided = self.has_had_branch_keys && !is_readable;
        assert!(status == if is_readable { 204 } else { 400 } || is_undecided && status == 204, "{status}");
        if status == 204 {
            self.model = model;
            self.cluster.wait_branch_keys(self.has_branch_keys).await;
            self.read_everything().await;
        }
    }

    /// Destroys whatever the cluster calls safe.
    async fn retire(&mut self, node: u64) {
        let report = self.cluster.verify_keys(node, node % 3 + 1).await;
        assert!(report["verified"] == true && report["blockers"] == json!([]), "{report}");
        let Some(safe) = newest_safe(&report).filter(|safe| *safe >= self.oldest) else { return };
        for node in self.cluster.nodes.values() {
            assert!(oldest_version_in(&node.data_dir()) > Some(safe), "a file still needs version {safe}");
        }
        self.oldest = safe + 1;
        let minimum = json!({"min_decryption_version": self.oldest, "min_encryption_version": self.oldest});
        self.bao.post("transit/keys/master-1/config", &minimum);
        self.bao.post("transit/keys/master-1/trim", &json!({"min_available_version": self.oldest}));
        self.read_everything().await;
    }

    async fn read_everything(&self) {
        for id in NODES {
            for (path, (value, _)) in &self.model {
                let read = expect(self.cluster.admin(id, Method::GET, path), 200).await;
                assert_eq!(read["data"]["data"]["v"], *value, "{path} on node {id}");
            }
            let decrypt = self.cluster.admin(id, Method::POST, "/v1/own/decrypt/k").json(&self.ciphertext);
            assert_eq!(expect(decrypt, 200).await["data"]["plaintext"], "dg==");
        }
    }
}

fn newest_safe(report: &Value) -> Option<u64> {
    let safe = report["keys"].as_array().unwrap().iter().filter(|key| key["status"] == "safe_to_retire");
    safe.map(|key| key["version"].as_u64().unwrap()).max()
}

/// Searches all bytes under `path` for Transit ciphertexts.
fn oldest_version_in(path: &Path) -> Option<u64> {
    if path.is_dir() {
        return fs::read_dir(path)
            .unwrap()
            .filter_map(|entry| oldest_version_in(&entry.unwrap().path()))
            .min();
    }
    let bytes = fs::read(path).unwrap();
    String::from_utf8_lossy(&bytes)
        .split("vault:v")
        .skip(1)
        .filter_map(|rest| rest.split_once(':')?.0.parse().ok())
        .min()
}

/// This test and the next two are samples of the soak test `key-retirement`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retiring_what_is_called_safe_loses_nothing() {
    run(false, &STEPS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retiring_loses_nothing_with_branch_keys() {
    run(true, &STEPS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retiring_loses_nothing_while_switching_modes() {
    run(false, &[&STEPS[..], &[Step::Switch; 2]].concat()).await;
}

async fn run(has_branch_keys: bool, round: &[Step]) {
    let seed = test_env::seed();
    println!("VAULT_TEST_SEED={seed}");
    let mut scenario = Scenario::start(seed, has_branch_keys).await;
    let mut steps = vec![Step::Write, Step::BackUp];
    for _ in 0..test_env::rounds(1).div_ceil(round.len() as u64) {
        let mut round = round.to_vec();
        scenario.random.shuffle(&mut round);
        steps.extend(round);
    }
    for step in steps.into_iter().chain([Step::Rotate, Step::Rewrap, Step::Retire]) {
        scenario.perform(step).await;
    }
    assert_eq!(scenario.oldest, scenario.latest, "after a full rewrap, all old versions are safe");

    // Without its state file, a node replays its snapshot and log.
    NODES.into_iter().for_each(|id| scenario.cluster.kill(id));
    fs::remove_file(scenario.cluster.nodes[&1].data_dir().join("vault.redb")).unwrap();
    scenario.cluster.start_all().await;
    scenario.read_everything().await;
}

/// Regression: every node was healthy, and wrote or rewrapped secrets that the others could not read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_wraps_under_a_label_whose_keys_differ() {
    let hsm = SoftHsm::create();
    let other = hsm.replica_with_another_second_key();
    let mut cluster =
        Cluster::start_with_keys(&[hsm.settings(), vec![("VAULT_KMS_MODE", "pkcs11".to_owned())]].concat())
            .await;
    for id in NODES {
        cluster.kill(id);
        cluster.set(id, "VAULT_PKCS11_KEY_LABEL", "master-2");
        cluster.set(id, "VAULT_KMS_REWRAP_ENABLED", "true");
    }
    cluster.set(3, CONFIG_VARIABLE, other.config().to_str().unwrap());
    cluster.start_all().await;
    for id in NODES {
        create_many(&cluster.client_for(&[id]), &format!("by/{id}"), 1, 1, 0).await;
        let refused = expect(cluster.admin(id, Method::POST, "/v1/admin/kms/rewrap"), 409).await.to_string();
        assert!(refused.contains(if id == 3 { "node 1: " } else { "node 3: " }), "{refused}");
        for reader in NODES {
            let read = cluster.admin(
                reader,
                Method::GET,
                &format!("/v1/secrets/by/{id}/0?consistency=linearizable"),
            );
            expect(read, 200).await;
        }
    }
    assert_eq!(cluster.kms_status(1).await["versions_by_key"], json!({"pkcs11:master-1": 3}));

    until("the held-back move counts as a failing job", async || {
        let metrics = cluster.admin(1, Method::GET, "/metrics").send().await.ok()?.text().await.ok()?;
        metrics.contains("hyperion_vault_job_failing{worker=\"key move\"} 1").then_some(())
    })
    .await;

    // With the same key in every HSM, the automatic rewrap starts.
    cluster.kill(3);
    cluster.set(3, CONFIG_VARIABLE, hsm.config().to_str().unwrap());
    cluster.start_all().await;
    until("the move is complete", async || cluster.uses_only(1, "pkcs11:master-2").await.then_some(())).await;
}
