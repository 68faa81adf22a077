//! `sys/audit`. The tests of the `audit` crate cover the files, and `cluster/problems` covers several nodes.

use std::fs;

use serde_json::{Value, json};

use super::Api;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn stdout_device_reads_back_and_prints_each_record_once() {
    for is_forwarded in ["false", "true"] {
        let mut api = Api(Vault::start(&[("VAULT_AUDIT_STDOUT", is_forwarded)]));
        let options = json!({"file_path": "stdout", "prefix": "#!", "log_raw": "true"});
        let device =
            json!({"type": "file", "description": "d", "local": true, "options": options, "path": "file/"});
        let warnings = api.post(ADMIN, "sys/audit/file", device.clone(), 200).await["warnings"].to_string();
        assert!(
            warnings.contains("not in Vault's") && warnings.contains("log_raw, prefix, local"),
            "{warnings}"
        );
        let listed = api.send(ADMIN, "GET", "sys/audit", Value::Null, 200).await;
        assert_eq!(listed["data"]["file/"], device);
        assert_eq!(listed["data"]["built-in/"]["type"], "file");
        api.0.terminate();
        let printed = fs::read_to_string(api.0.home().join("stdout.log")).unwrap();
        assert!(printed.contains("audit.enable"));
        assert!(fs::read_to_string(api.0.audit_path()).unwrap().ends_with(&printed));
    }
}

#[tokio::test]
async fn a_restore_keeps_the_live_devices() {
    let device =
        |text: &str| json!({"type": "file", "description": text, "options": {"file_path": "discard"}});
    let own = Api(Vault::start(&[]));
    for name in ["both", "old"] {
        own.post(ADMIN, &format!("sys/audit/{name}"), device("saved"), 200).await;
    }
    let backup = own.0.admin(reqwest::Method::GET, "/v1/sys/storage/raft/snapshot").send().await.unwrap();
    let backup = backup.bytes().await.unwrap();
    for name in ["both", "old"] {
        own.send(ADMIN, "DELETE", &format!("sys/audit/{name}"), Value::Null, 204).await;
    }
    for (api, old) in [(own, None), (Api(Vault::start(&[])), Some("saved"))] {
        for name in ["both", "new"] {
            api.post(ADMIN, &format!("sys/audit/{name}"), device("live"), 200).await;
        }
        fs::write(api.0.home().join("file"), &backup).unwrap();
        expect_code(&run(&api.0, &["restore", "file", "--dry-run"]), 0, "");
        expect_code(&run(&api.0, &["restore", "file", "--yes"]), 0, "restored");
        let listed = api.send(ADMIN, "GET", "sys/audit", Value::Null, 200).await;
        let found = ["both/", "new/", "old/"].map(|name| listed["data"][name]["description"].as_str());
        assert_eq!(found, [Some("live"), Some("live"), old]);
    }
}

#[tokio::test]
async fn devices_need_sudo_and_a_usable_destination() {
    let api = Api::start().await;
    let device = |path: &str| json!({"type": "file", "options": {"file_path": path}});
    let token = api.limited(&[("sys/audit*", "read update delete")]).await;
    api.post(&token, "sys/audit/a", device("discard"), 403).await;
    api.send(&token, "DELETE", "sys/audit/a", Value::Null, 403).await;
    api.send(&token, "GET", "sys/audit", Value::Null, 403).await;
    let token = api.limited(&[("sys/audit/*", "update delete sudo")]).await;
    api.post(&token, "sys/audit/a", device("discard"), 200).await;
    for (name, body, cause) in [
        ("a/", device("stdout"), "path already in use"),
        ("built-in", device("stdout"), "path already in use"),
        ("b", device(api.0.home().join("copy").to_str().unwrap()), "VAULT_AUDIT_DEVICE_DIR"),
        ("b", json!({"type": "syslog"}), "must be file"),
        ("b", json!({"type": "file"}), "file_path is required"),
    ] {
        let error = api.post(&token, &format!("sys/audit/{name}"), body, 400).await.to_string();
        assert!(error.contains(cause), "{error}");
    }
    api.send(&token, "DELETE", "sys/audit/built-in", Value::Null, 400).await;
    api.send(&token, "DELETE", "sys/audit/a", Value::Null, 204).await;
    assert!(api.send(ADMIN, "GET", "sys/audit", Value::Null, 200).await["data"]["a/"].is_null());
}
