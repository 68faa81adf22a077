//! After the report's commands have run as printed, each engine behaves as at the source, or the report says how not.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use hyperion_vault_fixtures::tools;
use serde_json::{Value, json};

use super::{CANARY, READ_ONLY, Servers, Source, paths, total};

const SEED: &str = "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP";
const PUBLIC_KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDge5nhq976TDo4+QAH0frAbJPlLRGZ8HEz/ALu5abxq";
/// Each mount's path, type, default TTL and maximum TTL.
const MOUNTS: [(&str, &str, &str, &str); 9] = [
    ("ssh", "ssh", "", ""),
    ("ssh-short", "ssh", "", "10h"),
    ("ssh-long", "ssh", "768h", "2000h"),
    ("pki", "pki", "", ""),
    ("pki-short", "pki", "", "10h"),
    ("kv", "generic", "", "10h"),
    ("db", "database", "2h", ""),
    ("totp", "totp", "3h", ""),
    ("transit", "transit", "", ""),
];
/// The name, TTL and maximum TTL of the roles in each PKI and SSH mount.
const ROLES: [(&str, &str, &str); 3] = [("plain", "0", "0"), ("daily", "0", "24h"), ("explicit", "8h", "0")];
/// A path, and what its finding names.
const REPORTED: [(&str, &str); 7] = [
    ("db/config/shop", "stray"),
    ("pki/config/acme", "default_directory_policy=role:NAME"),
    ("pki/config/auto-tidy", "tidy_expired_issuers"),
    ("ssh/roles/odd", "without a principal"),
    ("ssh/roles/odd", "critical options"),
    ("sys/mounts/kv", "lease_duration"),
    ("transit/cache-config", "size"),
];

#[tokio::test]
async fn engines_behave_as_in_openbao() {
    compare(Source::start(OpenBao::program())).await;
}

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn engines_behave_as_in_hashicorp_vault() {
    compare(Source::start(tools::installed("programs").join("bin/vault"))).await;
}

async fn compare(source: Source) {
    let database = Server::start();
    database
        .sql(&format!("CREATE ROLE successor LOGIN SUPERUSER PASSWORD '{SEED}'; CREATE ROLE \"@app\" LOGIN"));
    add_mounts(&source).await;
    source.post("transit/cache-config", json!({"size": 50})).await;
    let mut expected = Vec::new();
    for (path, body, kept) in settings(&database) {
        source.post(path, body).await;
        expected.push((path, source.read(path).await, kept));
    }
    let mut servers = Servers::start(source).await;
    let report = servers.migrate(&[], 0);
    for (path, text) in REPORTED {
        let mut findings = report["findings"].as_array().unwrap().iter();
        assert!(
            findings.any(|found| found["path"] == path && found.to_string().contains(text)),
            "{text}: {report}"
        );
    }
    let authorities = ["ssh/", "ssh-short/", "ssh-long/", "pki/", "pki-short/"];
    let steps = [
        "pki/config/cluster",
        "pki/config/urls",
        "pki/config/acme",
        "pki-short/config/auto-tidy",
        "db/config/shop",
        "db/static-roles/app",
        "totp/keys/ada",
    ];
    servers.follow(&report, &[authorities.as_slice(), &steps].concat(), SEED);

    for (path, theirs, kept) in expected {
        let ours = servers.read(path).await;
        for field in kept.split_whitespace().map(|field| format!("/{field}")) {
            assert_eq!(ours.pointer(&field), Some(theirs.pointer(&field).unwrap()), "{path} {field}");
        }
    }
    let crl = format!("http://{}/v1/pki/crl", servers.vault.address());
    assert_eq!(servers.read("pki/config/urls").await["crl_distribution_points"], json!([crl]));
    assert!(servers.read("db/creds/web").await["username"].as_str().unwrap().starts_with("shop_"));
    assert_eq!(servers.read("sys/mounts/kv").await["type"], "generic");
    certificates_last_as_long(&servers).await;
    let again = servers.migrate(&[], 0);
    assert_eq!(total(&again, "created") + total(&again, "updated"), 0, "{again}");
    let remaining: Vec<_> = paths(&again, "manual").into_iter().filter(|path| steps.contains(path)).collect();
    assert_eq!(remaining, ["db/config/shop"], "only the stray field remains: {again}");
    unreadable_settings_do_not_fail_the_run(&mut servers).await;
}

