//! Scenarios in which the KMS fails before a changed secret is read again, or after a restart (ADR 0105).

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_core::state::table::rewrap;
use hyperion_vault_kms::{CacheConfig, EncryptionContext};
use hyperion_vault_raft::NodeConfig;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::cluster::machine::Machine;
use crate::run::{all_serve, in_time, with_custom_cluster};
use crate::scenario::{SECOND, Scenario};
use crate::world::kms::KmsFault;
use crate::world::network::LinkFault;

const LASTING: Duration = Duration::from_secs(3_600);
/// The limit that the manual states.
const READY_MAX: Duration = Duration::from_secs(2);
/// The background sample unwraps a random stored key now and then.
const SAMPLED_KEYS_MAX: usize = 1;

/// Runs `scenario` with one of the followers. Changes go to the leader, so that nothing else unwraps a follower's keys.
fn with_follower<F>(seed: u64, ttl_secs: u32, scenario: fn(Scenario, Arc<Machine>) -> F)
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let cache = CacheConfig { ttl: ttl_secs * SECOND, outage_ttl: Duration::ZERO, entries_max: 1_000 };
    let configure = |defaults| NodeConfig { snapshot_every_entries: 25, log_entries_kept: 0, ..defaults };
    with_custom_cluster(
        seed,
        move |main| {
            let cluster = Cluster::start_with(main, 3, configure);
            cluster.machines.iter().for_each(|machine| *machine.key_cache.lock() = Some(cache));
            cluster.kms.set_latency(5);
            cluster
        },
        move |cluster| {
            let leader = cluster.likely_leader().id;
            let follower = cluster.machines.iter().find(|machine| machine.id != leader).cloned().unwrap();
            scenario(Scenario::new(cluster), follower)
        },
    );
}

impl Scenario {
    async fn change(&self, line: &str, body: Value) -> Result<Value, String> {
        let response = self.workload.call(&self.cluster.likely_leader(), line, body).await;
        response.ok_or_else(|| format!("{line} failed"))
    }

    async fn put(&self, name: &str, value: &str) -> Result<(), String> {
        self.change(&format!("POST /v1/secret/data/{name}"), json!({"data": {"a": value}})).await.map(drop)
    }

    async fn get(&self, machine: &Machine, name: &str) -> Option<String> {
        let response =
            self.workload.call(machine, &format!("GET /v1/secret/data/{name}"), Value::Null).await?;
        response.pointer("/data/data/a")?.as_str().map(str::to_owned)
    }

    async fn expect(&self, machine: &Machine, name: &str, value: Option<&str>) -> Result<(), String> {
        let found = self.get(machine, name).await;
        let is_expected = found.as_deref() == value;
        is_expected
            .then_some(())
            .ok_or_else(|| format!("node {}: {name} is {found:?}, not {value:?}", machine.id))
    }

    async fn encrypt(&self, machine: &Machine) -> Result<(), String> {
        let response =
            self.workload.call(machine, "POST /v1/transit/encrypt/k", json!({"plaintext": ""})).await;
        response.map(drop).ok_or_else(|| format!("node {} cannot encrypt", machine.id))
    }

    /// Gives the nodes their time to unwrap, and then runs `check` without the KMS.
    async fn in_outage(
        &self,
        after: &str,
        check: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        sleep(READY_MAX).await;
        self.fail_all(KmsFault::Outage, LASTING);
        check.await.map_err(|error| format!("after {after}, {error}"))?;
        self.cluster.machines.iter().for_each(|machine| self.cluster.kms.heal(machine.id));
        in_time(&self.cluster, "ending the outage", all_serve(&self.cluster, &self.workload)).await
    }

    async fn expect_everywhere(&self, name: &str, value: &str) -> Result<(), String> {
        for machine in &self.cluster.machines {
            self.expect(machine, name, Some(value)).await?;
        }
        Ok(())
    }

    async fn until_rewrapped(&self) {
        let is_done = || {
            let view = self.cluster.likely_leader().server()?.node.view();
            let completed = rewrap::get(&*view).ok()??.completed_rotation_at;
            Some(completed == self.cluster.kms.rotated_at())
        };
        while is_done() != Some(true) {
            sleep(SECOND / 5).await;
        }
    }

