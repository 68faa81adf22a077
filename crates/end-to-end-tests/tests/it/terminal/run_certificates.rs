//! `run --certificate`.

use hyperion_vault_fixtures::prerequisite;
use reqwest::Method;
use serde_json::json;

use super::layers::{cli_as, stdout};
use super::running::Running;
use super::{expect_code, policy_token};
use crate::vault::Vault;

/// Has OpenSSL verify the names and the chain, and compare the public keys.
const STATE: &str = "$(openssl verify -CAfile $TLS_CA -verify_hostname b.shop.test -verify_ip 127.0.0.1 < $TLS_CERT) \
    $(openssl x509 -in $TLS_CERT -noout -pubkey | cksum | tr -d ' ') $(openssl pkey -in $TLS_KEY -pubout | cksum | tr -d ' ')";

/// Waits for two renewals.
#[tokio::test]
async fn renews_certificate_and_key_across_a_server_restart() {
    stdout(prerequisite::command("openssl").arg("version").output().unwrap());
    let mut vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    vault.expect(Method::POST, "/v1/sys/mounts/pki", json!({"type": "pki"}), 204).await;
    let root = json!({"common_name": "Root", "key_type": "ec", "ttl": "24h"});
    vault.expect(Method::POST, "/v1/pki/root/generate/internal", root, 200).await;
    let mut role = json!({"allowed_domains": "shop.test", "allow_subdomains": true, "ttl": "1h"});
    let token = policy_token(&vault, r#"path "pki/issue/web" { capabilities = ["update"] }"#).await;
    let once =
        |source: &str| cli_as(&vault, &token, &format!("run --certificate TLS={source} -- printenv TLS_KEY"));
    for key_type in ["ed25519", "any"] {
        role["key_type"] = json!(key_type);
        vault.expect(Method::POST, "/v1/pki/roles/web", role.clone(), 200).await;
        let output = once("/pki/issue/web:a.shop.test");
        expect_code(&output, 0, "/TLS_KEY");
        assert!(!String::from_utf8_lossy(&output.stderr).contains("key_type"));
    }
    std::fs::write(vault.home().join("print-key"), "cat \"$TLS_KEY\"").unwrap();
    let masked = "run --mask --certificate TLS=/pki/issue/web:a.shop.test -- sh print-key";
    let key = stdout(cli_as(&vault, &token, masked));
    assert!(key.lines().count() > 2 && key.lines().all(|line| line == "***"), "{key}");
    expect_code(&once("/pki/issue/web:other.test"), 1, "other.test");
    expect_code(&once("/pki/issue/other:a.shop.test"), 4, "pki/issue/other");

    let options = "--certificate TLS=/pki/issue/web:a.shop.test,b.shop.test,127.0.0.1 --certificate-ttl 6s --on-rotate signal:HUP";
    let program = Running::start(&vault, &token, options, STATE).await;
    let address = vault.address().to_owned();
    vault.kill();
    vault.set("VAULT_API_LISTEN", &address);
    vault.resume();
    let states = program.states(3).await;
    for state in &states {
        let (certified, held) = state.strip_prefix("stdin: OK ").unwrap().split_once(' ').unwrap();
        assert_eq!(certified, held);
    }
    assert!(states[0] != states[1] && states[1] != states[2]);
    program.wait_for("TLS_CERT, TLS_KEY changed; signalling the program\n").await;
}
