//! Faults of node 3, which node 1 must report.

use std::fs;
use std::time::Duration;

use hyperion_vault_app::problem::Code;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_fixtures::pebble::Pebble;
use hyperion_vault_fixtures::prerequisite::{command, require};
use hyperion_vault_platform::SystemClock;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use super::stage::Stage;
use crate::backup::put;
use crate::cluster::delaying_proxy::{Proxies, Speed};
use crate::cluster::network::Network;
use crate::cluster::writers::create_many;
use crate::cluster::{terminal, until};
use crate::small_disk::SmallDisk;

const DAY: Duration = Duration::from_secs(86_400);
const SICK: &str = "node 3";

pub(super) async fn careless_replacement() -> Stage {
    let mut stage = Stage::prepare(3);
    stage.start().await;
    accept_tls_on_one_node(&stage).await;
    // A node anchors its audit log when it stops.
    stage.cluster.status(3).await.unwrap();
    stage.cluster.terminate(3).await;
    stage.begins(&[(Code::NodeUnreachable, SICK)]).await;
    stage.outlasts(&[Code::NodeUnreachable]).await;
    expect_quiet_maintenance(&stage).await;

    stage.advises(Code::NodeUnreachable, "replace it");
    stage.cluster.wipe(3);
    stage.cluster.unset(3, "VAULT_READ_AUTH");
    stage.cluster.set(3, "VAULT_AUDIT_ANCHOR_SECS", "1");
    stage.set_clock(3, "+1m");
    install_certificate(&mut stage, 2 * DAY);
    stage.cluster.spawn(3);
    let mistakes = [
        (Code::SettingsDiffer, "VAULT_READ_AUTH"),
        (Code::ClockSkew, SICK),
        (Code::CertificateExpiring, SICK),
    ];
    stage.begins(&mistakes).await;
    stage.begins(&[(Code::AuditLost, SICK)]).await;
    stage
        .outlasts(&[Code::SettingsDiffer, Code::ClockSkew, Code::CertificateExpiring, Code::AuditLost])
        .await;
    stage.run_fix(Code::AuditLost, "");
    stage.is_hidden(&[Code::AuditLost]).await;

    stage.advises(Code::SettingsDiffer, "VAULT_READ_AUTH the same value");
    stage.cluster.set(3, "VAULT_READ_AUTH", "token");
    stage.advises(Code::ClockSkew, "time synchronization");
    stage.set_clock(3, "+0");
    stage.advises(Code::CertificateExpiring, "Replace the certificate");
    install_certificate(&mut stage, 90 * DAY);
    stage.cluster.terminate(3).await;
    stage.cluster.spawn(3);
    stage
        .ends(&[Code::NodeUnreachable, Code::SettingsDiffer, Code::ClockSkew, Code::CertificateExpiring])
        .await;
    stage
}

/// Regression test: `status --check` failed for the address of a node whose absence was silenced.
async fn expect_quiet_maintenance(stage: &Stage) {
    stage.accept_risks().await;
    let code = Code::NodeUnreachable.as_str();
    stage
        .call("POST admin/problems/silence", json!({"code": code, "subject": SICK, "duration_secs": 600}))
        .await;
    let check = |ids: &[u64]| terminal::run_at(&stage.cluster, ids, &["status", "--check"]);
    until("the check passes", async || (check(&[1, 2, 3]) == (Some(0), String::new())).then_some(())).await;
    assert_eq!(check(&[1, 3, 4]).0, Some(1));
    stage.call("POST admin/problems/unsilence", json!({"code": code})).await;
}

async fn accept_tls_on_one_node(stage: &Stage) {
    let risk = json!({"code": Code::SettingsDiffer.as_str(), "subject": "VAULT_TLS_CERT"});
    stage.call("POST admin/problems/silence", risk).await;
}

fn install_certificate(stage: &mut Stage, lifetime: Duration) {
    let mut params = CertificateParams::new(["vault.example".to_owned()]).unwrap();
    params.not_after =
        date_time_ymd(1970, 1, 1) + Duration::from_millis(SystemClock.now().as_unix_ms()) + lifetime;
    let key = KeyPair::generate().unwrap();
    for (name, pem) in
        [("VAULT_TLS_CERT", params.self_signed(&key).unwrap().pem()), ("VAULT_TLS_KEY", key.serialize_pem())]
    {
        let path = stage.cluster.node(3).home().join(name);
        fs::write(&path, pem).unwrap();
        stage.cluster.set(3, name, path.to_str().unwrap());
    }
}

pub(super) async fn failed_order() -> Stage {
    let pebble = Pebble::start(json!({})).await;
    let mut stage = Stage::prepare(3);
    stage.start().await;
    for (name, value) in pebble.settings() {
        stage.cluster.set(3, name, value);
    }
    stage.cluster.unset(3, "VAULT_ACME_CA_FILE");
    stage.cluster.terminate(3).await;
    stage.cluster.spawn(3);
    stage.begins(&[(Code::CertificateRenewalFailing, SICK)]).await;
    stage.outlasts(&[Code::CertificateRenewalFailing]).await;
    stage.advises(Code::CertificateRenewalFailing, "Remove the cause");
    stage.cluster.set(3, "VAULT_ACME_CA_FILE", &pebble.ca_file);
    stage.cluster.terminate(3).await;
    stage.cluster.spawn(3);
    stage.ends(&[Code::CertificateRenewalFailing]).await;
    stage
}

