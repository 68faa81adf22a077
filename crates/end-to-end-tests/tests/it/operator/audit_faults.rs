//! Files that change under a running node, and a disk that is full of segments that wait for a broken archive.

use std::fs;

use hyperion_vault_audit::ClosedSegment;
use reqwest::Method;
use serde_json::{Value, json};

use super::{expect_code, run};
use crate::audit_log::records;
use crate::disk_reserve::DISK_KIB;
use crate::engines::wait_until;
use crate::small_disk::SmallDisk;
use crate::vault::Vault;

async fn problem(vault: &Vault, code: &str) -> Option<Value> {
    let list = vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await;
    list["problems"].as_array().unwrap().iter().find(|problem| problem["code"] == code).cloned()
}

async fn wait_for_problem(vault: &Vault, code: &str, field: &str, text: &str) -> Value {
    let has_text = |found: Value| found[field].as_str().is_some_and(|found| found.contains(text));
    wait_until(&format!("{code} says {text}"), async || problem(vault, code).await.is_some_and(has_text))
        .await;
    problem(vault, code).await.unwrap()
}

/// Returns the number of the node's current trail, and the last anchored record.
async fn anchor(vault: &Vault) -> (Option<u64>, Option<u64>) {
    let heads = vault.expect(Method::GET, "/v1/admin/audit/heads", Value::Null, 200).await;
    let trail = &heads["nodes"][0]["trails"][0];
    (trail["trail"].as_u64(), trail["heads"][0]["seq"].as_u64())
}

async fn restart_and_anchor(vault: &mut Vault) {
    vault.terminate();
    let last = records(vault).last().unwrap()["seq"].as_u64();
    vault.resume();
    wait_until("the log is anchored again", async || anchor(vault).await.1 > last).await;
}

/// Regression test: a deleted log was only logged, and `status --check` passed until the next start.
#[tokio::test]
async fn errors_about_own_files_are_problems_until_they_are_accepted() {
    let mut vault = Vault::start(&[("VAULT_AUDIT_ANCHOR_SECS", "1")]);
    wait_until("the log is anchored", async || anchor(&vault).await.0 == Some(1)).await;
    fs::remove_file(vault.audit_path()).unwrap();
    wait_for_problem(&vault, "audit_broken", "cause", "audit.jsonl").await;
    wait_until("a new trail begins", async || anchor(&vault).await.0 == Some(2)).await;
    expect_code(&run(&vault, &["audit", "search", "--since", "1h"]), 1, "no longer in the cluster");
    expect_code(&run(&vault, &["status", "--accept", "audit_broken"]), 0, "");

    let recovery_file = vault.data_dir().join("vault.admin-order");
    fs::write(&recovery_file, "damaged").unwrap();
    restart_and_anchor(&mut vault).await;
    wait_for_problem(&vault, "file_error", "cause", "vault.admin-order").await;
    assert_eq!((anchor(&vault).await.0, problem(&vault, "audit_broken").await), (Some(2), None));
    expect_code(&run(&vault, &["status", "--accept", "file_error", "--subject", "node 1"]), 0, "");
    assert_eq!(problem(&vault, "file_error").await, None);

    fs::rename(vault.audit_path().parent().unwrap(), vault.data_dir().join("moved")).unwrap();
    expect_code(&run(&vault, &["status", "--check"]), 5, "its directory is gone; restart the node");
}

