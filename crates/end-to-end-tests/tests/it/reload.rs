//! TLS certificate reloading without dropped connections, and client certificates in the CLI.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use hyperion_vault_fixtures::executable;
use rcgen::{CertificateParams, KeyPair};
use reqwest::{Certificate, Client};
use tokio::time::Instant;

use crate::vault::{ADMIN, Vault};

/// Longer than the server's polling interval for certificate files.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// Writes a new self-signed certificate and its key to `dir`, replacing each file atomically.
fn replace_identity(dir: &Path) -> Certificate {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    let certificate = params.self_signed(&key).unwrap();
    for (name, content) in [("tls.key", key.serialize_pem()), ("tls.crt", certificate.pem())] {
        fs::write(dir.join("new"), content).unwrap();
        fs::rename(dir.join("new"), dir.join(name)).unwrap();
    }
    Certificate::from_pem(certificate.pem().as_bytes()).unwrap()
}

/// Returns a keep-alive client that trusts only `certificate`.
fn client_trusting(certificate: &Certificate) -> Client {
    Client::builder().tls_certs_only([certificate.clone()]).build().unwrap()
}

async fn is_reachable(client: &Client, url: &str) -> bool {
    client.get(url).send().await.is_ok_and(|response| response.status() == 200)
}

async fn wait_until_reachable(client: &Client, url: &str) {
    let started = Instant::now();
    while !is_reachable(client, url).await {
        assert!(started.elapsed() < RELOAD_TIMEOUT, "the new certificate is not being served");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reloads_certificate_without_dropping_connections() {
    let mut vault = Vault::prepare(&[]);
    let dir = vault.home().to_owned();
    let first = client_trusting(&replace_identity(&dir));
    vault.set("VAULT_TLS_CERT", dir.join("tls.crt").to_str().unwrap());
    vault.set("VAULT_TLS_KEY", dir.join("tls.key").to_str().unwrap());
    vault.resume();
    let port = vault.address().rsplit_once(':').unwrap().1.to_owned();
    let url = format!("https://localhost:{port}/healthz");
    assert!(is_reachable(&first, &url).await);

    let second = client_trusting(&replace_identity(&dir));
    vault.signal("HUP");
    wait_until_reachable(&second, &url).await;
    assert!(is_reachable(&first, &url).await, "the existing connection should stay open");

    fs::write(dir.join("tls.crt"), "half of a certificate").unwrap();
    vault.signal("HUP");
    let third = client_trusting(&replace_identity(&dir));
    wait_until_reachable(&third, &url).await;
    assert!(is_reachable(&second, &url).await && is_reachable(&first, &url).await);
    assert_eq!(vault.terminate().code(), Some(0));
}

#[test]
fn cli_presents_client_certificate() {
    let mut vault = Vault::prepare(&[]);
    let dir = vault.home().to_owned();
    replace_identity(&dir);
    let path = |name: &str| dir.join(name).to_str().unwrap().to_owned();
    for name in ["VAULT_TLS_CERT", "VAULT_TLS_CLIENT_CA"] {
        vault.set(name, &path("tls.crt"));
    }
    vault.set("VAULT_TLS_KEY", &path("tls.key"));
    vault.resume();
    let port = vault.address().rsplit_once(':').unwrap().1.to_owned();
    let mut list = Command::new(executable::path());
    list.args(["secret", "list"]).env_clear().env("VAULT_ADDR", format!("https://localhost:{port}"));
    list.env("VAULT_TOKEN", ADMIN).env("VAULT_CACERT", path("tls.crt"));
    let refused = String::from_utf8(list.output().unwrap().stderr).unwrap();
    assert!(refused.contains("require a valid client certificate"), "{refused}");
    list.env("VAULT_CLIENT_CERT", path("tls.crt")).env("VAULT_CLIENT_KEY", path("tls.key"));
    let output = list.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    // Use Notepad's encodings: UTF-8 with a BOM for the CA, UTF-16 for the certificate and key.
    let with_bom = |name: &str| format!("\u{feff}{}", fs::read_to_string(path(name)).unwrap());
    let utf_16 = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    fs::write(path("saved-ca.crt"), with_bom("tls.crt")).unwrap();
    fs::write(path("saved.crt"), utf_16(with_bom("tls.crt"))).unwrap();
    fs::write(path("saved.key"), utf_16(with_bom("tls.key"))).unwrap();
    list.env("VAULT_CACERT", path("saved-ca.crt"));
    list.env("VAULT_CLIENT_CERT", path("saved.crt")).env("VAULT_CLIENT_KEY", path("saved.key"));
    let output = list.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let mut error_with = |name: &str, value: &str| {
        let output = list.env(name, value).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    let plain = error_with("VAULT_ADDR", &format!("http://localhost:{port}"));
    assert!(plain.contains("no node could be reached") && plain.contains("try https://"), "{plain}");
    // A write fails with the same error, not with an unknown outcome.
    let mut change = Command::new(executable::path());
    change.args(["role", "create", "r"]).env_clear().env("VAULT_ADDR", format!("http://localhost:{port}"));
    let output = change.env("VAULT_TOKEN", ADMIN).output().unwrap();
    assert_eq!(String::from_utf8(output.stderr).unwrap(), plain);
    let invalid_ca = error_with("VAULT_CACERT", &path("tls.key"));
    assert!(invalid_ca.contains("tls.key: ") && invalid_ca.contains("no certificate"), "{invalid_ca}");
}

#[tokio::test]
async fn survives_sighup_without_tls() {
    let mut vault = Vault::start(&[]);
    vault.signal("HUP");
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(is_reachable(&vault.http, &format!("http://{}/healthz", vault.address())).await);
    assert_eq!(vault.terminate().code(), Some(0));
}