async fn unreadable_settings_do_not_fail_the_run(servers: &mut Servers) {
    let hidden = ["pki/c*", "pki/issuer*", "ssh/config/*", "ssh/issuer*", "totp/*", "transit/cache-config"];
    let rules = hidden.map(|path| format!(r#"path "{path}" {{ capabilities = ["deny"] }}"#)).join("\n");
    servers.token = servers.source.token("narrow", &format!("{READ_ONLY}\n{rules}")).await;
    let report = servers.migrate(&[], 0);
    for path in ["pki/config/crl", "ssh/config/ca", "totp/keys/"] {
        assert!(paths(&report, "manual").contains(&path), "{path}: {report}");
    }
}

async fn add_mounts(source: &Source) {
    for (mount, kind, default, max) in MOUNTS {
        let config = json!({"default_lease_ttl": default, "max_lease_ttl": max});
        source.post(&format!("sys/mounts/{mount}"), json!({"type": kind, "config": config})).await;
        let (route, ca, mut role) = match kind {
            "ssh" => (
                "config/ca",
                json!({"key_type": "ed25519"}),
                json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "default_user": "a"}),
            ),
            "pki" => (
                "root/generate/internal",
                json!({"common_name": "Ada's $CA", "key_type": "ec", "not_after": "2099-01-01T00:00:00Z"}),
                json!({"allow_any_name": true, "key_type": "ec"}),
            ),
            _ => continue,
        };
        source.post(&format!("{mount}/{route}"), ca).await;
        for (name, ttl, max_ttl) in ROLES {
            role["ttl"] = json!(ttl);
            role["max_ttl"] = json!(max_ttl);
            source.post(&format!("{mount}/roles/{name}"), role.clone()).await;
        }
    }
}

/// Returns each path, its body, and the fields that must end up equal.
fn settings(database: &Server) -> Vec<(&'static str, Value, &'static str)> {
    let alter = ["ALTER ROLE \"{{name}}\"\n  PASSWORD '{{password}}' /* `a`, $b */"];
    let url =
        ["postgresql://{{username}}:{{password}}@", &database.host(), "/postgres?sslmode=disable"].concat();
    let connection = json!({"plugin_name": "postgresql-database-plugin", "connection_url": url, "username": SUPERUSER,
        "password": SUPERUSER_PASSWORD, "allowed_roles": "web,a*", "username_template": "shop_{{random 8}}",
        "password_policy": "long", "root_rotation_statements": alter, "stray": CANARY});
    let policy = r#"length = 30 rule "charset" { charset = "abcdef" }"#;
    let create = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    let account =
        json!({"db_name": "shop", "username": "@app", "rotation_period": "5h", "rotation_statements": alter});
    let key = json!({"key": SEED, "issuer": "A & B", "account_name": "@ada", "period": 60, "digits": 8, "algorithm": "SHA256"});
    let tidy = json!({"enabled": true, "tidy_cert_store": true, "tidy_expired_issuers": true, "safety_buffer": "100h"});
    let issuer = json!({"issuer_name": "main", "leaf_not_after_behavior": "truncate"});
    let acme = json!({"enabled": true, "eab_policy": "always-required"});
    let odd = json!({"key_type": "ca", "allow_user_certificates": true, "allow_empty_principals": true,
        "default_critical_options": {"force-command": "true"}});
    vec![
        ("sys/policies/password/long", json!({"policy": policy}), ""),
        (
            "db/config/shop",
            connection,
            "allowed_roles password_policy root_credentials_rotate_statements connection_details/connection_url",
        ),
        ("db/roles/web", json!({"db_name": "shop", "creation_statements": create}), "default_ttl"),
        ("db/static-roles/app", account, "username rotation_period rotation_statements"),
        ("sys/mounts/totp/tune", json!({"description": "codes"}), "description default_lease_ttl"),
        ("totp/keys/ada", key, "issuer account_name period digits algorithm"),
        ("pki/config/crl", json!({"expiry": "2d", "ocsp_disable": true}), "expiry ocsp_disable auto_rebuild"),
        ("pki/config/auto-tidy", tidy, "enabled tidy_revoked_certs safety_buffer"),
        ("pki/config/cluster", json!({"path": "https://old.example/v1/pki"}), ""),
        ("pki/config/urls", json!({"crl_distribution_points": "https://old.example/v1/pki/crl"}), ""),
        ("pki/config/acme", acme, "enabled eab_policy"),
        ("pki/issuer/default", issuer, "issuer_name leaf_not_after_behavior"),
        ("ssh/roles/odd", odd, "default_critical_options"),
    ]
}

async fn certificates_last_as_long(servers: &Servers) {
    for (mount, kind, ..) in MOUNTS {
        let (route, body) = match kind {
            "ssh" => ("sign", json!({"public_key": PUBLIC_KEY})),
            "pki" => ("issue", json!({"common_name": "a.example"})),
            _ => continue,
        };
        for (role, ..) in ROLES {
            let path = format!("{mount}/{route}/{role}");
            let theirs = expiry(&servers.source.post(&path, body.clone()).await["data"]);
            let ours = expiry(&servers.post(&path, body.clone(), 200).await["data"]);
            assert!(ours.abs_diff(theirs) < 600, "{path}: {ours} instead of {theirs}");
        }
    }
}

/// Returns the end of an X.509 certificate or an Ed25519 SSH certificate, in Unix seconds.
fn expiry(issued: &Value) -> u64 {
    let Some(signed) = issued["signed_key"].as_str() else { return issued["expiration"].as_u64().unwrap() };
    let bytes = STANDARD.decode(signed.split_whitespace().nth(1).unwrap()).unwrap();
    let after_string =
        |at: usize| at + 4 + u32::from_be_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
    let serial = after_string(after_string(after_string(0)));
    // The serial number and type precede the key ID and the principals.
    let valid_after = after_string(after_string(serial + 12));
    u64::from_be_bytes(bytes[valid_after + 8..valid_after + 16].try_into().unwrap())
}
