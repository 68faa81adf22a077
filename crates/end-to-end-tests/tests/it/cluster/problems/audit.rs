//! An audit log that does not keep its records for the required time, and a device that does not get them.

use std::fs;

use hyperion_vault_app::problem::Code;
use serde_json::{Value, json};

use super::stage::Stage;
use crate::cluster::until;
use crate::terminal::run;

pub(super) async fn unwritable_device() -> Stage {
    let mut stage = Stage::prepare(3);
    let logs = stage.vault().home().join("logs");
    let away = stage.vault().home().join("away");
    let copy = logs.join("copy");
    fs::create_dir(&logs).unwrap();
    for node in stage.cluster.nodes.values_mut() {
        node.set("VAULT_AUDIT_DEVICE_DIR", logs.to_str().unwrap());
    }
    stage.start().await;
    stage.call("PUT sys/audit/file", json!({"type": "file", "options": {"file_path": copy}})).await;
    let same_file = json!({"type": "file", "options": {"file_path": logs.join("./copy")}});
    assert!(stage.attempt("PUT sys/audit/again", same_file).await.1.contains("file/ already writes"));
    fs::rename(&logs, &away).unwrap();
    stage.begins(&["node 1", "node 2", "node 3"].map(|node| (Code::AuditDeviceFailing, node))).await;
    stage.outlasts(&[Code::AuditDeviceFailing]).await;
    for (id, node) in &stage.cluster.nodes {
        node.expect(reqwest::Method::GET, &format!("/v1/versions/on-{id}"), Value::Null, 404).await;
    }
    fs::rename(&away, &logs).unwrap();
    stage.ends(&[Code::AuditDeviceFailing]).await;
    let copied = fs::read_to_string(copy).unwrap();
    assert_eq!(["\"on-1", "\"on-2", "\"on-3"].map(|name| copied.matches(name).count()), [1; 3]);
    stage
}

pub(super) async fn small_audit_log() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.set("VAULT_AUDIT_RETENTION_DAYS", "365");
    stage.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
    stage.set("VAULT_AUDIT_SEGMENTS_MAX", "1");
    stage.set("VAULT_AUDIT_ANCHOR_SECS", "1");
    stage.start().await;
    until("the oldest records are deleted", async || {
        for _ in 0..20 {
            stage.attempt(&format!("GET versions/{}", "ü".repeat(400)), Value::Null).await;
        }
        let list = stage.call("GET admin/problems", Value::Null).await;
        list.to_string().contains(Code::AuditRecordsMissing.as_str()).then_some(())
    })
    .await;
    stage.begins(&[(Code::AuditRetentionShort, "node 1"), (Code::AuditRecordsMissing, "node 1")]).await;
    stage.outlasts(&[Code::AuditRetentionShort, Code::AuditRecordsMissing]).await;

    stage.advises(Code::AuditRetentionShort, "VAULT_AUDIT_ARCHIVE");
    let backups = stage.vault().home().join("backups");
    fs::create_dir(&backups).unwrap();
    fs::write(backups.join("audit"), "not a directory").unwrap();
    stage.set("VAULT_BACKUP_DIR", backups.to_str().unwrap());
    stage.set("VAULT_AUDIT_ARCHIVE", "true");
    stage.restart(1).await;
    stage.begins(&[(Code::AuditArchiveFailing, "node 1")]).await;
    stage.outlasts(&[Code::AuditArchiveFailing]).await;
    stage.run_fix(Code::AuditArchiveFailing, "");
    let related = String::from_utf8(run(stage.vault(), &["audit", "status"]).stderr).unwrap();
    assert!(related.contains("audit_archive_failing") && !related.contains("no_recovery_key"), "{related}");
    fs::remove_file(backups.join("audit")).unwrap();
    // Saves the wait for the next attempt.
    stage.restart(1).await;
    until("the archive has records", async || fs::read_dir(backups.join("audit/node-1")).ok()?.next())
        .await
        .unwrap();
    stage.ends(&[Code::AuditRetentionShort, Code::AuditArchiveFailing]).await;

    // Nothing brings the records back.
    stage.call("POST admin/problems/silence", json!({"code": Code::AuditRecordsMissing.as_str()})).await;
    stage.is_hidden(&[Code::AuditRecordsMissing]).await;
    stage
}

/// Both happen on node 3, and every command goes to node 1.
pub(super) async fn lost_evidence() -> Stage {
    let mut stage = Stage::prepare(3);
    let backups = stage.vault().home().join("backups");
    fs::create_dir(&backups).unwrap();
    fs::write(backups.join("audit"), "not a directory").unwrap();
    for node in stage.cluster.nodes.values_mut() {
        node.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
        node.set("VAULT_AUDIT_SEGMENTS_MAX", "1");
        node.set("VAULT_AUDIT_ARCHIVE", "true");
        node.set("VAULT_BACKUP_DIR", backups.to_str().unwrap());
    }
    stage.start().await;
    let recovery_file = stage.cluster.node(3).data_dir().join("vault.admin-order");
    fs::write(&recovery_file, "damaged").unwrap();
    stage.restart(3).await;
    let path = format!("/v1/versions/{}", "ü".repeat(250));
    for _ in 0..120 {
        stage.cluster.nodes[&3].expect(reqwest::Method::GET, &path, Value::Null, 404).await;
    }
    stage.call("POST admin/audit/discard", json!({"node_id": 3, "through": 120})).await;
    let codes = [Code::AuditDiscarded, Code::FileError];
    stage.begins(&codes.map(|code| (code, "node 3"))).await;
    fs::remove_file(recovery_file).unwrap();
    stage.outlasts(&codes).await;
    codes.into_iter().for_each(|code| stage.run_fix(code, ""));
    stage.ends(&codes).await;
    stage
}
