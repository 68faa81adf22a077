//! PKI and SSH roles, and the report's instructions for keys that the source does not return.

use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::{prerequisite, tools};
use serde_json::{Value, json};

use super::{Servers, Source, paths, total};

#[tokio::test]
async fn moves_certificate_roles_from_openbao() {
    move_roles(Source::start(OpenBao::program())).await;
}

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn moves_certificate_roles_from_hashicorp_vault() {
    move_roles(Source::start(tools::installed("programs").join("bin/vault"))).await;
}

async fn move_roles(source: Source) {
    prerequisite::require_program("openssl");
    for (path, kind) in [("mounts/pki", "pki"), ("mounts/ssh", "ssh"), ("auth/userpass", "userpass")] {
        source.post(&format!("sys/{path}"), json!({"type": kind})).await;
    }
    let template = |methods: Value| {
        ["{{identity.entity.aliases.", methods["userpass/"]["accessor"].as_str().unwrap(), ".name}}"].concat()
    };
    let own = template(source.read("sys/auth").await);
    source.post("pki/root/generate/internal", json!({"common_name": "Old root", "key_type": "ec"})).await;
    let root = source.read("pki/cert/ca").await["certificate"].take();
    add_constrained_ca(&source).await;
    let web = json!({"allowed_domains": ["example.com", own], "allowed_domains_template": true, "allow_subdomains": true,
        "allow_localhost": false, "key_type": "ec", "ttl": "1h", "ou": "shop"});
    source.post("pki/roles/web", web).await;
    source.post("pki/roles/plain", json!({})).await;
    let people = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": own,
        "allowed_users_template": true, "default_extensions": {"permit-pty": ""}, "allowed_user_key_lengths": {"ed25519": 0}});
    source.post("ssh/roles/people", people).await;
    source
        .post("ssh/roles/otp", json!({"key_type": "otp", "default_user": "a", "cidr_list": "10.0.0.0/8"}))
        .await;

    let (servers, rename) = (Servers::start(source).await, "--rename-mount=pki=tls");
    assert_eq!(servers.migrate(&[rename, "--dry-run"], 0)["counts"]["certificate_roles"]["created"], 3);
    let report = servers.migrate(&[rename], 0);
    let mut manual = paths(&report, "manual");
    manual.retain(|path| path.starts_with("tls/") || path.starts_with("ssh/"));
    // Only Vault fills the template of `web` with a pattern.
    manual.retain(|path| *path != "tls/roles/web");
    manual.dedup();
    assert_eq!(
        manual,
        ["ssh/", "ssh/roles/otp", "ssh/roles/people", "tls/", "tls/config/auto-tidy"],
        "{report}"
    );
    let own = template(servers.read("sys/auth").await);
    assert_eq!(servers.read("tls/roles/web").await["allowed_domains"], json!(["example.com", own]));
    assert_eq!(servers.read("ssh/roles/people").await["allowed_users"], own);

    std::fs::write(servers.vault.home().join("root.pem"), root.as_str().unwrap()).unwrap();
    servers.follow(&report, &["issuing/", "tls/", "ssh/"], "");
    servers.shell(
        "hyperion-vault write tls/issue/web common_name=a.example.com --field certificate > leaf.pem
         openssl verify -CAfile root.pem -untrusted ca.pem leaf.pem
         hyperion-vault read issuing/cert/ca --field certificate | openssl x509 -noout -text > issuing.txt
         grep pathlen:0 issuing.txt; grep DNS:a.example issuing.txt; grep DNS:b.example issuing.txt",
    );
    servers.post("tls/issue/web", json!({"common_name": "localhost"}), 400).await;
    assert!(servers.read("ssh/config/ca").await["public_key"].is_string());
    let again = servers.migrate(&[rename], 0);
    assert_eq!(total(&again, "created") + total(&again, "updated"), 0, "{again}");
    assert!(!again.to_string().contains("generate"), "{again}");
}

/// Adds an intermediate that can't sign its own successor.
async fn add_constrained_ca(source: &Source) {
    source.post("sys/mounts/issuing", json!({"type": "pki"})).await;
    let key = json!({"common_name": "Issuing", "key_type": "ec"});
    let csr = source.post("issuing/intermediate/generate/internal", key).await["data"]["csr"].take();
    let request = json!({"csr": csr, "ttl": "24h", "max_path_length": 0, "permitted_dns_domains": "a.example,b.example"});
    let signed = source.post("pki/root/sign-intermediate", request).await;
    source
        .post("issuing/intermediate/set-signed", json!({"certificate": signed["data"]["certificate"]}))
        .await;
}