    /// Returns when the node has asked the KMS to unwrap these versions.
    fn unwraps(&self, machine: &Machine, name: &str, versions: std::ops::Range<u64>) -> Vec<Instant> {
        let name = SecretName::parse(name).unwrap();
        let context = |number| EncryptionContext::for_version(&name, VersionNumber::new(number));
        versions.flat_map(|number| self.cluster.kms.unwraps(machine.id, &context(number))).collect()
    }
}

#[test]
fn every_new_version_of_a_secret_in_use_survives_an_outage() {
    with_follower(1, 300, |scenario, follower| async move {
        let s = &scenario;
        s.put("app", "first").await?;
        s.put("unread", "first").await?;
        sleep(SECOND).await;
        s.expect_everywhere("app", "first").await?;
        let backup = s.workload.back_up().await?;

        s.put("unread", "second").await?;
        s.put("app", "skipped").await?;
        s.put("app", "written").await?;
        s.in_outage("two writes", s.expect_everywhere("app", "written")).await?;
        s.change("POST /v1/secrets/app/rollback", json!({"version": 2})).await?;
        s.in_outage("a rollback", s.expect_everywhere("app", "skipped")).await?;
        s.change("POST /v1/secrets/app/move", json!({"to": "moved"})).await?;
        s.in_outage("a move", s.expect_everywhere("moved", "skipped")).await?;
        s.workload.restore(backup).await?;
        s.in_outage("a restore", s.expect_everywhere("app", "first")).await?;
        s.cluster.kms.rotate();
        in_time(&s.cluster, "rewrapping", s.until_rewrapped()).await?;
        s.in_outage("a rewrap", s.expect_everywhere("app", "first")).await?;

        let isolation = 4 * SECOND;
        for other in s.cluster.machines.iter().filter(|other| other.id != follower.id) {
            s.cluster.network.inject(other.id, follower.id, LinkFault::Refusal, isolation);
        }
        s.put("app", "missed").await?;
        // Enough for a snapshot, after which the log lacks that write.
        for _ in 0..60 {
            s.put("filler", "").await?;
        }
        sleep(isolation + 2 * SECOND).await;
        s.in_outage("a snapshot", s.expect_everywhere("app", "missed")).await?;

        s.change("POST /v1/secrets/app/copy", json!({"to": "copy"})).await?;
        let unread =
            async { s.expect(&follower, "unread", None).await.and(s.expect(&follower, "copy", None).await) };
        s.in_outage("all changes", unread).await
    });
}

/// Regression test: a rename was followed only if it moved one secret, to a name that sorts before the old one.
#[test]
fn renamed_environments_and_projects_survive_an_outage() {
    with_follower(5, 300, |scenario, follower| async move {
        let s = &scenario;
        let environments = json!({"environments": [{"name": "dev"}, {"name": "prod"}]});
        s.change("PUT /v1/admin/projects/shop", environments).await?;
        s.put("shop/dev", "unread").await?;
        s.put("shop/prod", "read").await?;
        sleep(SECOND).await;
        s.expect_everywhere("shop/prod", "read").await?;
        for (project, rename, name) in [
            ("shop", json!({"environment": "prod", "to": "stage"}), "shop/stage"),
            ("shop", json!({"to": "mall"}), "mall/stage"),
            ("mall", json!({"to": "store"}), "store/stage"),
        ] {
            s.change(&format!("POST /v1/admin/projects/{project}/rename"), rename).await?;
            s.in_outage("a rename", s.expect_everywhere(name, "read")).await?;
        }
        s.in_outage("all renames", s.expect(&follower, "store/dev", None)).await
    });
}