/// Leaves a record that takes up most of a segment.
async fn read(vault: &Vault) -> (u16, String) {
    let names = json!({"names": vec!["x".repeat(200); 250]});
    let response = vault.request(Method::POST, "/v1/batch/secrets").json(&names).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// Writes about 1 MB of segments, and then fills the disk until reads are refused.
async fn fill(vault: &Vault, disk: &SmallDisk) {
    for _ in 0..20 {
        read(vault).await;
    }
    wait_until("reads are refused", async || {
        disk.leave((8 << 20) - 100_000);
        let (status, text) = read(vault).await;
        assert!(!text.contains("delete"), "{text}");
        status == 503 && text.contains("hyperion-vault status")
    })
    .await;
}

async fn expect_service(vault: &Vault) {
    wait_until("reads are served", async || read(vault).await.0 == 200).await;
}

/// Slow because the server looks after its segments once a second, and starts seven times.
#[tokio::test]
async fn a_disk_that_waiting_segments_have_filled_is_freed() {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let backups = tempfile::tempdir().unwrap();
    fs::write(backups.path().join("audit"), "not a directory").unwrap();
    let mut vault = Vault::prepare(&[
        ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
        ("VAULT_AUDIT_SEGMENTS_MAX", "2"),
        ("VAULT_AUDIT_ARCHIVE", "true"),
        ("VAULT_BACKUP_DIR", backups.path().to_str().unwrap()),
    ]);
    std::os::unix::fs::symlink(disk.path(), vault.data_dir()).unwrap();
    vault.resume();
    let oldest = |vault: &Vault| ClosedSegment::list(&vault.audit_path()).unwrap()[0].first_seq;

    fill(&vault, &disk).await;
    let failing = wait_for_problem(&vault, "audit_archive_failing", "command", "audit discard").await;
    let fix = failing["fix"].as_str().unwrap();
    assert!(fix.contains("its disk is full in") && fix.contains("gives up records 1 to"), "{fix}");
    assert_eq!(oldest(&vault), 1, "by default, no waiting segment is deleted");
    expect_code(&run(&vault, &["audit", "discard", "--through", "9", "--yes"]), 2, "--node-id");
    let mut words = Vec::from_iter(failing["command"].as_str().unwrap().split(' ').skip(1));
    expect_code(&run(&vault, &words), 1, "confirmation required");
    words.push("--yes");
    expect_code(&run(&vault, &words), 0, "node 1 discarded records 1 to");
    expect_code(&run(&vault, &words), 0, "discarded nothing");
    expect_service(&vault).await;
    wait_for_problem(&vault, "audit_discarded", "cause", "Records 1 to").await;
    let path = vault.audit_path();
    let verify = ["audit", "verify", "--path", path.to_str().unwrap(), "--accept-discarded"];
    expect_code(&run(&vault, &verify[..4]), 1, "FAILED: records 1 to");
    expect_code(&run(&vault, &verify), 0, "were discarded before they were archived");
    expect_code(&run(&vault, &["audit", "search", "--since", "1h"]), 1, "reaches back only to");

    for (setting, value) in [("VAULT_AUDIT_DISCARD_UNARCHIVED", "true"), ("VAULT_AUDIT_ARCHIVE", "false")] {
        disk.free();
        fill(&vault, &disk).await;
        let before = oldest(&vault);
        vault.terminate();
        vault.set(setting, value);
        vault.resume();
        wait_until("the backlog is deleted", async || oldest(&vault) > before).await;
        vault.terminate();
        vault.unset("VAULT_AUDIT_DISCARD_UNARCHIVED");
        vault.resume();
        expect_service(&vault).await;
        let discards = hyperion_vault_audit::find_discards(&path).unwrap();
        assert!(discards.iter().any(|text| text.starts_with(&format!("records {before} "))), "{setting}");
        assert!(problem(&vault, "audit_discarded").await.is_some(), "it outlasts a restart");
        assert_eq!(problem(&vault, "audit_broken").await, None);
    }

    // Regression test: a discard under a lower limit, which the full disk kept from being anchored, looked like tampering.
    disk.free();
    vault.terminate();
    vault.set("VAULT_AUDIT_ARCHIVE", "true");
    vault.set("VAULT_AUDIT_SEGMENTS_MAX", "100");
    vault.resume();
    fill(&vault, &disk).await;
    vault.terminate();
    let last = records(&vault).last().unwrap()["seq"].as_u64();
    disk.leave(3_000 << 10);
    vault.set("VAULT_AUDIT_SEGMENTS_MAX", "2");
    vault.resume();
    let before = oldest(&vault);
    wait_until("the node is up", async || run(&vault, &["audit", "discard", "--yes"]).status.success()).await;
    assert!(oldest(&vault) > before);
    disk.free();
    wait_until("the log is anchored again", async || anchor(&vault).await.1 > last).await;
    assert_eq!((anchor(&vault).await.0, problem(&vault, "audit_broken").await), (Some(1), None));
}
