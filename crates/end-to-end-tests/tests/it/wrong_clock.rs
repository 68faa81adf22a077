//! The server boots with a clock that is ahead, and later with the right one.

mod certificates;
mod suspend;
mod temporary;

use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_fixtures::prerequisite::{command, require};
use hyperion_vault_fixtures::{executable, faketime};
use hyperion_vault_platform::SystemClock;
use reqwest::Method;
use serde_json::{Value, json};

use crate::backup::{backup, restore};
use crate::engines::{audit_records, create_token, mount, send, superuser_connection, wait_until};
use crate::postgres_server::Server;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

const AHEAD: &str = "+60d";
const RIGHT: &str = "+0";
const HOUR_SECS: u64 = 3_600;

fn start() -> Vault {
    require("faketime", faketime::environment(RIGHT).is_some());
    Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")])
}

fn reboot(vault: &mut Vault, offset: &str) {
    vault.kill();
    for (name, value) in faketime::environment(offset).unwrap() {
        vault.set(name, &value);
    }
    vault.resume();
}

/// Sends a request that must succeed.
async fn call(vault: &Vault, method: Method, path: &str, body: Value) -> Value {
    let request = vault.admin(method, &format!("/v1/{path}"));
    let response = if body.is_null() { request } else { request.json(&body) }.send().await.unwrap();
    let status = response.status();
    let text = response.text().await.unwrap();
    assert!(status.is_success(), "{path}: {status} {text}");
    serde_json::from_str(&text).unwrap_or_default()
}

async fn get(vault: &Vault, path: &str) -> Value {
    call(vault, Method::GET, path, Value::Null).await
}

async fn post(vault: &Vault, path: &str, body: Value) -> Value {
    call(vault, Method::POST, path, body).await
}

