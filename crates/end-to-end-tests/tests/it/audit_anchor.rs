//! Anchoring of audit log heads in the replicated state, which makes tampering detectable.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyperion_vault_audit::{Hash, Record, seal};
use reqwest::Method;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::audit_log::{records, records_at};
use crate::vault::Vault;

const FAST_ANCHORING: &[(&str, &str)] = &[("VAULT_AUDIT_ANCHOR_SECS", "1")];
const TIMEOUT: Duration = Duration::from_secs(20);

async fn trails(vault: &Vault) -> Vec<Value> {
    let heads = vault.expect(Method::GET, "/v1/admin/audit/heads", Value::Null, 200).await;
    heads["nodes"]
        .as_array()
        .unwrap()
        .first()
        .map_or(Vec::new(), |node| node["trails"].as_array().unwrap().clone())
}

/// Polls the anchored heads until `condition` holds.
async fn wait_for_heads(vault: &Vault, condition: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let started = Instant::now();
    loop {
        let found = trails(vault).await;
        if condition(&found) {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "{found:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

fn newest_seq(trails: &[Value]) -> u64 {
    trails.first().map_or(0, |trail| trail["heads"][0]["seq"].as_u64().unwrap())
}

#[tokio::test]
async fn anchors_latest_record() {
    let vault = Vault::start(FAST_ANCHORING);
    let first = newest_seq(&wait_for_heads(&vault, |trails| newest_seq(trails) > 0).await);
    let anchored = wait_for_heads(&vault, |trails| newest_seq(trails) > first).await;
    let in_file = records(&vault);
    for head in anchored[0]["heads"].as_array().unwrap() {
        let record = in_file.iter().find(|record| record["seq"] == head["seq"]).unwrap();
        assert_eq!(record["hash"], head["hash"]);
    }
}

#[tokio::test]
async fn anchors_last_record_on_shutdown() {
    let mut vault = Vault::start(&[("VAULT_AUDIT_ANCHOR_SECS", "86400")]);
    vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    assert_eq!(vault.terminate().code(), Some(0));
    let last = records(&vault).last().unwrap()["seq"].as_u64().unwrap();
    vault.resume();
    let anchored = trails(&vault).await;
    let heads = anchored[0]["heads"].as_array().unwrap();
    assert!(heads.iter().any(|head| head["seq"] == last), "{last} in {heads:?}");
}

/// Only synced records are anchored, so a crash is never mistaken for tampering.
#[tokio::test]
async fn crash_is_not_reported_as_tampering() {
    let mut vault = Vault::start(FAST_ANCHORING);
    for _ in 0..3 {
        wait_for_heads(&vault, |trails| newest_seq(trails) > 0).await;
        vault.kill();
        vault.resume();
    }
    let before = newest_seq(&trails(&vault).await);
    let anchored = wait_for_heads(&vault, |trails| newest_seq(trails) > before).await;
    assert_eq!(anchored.len(), 1, "expected a single audit trail");
    assert!(records(&vault).iter().all(|record| record["action"] != "audit.check"));
}

/// Regression test: the new trail was anchored before the problem was stored, so the next start found nothing wrong.
#[tokio::test]
async fn deleted_log_stays_a_problem_across_crashes_until_it_is_accepted() {
    let mut vault = Vault::start(FAST_ANCHORING);
    let is_listed = async |vault: &Vault| {
        let list = vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await;
        list["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "audit_broken")
    };
    wait_for_heads(&vault, |trails| newest_seq(trails) > 0).await;
    fs::remove_file(vault.audit_path()).unwrap();
    wait_for_heads(&vault, |trails| trails.len() == 2).await;
    for _ in 0..2 {
        vault.kill();
        vault.resume();
        assert!(is_listed(&vault).await);
    }
    let accept = serde_json::json!({"code": "audit_broken", "subject": "node 1"});
    vault.expect(Method::POST, "/v1/admin/problems/silence", accept, 200).await;
    assert!(!is_listed(&vault).await);
    assert_eq!(vault.terminate().code(), Some(0));
    vault.resume();
    assert!(!is_listed(&vault).await);
    assert_eq!(trails(&vault).await.len(), 2);
}

#[tokio::test]
async fn detects_log_truncated_while_stopped() {
    type Tampering = fn(&[&str]) -> String;
    let truncate: Tampering = |lines| lines[..lines.len() - 1].join("\n") + "\n";
    let clear: Tampering = |_| String::new();
    for tamper in [truncate, clear] {
        let mut vault = Vault::start(&[("VAULT_AUDIT_ANCHOR_SECS", "86400")]);
        vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
        assert_eq!(vault.terminate().code(), Some(0));
        let text = fs::read_to_string(vault.audit_path()).unwrap();
        fs::write(vault.audit_path(), tamper(&text.lines().collect::<Vec<_>>())).unwrap();
        vault.set("VAULT_AUDIT_ANCHOR_SECS", "1");
        vault.resume();
        let anchored = wait_for_heads(&vault, |trails| trails.len() == 2).await;
        assert_eq!((&anchored[0]["trail"], &anchored[1]["trail"]), (&Value::from(2), &Value::from(1)));
        let alarms: Vec<_> =
            records(&vault).into_iter().filter(|record| record["action"] == "audit.check").collect();
        assert_eq!(alarms.len(), 1);
        assert_eq!(
            (&alarms[0]["actor"], &alarms[0]["outcome"]),
            (&Value::from("system:audit"), &Value::from("error"))
        );
        vault.wait_for_log("anchored records are missing or were modified").await;
        let metrics = vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
        assert!(metrics.contains("hyperion_vault_audit_breaks_total 1"), "{metrics}");
        // The mismatch is reported only once.
        let at = newest_seq(&anchored);
        assert_eq!(wait_for_heads(&vault, |trails| newest_seq(trails) > at).await.len(), 2);
    }
}

/// Missing leading records must not be attributed to retention, or the whole log could be replaced unnoticed.
#[tokio::test]
async fn detects_missing_first_segment() {
    type Tampering = fn(&Path);
    let remove_first_segment: Tampering = |active| {
        fs::remove_file(segment_path(active, 1)).unwrap();
    };
    let replace: Tampering = |active| {
        let record: Record = serde_json::from_value(records_at(active).remove(0)).unwrap();
        fs::remove_file(segment_path(active, 1)).unwrap();
        fs::remove_file(active).unwrap();
        let mut forged = Vec::new();
        seal(&Record { seq: 9_000, ..record }, &Hash::from_bytes([7; 32]), &mut forged).unwrap();
        fs::write(segment_path(active, 9_000), forged).unwrap();
    };
    for tamper in [remove_first_segment, replace] {
        let mut vault =
            Vault::start(&[("VAULT_AUDIT_SEGMENT_BYTES", "65536"), ("VAULT_AUDIT_ANCHOR_SECS", "1")]);
        for number in 0..200 {
            vault.expect(Method::GET, &format!("/v1/versions/s{number}"), Value::Null, 404).await;
        }
        assert_eq!(vault.terminate().code(), Some(0));
        tamper(&vault.audit_path());
        vault.resume();
        let anchored = wait_for_heads(&vault, |trails| trails.len() == 2).await;
        assert!(
            anchored[0]["kept_from"].as_u64().unwrap() > 1 && anchored[1]["kept_from"] == 1,
            "{anchored:?}"
        );
    }
}

/// Returns the path of the closed segment whose first record is `seq`.
fn segment_path(active: &Path, seq: u64) -> PathBuf {
    active.with_file_name(format!("audit.jsonl.{seq:020}"))
}

#[tokio::test]
async fn mirrors_records_to_stdout() {
    let mut vault = Vault::start(&[("VAULT_AUDIT_STDOUT", "true")]);
    vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    vault.terminate();
    let printed = fs::read_to_string(vault.home().join("stdout.log")).unwrap();
    assert!(!printed.is_empty());
    assert_eq!(printed, fs::read_to_string(vault.audit_path()).unwrap());
}