#[test]
fn rotated_secret_and_replaced_mount_key_survive_an_outage() {
    with_follower(2, 300, |scenario, follower| async move {
        let s = &scenario;
        let read = || s.workload.call(&follower, "GET /v1/secrets/password", Value::Null);
        let password = json!({"name": "password", "kind": "automatic", "rotation_interval_secs": 86_400});
        s.change("POST /v1/secrets", password).await?;
        s.change("POST /v1/sys/mounts/transit", json!({"type": "transit"})).await?;
        s.encrypt(&follower).await?;
        read().await.ok_or("the secret is not served")?;

        let rotated = s.change("POST /v1/secrets/password/rotate", Value::Null).await?;
        s.change("POST /v1/admin/kms/keys/replace", json!({"mount": "transit"})).await?;
        sleep(15 * SECOND).await;
        let check = async {
            let is_new = read().await.is_some_and(|read| read.get("value") == rotated.get("value"));
            is_new.then_some(()).ok_or("the new password is not served")?;
            s.encrypt(&follower).await
        };
        s.in_outage("a rotation and a replacement", check).await
    });
}

#[test]
fn node_that_starts_in_an_outage_unwraps_the_most_used_keys_first() {
    with_follower(3, 300, |scenario, follower| async move {
        let s = &scenario;
        let leader = s.cluster.likely_leader();
        let names: Vec<_> = (0..20).map(|number| format!("s{number}")).collect();
        s.put("unread", "v").await?;
        s.change("POST /v1/sys/mounts/transit", json!({"type": "transit"})).await?;
        s.encrypt(&leader).await?;
        for name in &names {
            s.put(name, "v").await?;
            for _ in 0..if name == "s7" { 8 } else { 1 } {
                s.expect(&leader, name, Some("v")).await?;
            }
        }
        leader
            .server()
            .ok_or("no leader")?
            .access_record()
            .flush()
            .await
            .map_err(|error| error.to_string())?;

        s.cluster.kms.inject(follower.id, KmsFault::Outage, 5 * SECOND);
        follower.process().kill();
        sleep(5 * SECOND).await;
        in_time(&s.cluster, "restarting", all_serve(&s.cluster, &s.workload)).await?;
        sleep(READY_MAX).await;
        let check = async {
            for name in &names {
                s.expect(&follower, name, Some("v")).await?;
            }
            s.encrypt(&follower).await?;
            s.expect(&follower, "unread", None).await
        };
        s.in_outage("a restart", check).await?;

        let last_unwrap = |name: &String| (s.unwraps(&follower, name, 1..2).pop(), name.clone());
        let mut order: Vec<_> = names.iter().map(last_unwrap).collect();
        order.sort();
        match order.as_slice() {
            [(Some(first), name), .., (Some(last), _)] if name == "s7" && *last - *first >= SECOND / 12 => {
                Ok(())
            }
            _ => Err(format!("the unwraps are out of order, or not paced: {order:?}")),
        }
    });
}

#[test]
fn early_unwraps_end_with_the_reads_and_with_the_permission() {
    with_follower(4, 4, |scenario, follower| async move {
        let s = &scenario;
        s.put("app", "v").await?;
        s.expect(&follower, "app", Some("v")).await?;
        for _ in 2..12 {
            sleep(SECOND).await;
            s.put("app", "v").await?;
        }
        let in_use = s.unwraps(&follower, "app", 2..5).len();
        let unused = s.unwraps(&follower, "app", 6..12).len();
        if !(3..=3 + SAMPLED_KEYS_MAX).contains(&in_use) || unused > SAMPLED_KEYS_MAX {
            return Err(format!("{in_use} unwraps of 3 versions in use, and {unused} of later ones"));
        }

        s.put("busy", "v").await?;
        s.expect(&follower, "busy", Some("v")).await?;
        s.expect(&follower, "app", Some("v")).await?;
        s.put("app", "unwrapped early").await?;
        sleep(SECOND / 4).await;
        s.cluster.kms.inject(follower.id, KmsFault::Refusal, LASTING);
        s.expect(&follower, "app", Some("unwrapped early")).await?;
        for _ in 2..42 {
            s.put("busy", "v").await?;
            sleep(SECOND / 10).await;
        }
        s.expect(&follower, "app", None).await?;
        let refused = s.unwraps(&follower, "busy", 2..42).len();
        if refused <= 2 + SAMPLED_KEYS_MAX { Ok(()) } else { Err(format!("{refused} calls were refused")) }
    });
}