fn cluster_command(vault: &Vault, arguments: &[&str]) -> String {
    let mut command = std::process::Command::new(executable::path());
    command.env_clear().env("HOME", vault.home()).env("VAULT_TOKEN", ADMIN);
    command.env("VAULT_ADDR", format!("http://{}", vault.address()));
    let output = command.arg("cluster").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the seconds until a date in RFC 3339 or in Unix seconds.
fn secs_until(date: &Value) -> u64 {
    let at =
        date.as_u64().unwrap_or_else(|| parse_rfc3339(date.as_str().unwrap()).unwrap().as_unix_ms() / 1_000);
    at.saturating_sub(SystemClock.now().as_unix_ms() / 1_000)
}

async fn set_up_pki(vault: &Vault) {
    mount(vault, "pki", "pki").await;
    post(
        vault,
        "pki/root/generate/internal",
        json!({"common_name": "Root", "key_type": "ec", "ttl": "700h"}),
    )
    .await;
    post(vault, "pki/roles/web", json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h"})).await;
}

async fn issue(vault: &Vault) -> Value {
    post(vault, "pki/issue/web", json!({"common_name": "web.example.com"})).await["data"].take()
}

/// Returns what OpenSSL says about a certificate, given the vault's CRL.
async fn verdict(vault: &Vault, issued: &Value) -> String {
    let crl = get(vault, "pki/cert/crl").await["data"]["certificate"].take();
    for (name, pem) in [("ca", &issued["issuing_ca"]), ("crl", &crl), ("leaf", &issued["certificate"])] {
        std::fs::write(vault.home().join(name), pem.as_str().unwrap()).unwrap();
    }
    let mut openssl = command("openssl");
    openssl.current_dir(vault.home()).args([
        "verify",
        "-crl_check",
        "-CAfile",
        "ca",
        "-CRLfile",
        "crl",
        "leaf",
    ]);
    let output = openssl.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// Regression test: new certificates and CRLs were not yet valid, and tidying had dropped a valid revocation.
#[tokio::test]
async fn certificates_work_once_the_clock_is_right() {
    let mut vault = start();
    set_up_pki(&vault).await;
    let revoked = [issue(&vault).await, issue(&vault).await];
    post(&vault, "pki/revoke", json!({"serial_number": revoked[0]["serial_number"]})).await;
    reboot(&mut vault, AHEAD);
    post(&vault, "pki/revoke", json!({"serial_number": revoked[1]["serial_number"]})).await;
    wait_until("tidying has run", async || {
        get(&vault, "pki/tidy-status").await["data"]["state"] == "Finished"
    })
    .await;
    reboot(&mut vault, RIGHT);
    let new = issue(&vault).await;
    assert!(secs_until(&new["expiration"]) <= HOUR_SECS);
    wait_until("the CRL is valid", async || verdict(&vault, &new).await == "leaf: OK\n").await;
    for certificate in &revoked {
        assert!(verdict(&vault, certificate).await.contains("certificate revoked"));
    }
}

#[tokio::test]
async fn purging_waits_until_a_jump_has_lasted() {
    let mut vault = start();
    post(&vault, "secret/data/old", json!({"data": {"a": "b"}})).await;
    call(&vault, Method::DELETE, "secrets/old?recoverable=true", Value::Null).await;
    reboot(&mut vault, AHEAD);
    vault.wait_for_log("the clocks jumped forward").await;
    reboot(&mut vault, AHEAD);
    let metrics = vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    assert!(metrics.contains("hyperion_vault_cleanup_behind_ms 518"), "{metrics}");
    assert!(audit_records(&vault, "secret.purge").await.is_empty());
    vault.set("VAULT_CLOCK_JUMP_HOLD_SECS", "1");
    reboot(&mut vault, AHEAD);
    wait_until("the secret is purged", async || !audit_records(&vault, "secret.purge").await.is_empty())
        .await;
}

async fn named_token(vault: &Vault, name: &str, ttl_secs: u64) -> String {
    let issued =
        post(vault, "tokens", json!({"name": name, "role": "admin", "expires_in_secs": ttl_secs})).await;
    issued["token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_rewind_or_restore_revives_and_prolongs_nothing() {
    let mut vault = start();
    let lasting = named_token(&vault, "lasting", 9_000 * HOUR_SECS).await;
    let mut ended = vec![named_token(&vault, "expired", HOUR_SECS).await];
    reboot(&mut vault, AHEAD);
    ended.push(named_token(&vault, "misdated", HOUR_SECS).await);
    ended.push(create_token(&vault, ADMIN, json!({"ttl": "1h"})).await);
    ended.push(
        create_token(&vault, ADMIN, json!({"ttl": "1h", "type": "batch", "policies": ["default"]})).await,
    );
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/app", json!({"secret_id_ttl": "1h", "role_id": "app"})).await;
    let login = async |vault: &Vault| {
        let issued = post(vault, "auth/approle/role/app/secret-id", json!({})).await;
        json!({"role_id": "app", "secret_id": issued["data"]["secret_id"]})
    };
    let misdated_login = login(&vault).await;
    let automatic = json!({"name": "key", "kind": "automatic", "rotation_interval_secs": HOUR_SECS, "grace_period_secs": 600});
    post(&vault, "secrets", automatic).await;
    post(&vault, "secrets/key/rotate", Value::Null).await;
    post(&vault, "secret/data/gone", json!({"data": {"a": "b"}})).await;
    call(&vault, Method::DELETE, "secret/data/gone", Value::Null).await;
    let file = backup(&vault).await;

    reboot(&mut vault, RIGHT);
    assert!(cluster_command(&vault, &["rewind-time", "--dry-run"]).contains("expired, misdated"));
    expect_code(&run(&vault, &["status"]), 0, "rewind-time");
    assert!(cluster_command(&vault, &["status"]).contains("rewind-time"));
    assert!(cluster_command(&vault, &["rewind-time", "--yes"]).contains("expired, misdated"));
    assert!(cluster_command(&vault, &["rewind-time"]).contains("nothing to rewind"));
    let other = start();
    assert_eq!(restore(&other, "", file).await.status(), 204);

    for vault in [&vault, &other] {
        send(vault, &lasting, "GET auth/token/lookup-self", Value::Null, 200).await;
        for token in &ended {
            send(vault, token, "GET auth/token/lookup-self", Value::Null, 403).await;
        }
        send(vault, ADMIN, "POST auth/approle/login", misdated_login.clone(), 400).await;
        post(vault, "auth/approle/login", login(vault).await).await;
        send(vault, ADMIN, "GET secret/data/gone", Value::Null, 404).await;
        let listed = get(vault, "secrets?prefix=key").await;
        assert!((1..=HOUR_SECS).contains(&secs_until(&listed[0]["next_rotation_at"])));
        let versions = get(vault, "versions/key").await;
        let first = versions.as_array().unwrap().iter().find(|version| version["version"] == 1).unwrap();
        assert!((1..=600).contains(&secs_until(&first["expires_at"])));
    }
}

#[tokio::test]
async fn a_rewind_revokes_misdated_leases_and_corrects_schedules() {
    const ACCOUNTS: &str = "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'v-%'";
    let postgres = Server::start();
    let mut vault = start();
    postgres.sql("CREATE ROLE batch LOGIN");
    mount(&vault, "database", "database").await;
    post(&vault, "database/config/main", superuser_connection(&postgres)).await;
    let creation = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;
    for (role, ttl) in [("short", "1h"), ("long", "2h")] {
        let settings = json!({"db_name": "main", "creation_statements": creation, "default_ttl": ttl});
        post(&vault, &format!("database/roles/{role}"), settings).await;
    }
    let lasting = get(&vault, "database/creds/long").await;
    reboot(&mut vault, "+90m");
    let role = json!({"db_name": "main", "username": "batch", "rotation_period": "1h"});
    post(&vault, "database/static-roles/batch", role).await;
    reboot(&mut vault, RIGHT);
    get(&vault, "database/creds/short").await;
    let ending_soon = format!("{ACCOUNTS} AND rolvaliduntil < now() + interval '70 minutes'");
    assert_eq!(postgres.sql(&ending_soon).trim(), "1");

    assert_eq!(get(&vault, "admin/cluster/time").await["leases"], 1);
    assert_eq!(post(&vault, "admin/cluster/time/rewind", Value::Null).await["leases"], 1);
    wait_until("the account is dropped", async || postgres.sql(&ending_soon).trim() == "0").await;
    let ttl = async || get(&vault, "database/static-creds/batch").await["data"]["ttl"].as_u64().unwrap();
    wait_until("the rotation is brought forward", async || ttl().await <= HOUR_SECS).await;
    post(&vault, "sys/leases/renew", json!({"lease_id": lasting["lease_id"]})).await;
}

/// Reboots with another clock and writes, which advances cluster time.
async fn jump(vault: &mut Vault, offset: &str) {
    reboot(vault, offset);
    post(vault, "secret/data/boot", json!({"data": {"offset": offset}})).await;
}

/// Regression test: earlier downtime, clocks that had been behind, or a shortened setting made right dates count as wrong.
#[tokio::test]
async fn a_rewind_leaves_right_dates_alone() {
    require("faketime", faketime::environment(RIGHT).is_some());
    let earlier = faketime::environment("-3h").unwrap();
    let mut vault = Vault::start(&earlier.each_ref().map(|(name, value)| (*name, value.as_str())));
    jump(&mut vault, RIGHT).await;
    vault.wait_for_log("the clocks jumped forward").await;
    let token = named_token(&vault, "lasting", 9_000 * HOUR_SECS).await;
    for (name, hours) in [("long", 72), ("short", 1)] {
        let secret = json!({"name": name, "kind": "automatic", "rotation_interval_secs": 900 * HOUR_SECS, "grace_period_secs": hours * HOUR_SECS});
        post(&vault, "secrets", secret).await;
        post(&vault, &format!("secrets/{name}/rotate"), Value::Null).await;
    }
    post(&vault, "secret/metadata/timed", json!({"delete_version_after": "72h"})).await;
    post(&vault, "secret/data/timed", json!({"data": {"a": "b"}})).await;
    post(&vault, "secret/metadata/timed", json!({"delete_version_after": "71h"})).await;
    let dates = async |vault: &Vault| {
        [get(vault, "versions/long").await, get(vault, "secret/metadata/timed").await["data"].take()]
    };
    let before = dates(&vault).await;
    for offset in ["-365d", "+2h", RIGHT] {
        jump(&mut vault, offset).await;
    }
    let report = post(&vault, "admin/cluster/time/rewind", Value::Null).await;
    assert_eq!(report["wrong_after"], report["present_time"]);
    assert_eq!(report["expired_versions"], 1);
    assert_eq!(dates(&vault).await, before);
    send(&vault, &token, "GET auth/token/lookup-self", Value::Null, 200).await;
}

#[tokio::test]
async fn a_disabled_mount_stays_listed_until_the_rewind() {
    let mut vault = start();
    mount(&vault, "team", "kv").await;
    call(&vault, Method::DELETE, "sys/mounts/team", Value::Null).await;
    jump(&mut vault, AHEAD).await;
    reboot(&mut vault, RIGHT);
    let listed = get(&vault, "sys/deleted-mounts?list=true").await;
    let recover = format!("POST sys/deleted-mounts/{}", listed["data"]["keys"][0].as_str().unwrap());
    assert!(send(&vault, ADMIN, &recover, json!({}), 400).await.to_string().contains("rewind-time"));
    post(&vault, "admin/cluster/time/rewind", Value::Null).await;
    send(&vault, ADMIN, &recover, json!({}), 204).await;
}

#[tokio::test]
async fn the_date_header_follows_the_clock_back() {
    require("faketime", faketime::environment(RIGHT).is_some());
    let mut vault = Vault::prepare(&[]);
    let file = vault.home().join("clock");
    std::fs::write(&file, "+3650d").unwrap();
    for (name, value) in faketime::environment_from(&file).unwrap() {
        vault.set(name, &value);
    }
    vault.resume();
    let year = async || {
        let response = vault.request(Method::GET, "/healthz").send().await.unwrap();
        response.headers()["date"].to_str().unwrap().split(' ').nth(3).unwrap().parse::<u32>().unwrap()
    };
    let wrong = year().await;
    std::fs::write(&file, RIGHT).unwrap();
    // hyper has one cached date per thread.
    for _ in 0..20 {
        assert!(year().await < wrong);
    }
}

#[tokio::test]
async fn offboarding_does_not_take_a_misdated_secret_for_another() {
    let mut vault = start();
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    post(
        &vault,
        "sys/policies/acl/read",
        json!({"policy": r#"path "secret/*" { capabilities = ["read"] }"#}),
    )
    .await;
    let password = "correct horse battery";
    post(&vault, "auth/userpass/users/ada", json!({"password": password, "token_policies": "read"})).await;
    jump(&mut vault, AHEAD).await;
    reboot(&mut vault, RIGHT);
    let login = post(&vault, "auth/userpass/login/ada", json!({"password": password})).await;
    send(&vault, login["auth"]["client_token"].as_str().unwrap(), "GET secret/data/boot", Value::Null, 200)
        .await;
    reboot(&mut vault, "+5m");
    post(&vault, "admin/cluster/time/rewind", Value::Null).await;
    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    assert_eq!(report["exposure"]["items"][0]["state"], "current", "{report}");
}

#[tokio::test]
async fn offboarding_lists_a_misdated_token() {
    let mut vault = start();
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    let password = "correct horse battery";
    post(&vault, "auth/userpass/users/ada", json!({"password": password, "token_roles": "admin"})).await;
    jump(&mut vault, AHEAD).await;
    reboot(&mut vault, RIGHT);
    let login = post(&vault, "auth/userpass/login/ada", json!({"password": password})).await;
    let token = json!({"name": "spare-key", "policies": ["default"]});
    let request = vault.request(Method::POST, "/v1/tokens").json(&token);
    crate::vault::expect(request.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), 201).await;
    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    assert!(report["exposure"]["items"].to_string().contains("spare-key"), "{report}");
}
