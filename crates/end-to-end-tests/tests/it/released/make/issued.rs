//! Records certificate authorities, TOTP keys and a second factor, with what they have issued.

use std::process::Command;

use serde_json::{Value, json};

use super::script::Script;
use crate::released::issued::{
    Authority, CODE_PERIOD_SECS, Factor, Issued, MFA_LOGIN, MFA_PASSWORD, TOTP_SEED, code, issue_ssh,
    issue_x509, log_in_with_code, revoke,
};

pub(super) async fn fill(script: &mut Script<'_>) -> Issued {
    let date = Command::new("date").arg("+%s").output().unwrap();
    let at = String::from_utf8(date.stdout).unwrap().trim().parse().unwrap();
    add_totp_keys(script, at).await;
    Issued { at, x509: add_x509(script).await, ssh: add_ssh(script).await, factor: add_factor(script).await }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

async fn add_x509(script: &mut Script<'_>) -> Authority {
    for mount in ["pki-root", "pki"] {
        script.send(&format!("POST sys/mounts/{mount}"), json!({"type": "pki"})).await;
    }
    let root = json!({"common_name": "Example Root", "key_type": "rsa", "issuer_name": "root"});
    let root = script.send("POST pki-root/root/generate/internal", root).await;
    let request = json!({"common_name": "Example CA", "key_type": "ec"});
    let request = script.send("POST pki/intermediate/generate/internal", request).await;
    let signed = script.send("POST pki-root/root/sign-intermediate", json!({"csr": request["csr"]})).await;
    let trusted = format!("{}\n{}\n", text(&signed["certificate"]), text(&root["certificate"]));
    script.send("POST pki/intermediate/set-signed", json!({"certificate": trusted})).await;
    let role =
        json!({"allowed_domains": "example.com", "allow_subdomains": true, "key_type": "ec", "ttl": "240h"});
    script.send("POST pki/roles/web", role).await;
    script.send("POST pki/config/cluster", json!({"path": "https://vault.example.com/v1/pki"})).await;
    script.send("POST pki/config/acme", json!({"enabled": true, "eab_policy": "always-required"})).await;
    script.send("POST pki/acme/new-eab", json!({})).await;
    let valid = issue_x509(script.vault).await;
    let revoked = issue_x509(script.vault).await;
    revoke(script.vault, "pki", &revoked).await;
    for path in ["roles/web", "issuer/default", "config/crl", "config/cluster", "config/acme"] {
        script.probe(&format!("GET pki/{path}"), Value::Null);
    }
    for path in ["pki/issuers", "pki/keys", "pki/certs", "pki/certs/revoked", "pki/eab", "pki-root/certs"] {
        script.probe(&format!("GET {path}?list=true"), Value::Null);
    }
    script.probe("POST pki/issue/web", json!({"common_name": "shop.example.org"}));
    Authority { trusted, valid, revoked }
}

async fn add_ssh(script: &mut Script<'_>) -> Authority {
    script.send("POST sys/mounts/ssh", json!({"type": "ssh"})).await;
    let ca = script.send("POST ssh/config/ca", json!({"key_type": "ed25519"})).await;
    script.send("POST ssh/issuers/import/next", json!({"key_type": "ecdsa-sha2-nistp256"})).await;
    let role = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "deploy", "ttl": "240h",
        "default_extensions": {"permit-pty": ""}});
    script.send("POST ssh/roles/people", role).await;
    let valid = issue_ssh(script.vault).await;
    let revoked = issue_ssh(script.vault).await;
    revoke(script.vault, "ssh", &revoked).await;
    for path in ["config/ca", "roles/people", "issuer/next", "issuers?list=true"] {
        script.probe(&format!("GET ssh/{path}"), Value::Null);
    }
    script.probe("POST ssh/issue/people", json!({"key_type": "ed25519", "valid_principals": "root"}));
    Authority { trusted: text(&ca["public_key"]), valid, revoked }
}

async fn add_totp_keys(script: &mut Script<'_>, at: u64) {
    script.send("POST sys/mounts/totp", json!({"type": "totp"})).await;
    for name in ["used", "unused"] {
        let key =
            json!({"key": TOTP_SEED, "period": CODE_PERIOD_SECS, "issuer": "Shop", "account_name": name});
        script.send(&format!("POST totp/keys/{name}"), key).await;
        script.probe(&format!("GET totp/keys/{name}"), Value::Null);
    }
    assert_eq!(script.send("POST totp/code/used", json!({"code": code(TOTP_SEED, at)})).await["valid"], true);
}

async fn add_factor(script: &mut Script<'_>) -> Factor {
    script.send("POST sys/auth/guarded", json!({"type": "userpass"})).await;
    let password = json!({"password": MFA_PASSWORD});
    script.send("POST auth/guarded/users/mia", password.clone()).await;
    let login = script.send_as("admin", &format!("POST {MFA_LOGIN}"), password).await;
    let method = json!({"method_name": "app", "issuer": "Vault", "period": CODE_PERIOD_SECS});
    let method = script.send("POST identity/mfa/method/totp", method).await["method_id"].take();
    let mount = script.send("GET sys/auth/guarded", Value::Null).await;
    let enforcement = json!({"mfa_method_ids": [method], "auth_method_accessors": [mount["accessor"]]});
    script.send("POST identity/mfa/login-enforcement/people", enforcement).await;
    let owner = json!({"method_id": method, "entity_id": login["auth"]["entity_id"]});
    let key = script.send("POST identity/mfa/method/totp/admin-generate", owner).await;
    let url = reqwest::Url::parse(&text(&key["url"])).unwrap();
    let factor = Factor {
        seed: url.query_pairs().find(|(name, _)| name == "secret").unwrap().1.into_owned(),
        used_recovery_code: text(&key["recovery_codes"][0]),
        unused_recovery_code: text(&key["recovery_codes"][1]),
    };
    log_in_with_code(script.vault, &factor.used_recovery_code, 200).await;
    script.probe(&format!("GET identity/mfa/method/totp/{}", text(&method)), Value::Null);
    script.probe("GET identity/mfa/login-enforcement/people", Value::Null);
    factor
}
