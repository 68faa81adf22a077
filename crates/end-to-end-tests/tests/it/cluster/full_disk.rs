//! A node on a small file system recovers from a full disk through deletions alone.

use std::path::PathBuf;
use std::process::Command;

use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::prerequisite::skip;
use reqwest::Method;
use serde_json::{Value, json};

use super::until;
use crate::vault::{ADMIN, Vault};

const MIB: usize = 1 << 20;

/// A tmpfs that is unmounted on drop.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(path: PathBuf) -> Option<SmallDisk> {
        std::fs::create_dir_all(&path).unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=128m,mode=700", "tmpfs"])
            .arg(&path)
            .output();
        mount.ok()?.status.success().then(|| SmallDisk(path))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        Command::new("umount").arg("--lazy").arg(&self.0).status().unwrap();
    }
}

/// Returns `false` if the disk is full.
async fn write(vault: &Vault, name: &str, bytes: usize) -> bool {
    let request = vault.admin(Method::POST, &format!("/v1/secret/data/{name}"));
    let response = request.json(&json!({"data": {"v": "x".repeat(bytes)}})).send().await.unwrap();
    let is_written = response.status() == 200;
    let body = response.text().await.unwrap();
    assert!(is_written || body.contains("disk is nearly full"), "{body}");
    is_written
}

fn status_warns_of_disk(vault: &Vault) -> bool {
    let mut status = Command::new(executable::path());
    status.args(["cluster", "status"]).env_clear().env("VAULT_TOKEN", ADMIN);
    let output = status.env("VAULT_ADDR", format!("http://{}", vault.address())).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).contains("too full for writes: node 1")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletes_and_compaction_free_a_full_disk() {
    const LARGE_SECRETS: usize = 30;
    let mut vault = Vault::prepare(&[]);
    let Some(disk) = SmallDisk::mount(vault.data_dir()) else { return skip("root, to mount a tmpfs") };
    vault.resume();
    assert!(!status_warns_of_disk(&vault));
    for name in ["a", "a", "a", "a", "b", "c", "kept"] {
        assert!(write(&vault, name, 1).await);
    }
    for number in 0..LARGE_SECRETS {
        until("the write fits", async || {
            write(&vault, &format!("large{number}"), 1_000_000).await.then_some(())
        })
        .await;
    }
    // Leaves less than the reserve, and too little for a second snapshot.
    std::fs::write(disk.0.join("filler"), vec![1; 45 * MIB]).unwrap();
    until("writes are refused", async || (!write(&vault, "probe", 1).await).then_some(())).await;
    until("the status warns", async || status_warns_of_disk(&vault).then_some(())).await;
    for (method, path, body) in [
        (Method::DELETE, "secrets/a?version=1", Value::Null),
        (Method::POST, "secret/delete/a", json!({"versions": [2]})),
        (Method::POST, "secret/destroy/a", json!({"versions": [3]})),
        (Method::DELETE, "secret/data/a", Value::Null),
        (Method::DELETE, "secret/metadata/b", Value::Null),
        (Method::DELETE, "secrets/c?recoverable=true", Value::Null),
    ] {
        vault.expect(method, &format!("/v1/{path}"), body, 204).await;
    }
    assert!(!write(&vault, "probe", 1).await);
    for number in 0..LARGE_SECRETS {
        vault.expect(Method::DELETE, &format!("/v1/secrets/large{number}"), Value::Null, 204).await;
    }
    until("writes resume", async || write(&vault, "after", 1).await.then_some(())).await;
    vault.kill();
    vault.resume();
    for (name, status) in [("kept", 200), ("after", 200), ("large0", 404)] {
        vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, status).await;
    }
}
