//! Files that change under a running cluster.

use std::fs;
use std::path::{Path, PathBuf};

use hyperion_vault_app::problem::Code;
use rcgen::KeyPair;
use serde_json::{Value, json};

use super::stage::Stage;
use crate::cluster::until;

pub(super) async fn vanished_backups() -> Stage {
    let mut stage = Stage::prepare(3);
    let backups = stage.vault().home().join("backups");
    let away = stage.vault().home().join("away");
    for node in stage.cluster.nodes.values_mut() {
        node.set("VAULT_BACKUP_DIR", backups.to_str().unwrap());
        node.set("VAULT_BACKUP_INTERVAL_SECS", "1");
        node.set("VAULT_BACKUP_KEEP", "0");
        node.set("VAULT_AUDIT_ARCHIVE", "true");
    }
    stage.start().await;
    stage.call("POST secrets", json!({"name": "kept", "kind": "manual", "value": "1"})).await;
    let oldest = earlier_backup(&backups).await;
    let list = stage.call("GET admin/problems", Value::Null).await.to_string();
    assert!(!list.contains("audit"), "idle nodes raise no alarm about their archives: {list}");
    fs::rename(&oldest, &away).unwrap();
    stage.begins(&[(Code::BackupsMissing, "backups")]).await;
    stage.outlasts(&[Code::BackupsMissing]).await;
    stage.run_fix(Code::BackupsMissing, "");
    stage.ends(&[Code::BackupsMissing]).await;

    // The acceptance does not cover a later loss.
    let oldest = earlier_backup(&backups).await;
    fs::rename(&oldest, &away).unwrap();
    stage.begins(&[(Code::BackupsMissing, "backups")]).await;
    stage.advises(Code::BackupsMissing, "Put them back");
    fs::rename(&away, &oldest).unwrap();
    stage.ends(&[Code::BackupsMissing]).await;
    stage
}

/// Returns the oldest backup once three more have been taken, after each of which the nodes list the directory.
async fn earlier_backup(directory: &Path) -> PathBuf {
    let list = || {
        let paths = fs::read_dir(directory).into_iter().flatten().map(|file| file.unwrap().path());
        Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|extension| extension == "jsonl")))
    };
    let before = list().len();
    until("more backups are taken", async || (list().len() >= before + 3).then_some(())).await;
    list().into_iter().min().unwrap()
}

pub(super) async fn half_copied_renewal() -> Stage {
    let mut stage = Stage::prepare(3);
    stage.start().await;
    let [certificate, key] = ["VAULT_TLS_CERT", "VAULT_TLS_KEY"].map(|name| {
        let path = stage.cluster.node(3).home().join(name);
        stage.cluster.set(3, name, path.to_str().unwrap());
        path
    });
    let renew = |name: &str| {
        let new = KeyPair::generate().unwrap();
        let fields = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        fs::write(&certificate, fields.self_signed(&new).unwrap().pem()).unwrap();
        new.serialize_pem()
    };
    fs::write(&key, renew("localhost")).unwrap();
    let port = hyperion_vault_fixtures::port::free_port();
    stage.cluster.set(3, "VAULT_API_LISTEN", &format!("127.0.0.1:{port}"));
    let address = stage.cluster.raft_address(3);
    stage.cluster.terminate(3).await;
    stage.cluster.spawn(3);
    until("the node has read its files", async || tokio::net::TcpStream::connect(&address).await.ok()).await;
    let client = reqwest::Client::builder().no_proxy().tls_danger_accept_invalid_certs(true).build().unwrap();
    let url = format!("https://localhost:{port}/healthz");
    until("a client has used the name", async || client.get(&url).send().await.ok()).await;
    let new_key = renew("localhost");
    stage.begins(&[(Code::ReloadFailing, "node 3")]).await;
    stage.outlasts(&[Code::ReloadFailing]).await;
    stage.advises(Code::ReloadFailing, "Complete the renewal");
    fs::write(&key, new_key).unwrap();
    stage.ends(&[Code::ReloadFailing]).await;

    fs::write(&key, renew("other.example")).unwrap();
    stage.begins(&[(Code::CertificateNameMissing, "node 3")]).await;
    stage.outlasts(&[Code::CertificateNameMissing]).await;
    stage.advises(Code::CertificateNameMissing, "Install a certificate with these names");
    fs::write(&key, renew("localhost")).unwrap();
    stage.ends(&[Code::CertificateNameMissing]).await;
    stage
}