pub(super) async fn pair_of_nodes() -> Stage {
    let mut stage = Stage::prepare(2);
    stage.start().await;
    stage.begins(&[(Code::TwoVoters, "cluster")]).await;
    stage.outlasts(&[Code::TwoVoters]).await;
    stage.advises(Code::TwoVoters, "third");
    stage.cluster.prepare_node(3, &[1, 2, 3]);
    stage.cluster.spawn(3);
    stage.cluster.wait_alive(3).await;
    let address = stage.cluster.raft_address(3);
    for words in [&["cluster", "add", "3", &address][..], &["cluster", "promote", "3"]] {
        until(words[1], async || (terminal::run_at(&stage.cluster, &[1], words).0 == Some(0)).then_some(()))
            .await;
    }
    stage.ends(&[Code::TwoVoters]).await;
    stage
}

pub(super) async fn outages() -> Stage {
    let mut stage = Stage::prepare(3);
    stage.start().await;
    accept_tls_on_one_node(&stage).await;
    stage.add_heartbeat().await;
    stage.cluster.kill(2);
    stage.cluster.kill(3);
    stage.stops_heartbeat(&[Code::CommitsFailing]).await;
    stage.advises(Code::CommitsFailing, "Start the nodes");
    stage.cluster.start_node(2).await;
    stage.ends(&[Code::CommitsFailing]).await;

    install_certificate(&mut stage, Duration::from_secs(10));
    stage.cluster.spawn(3);
    stage.begins(&[(Code::CertificateExpired, SICK)]).await;
    stage.outlasts(&[Code::CertificateExpired]).await;
    stage.advises(Code::CertificateExpired, "reloads them by itself");
    install_certificate(&mut stage, 90 * DAY);
    stage.ends(&[Code::CertificateExpired]).await;
    stage.expect_heartbeat().await;
    stage
}

pub(super) async fn hung_disk() -> Stage {
    let mut stage = Stage::prepare(3);
    stage.cluster.allow_hung_disks();
    stage.start().await;
    stage.cluster.make_leader(1).await;
    let disk = stage.cluster.hang_disk(3, "audit");
    stage.cluster.status(3).await;
    stage.begins(&[(Code::AuditFailing, SICK)]).await;
    stage.outlasts(&[Code::AuditFailing]).await;
    stage.advises(Code::AuditFailing, "repair it");
    drop(disk);
    stage.ends(&[Code::AuditFailing]).await;

    let disk = stage.cluster.hang_disk(3, "vault.raft");
    put(stage.vault(), "a", "v").await;
    stage.begins(&[(Code::NodeImpaired, SICK)]).await;
    stage.outlasts(&[Code::NodeImpaired]).await;
    let list = stage.call("GET admin/problems", Value::Null).await.to_string();
    assert!(!list.contains(Code::CommitsFailing.as_str()), "the other nodes still commit: {list}");
    stage.advises(Code::NodeImpaired, "disk");
    drop(disk);
    stage.ends(&[Code::NodeImpaired]).await;
    stage
}

pub(super) async fn full_disk() -> Stage {
    require("root", rustix::process::geteuid().is_root());
    let disk = SmallDisk::mount(100 * 1_024).unwrap();
    let mut stage = Stage::prepare(3);
    stage.cluster.set(3, "VAULT_DB_PATH", disk.path().join("vault.redb").to_str().unwrap());
    stage.start().await;
    stage.cluster.make_leader(1).await;
    disk.leave(4 << 20);
    stage.begins(&[(Code::DiskSpaceLow, SICK), (Code::DiskFull, SICK)]).await;
    stage.attempt("POST admin/kms/verify?compact=true", Value::Null).await;
    stage.begins(&[(Code::CompactionFailing, SICK)]).await;

    let codes = [Code::DiskSpaceLow, Code::DiskFull, Code::CompactionFailing];
    stage.outlasts(&codes).await;
    codes.into_iter().for_each(|code| stage.advises(code, "space"));
    assert!(command("mount").args(["-o", "remount,size=1g"]).arg(disk.path()).status().unwrap().success());
    stage.ends(&codes).await;
    stage
}

pub(super) async fn distant_nodes() -> Stage {
    let mut stage = Stage::prepare_on(Network::new(), 3);
    require("root, iproute2 and nftables", stage.cluster.network.can_partition());
    let proxies = Proxies::between_nodes(&stage.cluster, Speed::FAST).await;
    stage.relay_webhook().await;
    stage.start().await;
    proxies.set_speed(Speed { round_trip: Duration::from_millis(310), ..Speed::FAST });
    stage.begins(&[(Code::SlowLink, SICK)]).await;
    stage.outlasts(&[Code::SlowLink]).await;
    stage.advises(Code::SlowLink, "Check the link");
    proxies.set_speed(Speed::FAST);
    stage.ends(&[Code::SlowLink]).await;

    stage.cluster.kill(3);
    let client = stage.cluster.client_for(&[stage.cluster.leader().await]);
    // The large values take over a minute to transfer, and the many entries wait behind them.
    create_many(&client, "large", 100, 2, 100_000).await;
    create_many(&client, "small", 5_100, 16, 1).await;
    proxies.set_speed(Speed { megabits_per_second: 1, ..Speed::FAST });
    stage.cluster.spawn(3);
    stage.begins(&[(Code::NodeLagging, SICK)]).await;
    stage.advises(Code::NodeLagging, "bandwidth");
    proxies.set_speed(Speed::FAST);
    stage.ends(&[Code::NodeLagging]).await;
    stage
}
