//! The lease API, and the races and failures that could leave an account behind, against PostgreSQL.

use hyperion_vault_fixtures::faketime;
use reqwest::Method;
use serde_json::{Value, json};

use super::{audit_records, create_token, mount, send, token_with, wait_until};
use crate::backup::{backup, restore};
use crate::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault, expect};

const NONE: Value = Value::Null;
const CREATE: &str = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;
/// Makes the creation wait for as long as the test locks the table `gate`.
const PASS_GATE: &str = "SELECT * FROM gate";

/// Mounts `db` with the roles `app`, `apples` and `gated`.
async fn start(server: &Server, settings: &[(&str, &str)]) -> Vault {
    let vault = Vault::start(settings);
    mount(&vault, "db", "database").await;
    let connection = json!({
        "plugin_name": "postgresql-database-plugin",
        "connection_url": format!("postgresql://{{{{username}}}}:{{{{password}}}}@{}/postgres?sslmode=disable", server.host()),
        "username": SUPERUSER,
        "password": SUPERUSER_PASSWORD,
        "allowed_roles": "*",
    });
    configure(&vault, "config/pg", connection).await;
    for (name, statements) in
        [("app", vec![CREATE]), ("apples", vec![CREATE]), ("gated", vec![PASS_GATE, CREATE])]
    {
        let role =
            json!({"db_name": "pg", "creation_statements": statements, "default_ttl": "1h", "max_ttl": "2h"});
        configure(&vault, &format!("roles/{name}"), role).await;
    }
    vault
}

async fn configure(vault: &Vault, path: &str, body: Value) {
    let response = vault.admin(Method::POST, &format!("/v1/db/{path}")).json(&body).send().await.unwrap();
    assert!(response.status().is_success(), "{}", response.text().await.unwrap());
}

/// Returns the lease ID.
async fn issue(vault: &Vault, token: &str, role: &str) -> String {
    let issued = send(vault, token, &format!("GET db/creds/{role}"), NONE, 200).await;
    issued["lease_id"].as_str().unwrap().to_owned()
}

fn accounts(server: &Server) -> u64 {
    server.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'v-%'").trim().parse().unwrap()
}

async fn status(vault: &Vault) -> Value {
    send(vault, ADMIN, "GET sys/leases/status", NONE, 200).await["data"].take()
}

async fn wait_for_leases(vault: &Vault, count: u64) {
    wait_until("leases are revoked", async || status(vault).await["lease_count"] == count).await;
}

#[tokio::test]
async fn lease_api_follows_policies_and_limits() {
    let server = Server::start();
    let vault = start(&server, &[]).await;
    let rules = [("db/creds/*", "read"), ("sys/leases/revoke/db/creds/app/*", "update")];
    let app = token_with(&vault, "app", &rules).await;
    let (own, other) = (issue(&vault, &app, "app").await, issue(&vault, &app, "apples").await);
    let by_id = |id: &str| json!({"lease_id": id});
    for (increment, ttl, is_capped) in
        [(0, 3_600..=3_600, false), (60, 60..=60, false), (9_000, 7_100..=7_200, true)]
    {
        let body = json!({"lease_id": own, "increment": increment});
        let renewed = send(&vault, &app, "PUT sys/leases/renew", body, 200).await;
        assert!(ttl.contains(&renewed["lease_duration"].as_u64().unwrap()), "{renewed}");
        assert_eq!((&renewed["renewable"], renewed["warnings"].is_array()), (&json!(true), is_capped));
    }
    let found = send(&vault, &app, "PUT sys/leases/lookup", by_id(&own), 200).await["data"].take();
    assert!(found["ttl"].as_u64() > Some(7_000) && found["last_renewal"].is_string(), "{found}");

    configure(&vault, "roles/app", json!({"max_ttl": "90m"})).await;
    let body = json!({"lease_id": own, "increment": "2h"});
    assert!(
        send(&vault, &app, "PUT sys/leases/renew", body, 200).await["lease_duration"].as_u64() <= Some(5_400)
    );
    send(&vault, ADMIN, "DELETE db/roles/apples", NONE, 204).await;
    send(&vault, &app, "PUT sys/leases/renew", by_id(&other), 400).await;

    let without_sudo = token_with(&vault, "operator", &[("sys/leases/*", "list update")]).await;
    for (token, line, body, status) in [
        (&app, "PUT sys/leases/revoke".to_owned(), by_id(&own), 403),
        (&app, format!("PUT sys/revoke/{own}"), NONE, 403),
        (&app, format!("PUT sys/leases/revoke/{other}"), NONE, 403),
        (&app, format!("PUT sys/leases/revoke/{own}"), by_id(&other), 400),
        (&without_sudo, "LIST sys/leases/lookup/db".to_owned(), NONE, 403),
        (&without_sudo, "PUT sys/leases/revoke-prefix/db".to_owned(), NONE, 403),
        (&without_sudo, "PUT sys/leases/revoke-force/db".to_owned(), NONE, 403),
        (&without_sudo, "PUT sys/leases/resume".to_owned(), NONE, 403),
        (&app, format!("PUT sys/leases/revoke/{own}"), NONE, 204),
        (&app, format!("PUT sys/leases/revoke/{own}"), NONE, 204),
        (&app, "PUT sys/renew".to_owned(), by_id(&own), 400),
        (&app, "PUT sys/leases/lookup".to_owned(), by_id(&own), 400),
    ] {
        send(&vault, token, &line, body, status).await;
    }
    assert_eq!(accounts(&server), 1);
    check_leases_follow_their_mount(&vault, &server, &other).await;
}

/// Regression test: the maximum of a role or auth method is not stored in the token, so leases promised to outlast it.
#[tokio::test]
async fn lease_is_capped_by_the_maximum_ttl_of_its_token() {
    let server = Server::start();
    let vault = start(&server, &[]).await;
    token_with(&vault, "app", &[("db/creds/*", "read"), ("auth/token/create", "update")]).await;
    send(&vault, ADMIN, "POST sys/auth/approle", json!({"type": "approle"}), 204).await;
    let log_in = async |name: &str, mut role: Value| {
        role["token_policies"] = json!("app");
        let path = format!("auth/approle/role/{name}");
        send(&vault, ADMIN, &format!("POST {path}"), role, 204).await;
        let mut login = send(&vault, ADMIN, &format!("GET {path}/role-id"), NONE, 200).await["data"].take();
        let issued = send(&vault, ADMIN, &format!("POST {path}/secret-id"), json!({}), 200).await;
        login["secret_id"] = issued["data"]["secret_id"].clone();
        let response = send(&vault, ADMIN, "POST auth/approle/login", login, 200).await;
        response["auth"]["client_token"].as_str().unwrap().to_owned()
    };
    let minutes = |lease: &Value| lease["lease_duration"].as_u64().unwrap().div_ceil(300) * 5;
    let limited = log_in("limited", json!({"token_ttl": "10m", "token_max_ttl": "20m"})).await;
    let periodic = log_in("periodic", json!({"token_period": "10m", "token_max_ttl": "20m"})).await;
    let child = create_token(&vault, &limited, json!({"ttl": "2h"})).await;
    for (token, expected) in [(&limited, 20), (&child, 20), (&periodic, 60)] {
        assert_eq!(minutes(&send(&vault, token, "GET db/creds/app", NONE, 200).await), expected);
    }

    let lease = json!({"lease_id": issue(&vault, &limited, "app").await});
    for (max_ttl, expected) in [("40m", 40), ("5m", 10)] {
        let role = json!({"token_ttl": "5m", "token_max_ttl": max_ttl});
        send(&vault, ADMIN, "POST auth/approle/role/limited", role, 204).await;
        assert_eq!(
            minutes(&send(&vault, &limited, "PUT sys/leases/renew", lease.clone(), 200).await),
            expected
        );
    }
}

/// `other` is the only lease, of the role `apples`.
async fn check_leases_follow_their_mount(vault: &Vault, server: &Server, other: &str) {
    let request = vault.admin(Method::GET, "/v1/db/creds/app").header("x-vault-wrap-ttl", "1m");
    let code = expect(request, 200).await["wrap_info"]["token"].take();
    let unwrapped = send(vault, code.as_str().unwrap(), "POST sys/wrapping/unwrap", NONE, 200).await;
    assert_eq!((&unwrapped["lease_duration"], &unwrapped["renewable"]), (&json!(3_600), &json!(true)));
    send(vault, ADMIN, "POST sys/remount", json!({"from": "db", "to": "moved"}), 200).await;
    send(vault, ADMIN, "PUT sys/leases/renew", json!({"lease_id": unwrapped["lease_id"]}), 200).await;
    let listed = send(vault, ADMIN, "LIST sys/leases/lookup/db/creds/", NONE, 200).await;
    assert_eq!(listed["data"]["keys"], json!(["app/", "apples/"]));
    send(vault, ADMIN, "PUT sys/leases/revoke-prefix/db/creds/app", NONE, 204).await;
    assert_eq!(accounts(server), 1);
    send(vault, ADMIN, "DELETE sys/mounts/moved", NONE, 204).await;
    assert_eq!(accounts(server), 0);
    let revocations = audit_records(vault, "lease.revoke").await;
    let by_worker: Vec<_> = revocations.iter().filter(|record| record["actor"] == "system:engines").collect();
    assert_eq!(Vec::from_iter(by_worker.iter().map(|record| &record["name"])), [&json!(other)]);
}

#[tokio::test]
async fn refusal_to_delete_a_leased_connection_has_a_command_that_works() {
    let server = Server::start();
    let vault = start(&server, &[]).await;
    issue(&vault, ADMIN, "app").await;
    let refusal = send(&vault, ADMIN, "DELETE db/config/pg", NONE, 400).await.to_string();
    let advice = refusal.split('`').nth(1).unwrap().split(' ').skip(1).chain(["--yes"]);
    expect_code(&run(&vault, &Vec::from_iter(advice)), 0, "revoked 1 lease");
    send(&vault, ADMIN, "DELETE db/config/pg", NONE, 204).await;
    assert_eq!(accounts(&server), 0);
}

#[tokio::test]
async fn lease_ends_with_its_token_even_during_creation() {
    let server = Server::start();
    server.sql("CREATE TABLE gate ()");
    let vault = start(&server, &[]).await;
    let parent = token_with(&vault, "app", &[("db/creds/*", "read"), ("auth/token/create", "update")]).await;
    let once = create_token(&vault, ADMIN, json!({"policies": ["app"], "num_uses": 1})).await;
    send(&vault, &once, "GET db/creds/app", NONE, 400).await;
    let short = create_token(&vault, &parent, json!({"ttl": "10m", "renewable": false})).await;
    let capped = send(&vault, &short, "GET db/creds/app", NONE, 200).await;
    assert!(capped["lease_duration"].as_u64() <= Some(600) && capped["warnings"].is_array(), "{capped}");
    let expiring = issue(&vault, ADMIN, "app").await;
    send(&vault, ADMIN, "PUT sys/leases/renew", json!({"lease_id": expiring, "increment": 1}), 200).await;

    // A forced revocation removes the pending lease before its account exists.
    for (token, interruption, refusal) in [
        (ADMIN, (ADMIN, "PUT sys/leases/revoke-force/db/creds/gated"), 503),
        (ADMIN, (ADMIN, "PUT sys/leases/revoke-prefix/db/creds/gated"), 503),
        (&short, (&parent, "POST auth/token/revoke-self"), 400),
    ] {
        let gate = server.hold("BEGIN; LOCK TABLE gate");
        let interrupt = async {
            let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'gate'::regclass";
            wait_until("the creation waits", async || server.sql(waiting).trim() == "1").await;
            send(&vault, interruption.0, interruption.1, NONE, 204).await;
            drop(gate);
        };
        tokio::join!(send(&vault, token, "GET db/creds/gated", NONE, refusal), interrupt);
    }
    wait_for_leases(&vault, 0).await;
    assert_eq!(accounts(&server), 0);
}

#[tokio::test]
async fn revocation_survives_an_outage_and_pauses_in_a_restored_copy() {
    let mut server = Server::start();
    let mut vault = start(&server, &[]).await;
    let (first, second) = (issue(&vault, ADMIN, "app").await, issue(&vault, ADMIN, "app").await);
    let copy = Vault::start(&[]);
    assert_eq!(restore(&copy, "", backup(&vault).await).await.status(), 204);
    assert_eq!(status(&copy).await["paused"], true);
    send(&copy, ADMIN, &format!("PUT sys/leases/revoke/{first}"), json!({"sync": false}), 202).await;
    send(&copy, ADMIN, &format!("PUT sys/leases/revoke/{first}"), NONE, 400).await;

    server.kill();
    send(&vault, ADMIN, &format!("PUT sys/leases/revoke/{second}"), json!({"sync": false}), 202).await;
    send(&vault, ADMIN, &format!("PUT sys/leases/revoke/{second}"), NONE, 500).await;
    send(&vault, ADMIN, "PUT sys/leases/renew", json!({"lease_id": second}), 400).await;
    vault.kill();
    vault.resume();
    let has_failed = |record: &Value| record["actor"] == "system:engines" && record["outcome"] == "error";
    wait_until("the worker retries", async || {
        audit_records(&vault, "lease.revoke").await.iter().any(has_failed)
    })
    .await;
    server.restart();
    wait_for_leases(&vault, 1).await;
    assert_eq!(accounts(&server), 1);

    send(&copy, ADMIN, "PUT sys/leases/resume", NONE, 204).await;
    wait_for_leases(&copy, 1).await;
    assert_eq!((accounts(&server), &status(&copy).await["paused"]), (0, &json!(false)));
}

/// Returns a vault that was killed after it created an account and before it confirmed the lease.
async fn kill_before_confirmation(server: &Server) -> Vault {
    let mut vault = start(server, &[("HYPERION_VAULT_PAUSE_LEASE_AT", "created")]).await;
    let request = tokio::spawn(vault.admin(Method::GET, "/v1/db/creds/app").send());
    vault.wait_for_log("lease paused: created").await;
    vault.kill();
    assert!(request.await.unwrap().is_err());
    vault
}

/// Regression test: after the clocks jumped, a pending lease was removed while its statement could still take effect.
#[tokio::test]
async fn pending_lease_outlasts_a_clock_jump() {
    let server = Server::start();
    let mut vault = kill_before_confirmation(&server).await;
    let later = faketime::environment("+2h").expect("faketime is not installed: run `cargo xtask setup`");
    for (name, value) in later {
        vault.set(name, &value);
    }
    vault.resume();
    wait_until("the account is dropped", async || accounts(&server) == 0).await;
    send(&vault, ADMIN, "PUT sys/leases/revoke-prefix/db", NONE, 204).await;
    assert_eq!(status(&vault).await["lease_count"], 1);
}

#[tokio::test]
#[ignore = "waits 70 s for a pending lease to time out"]
async fn crash_before_confirmation_leaves_no_account() {
    let server = Server::start();
    let mut vault = kill_before_confirmation(&server).await;
    assert_eq!(accounts(&server), 1);
    vault.resume();
    wait_until("the account is dropped", async || accounts(&server) == 0).await;
    assert_eq!(status(&vault).await["lease_count"], 1, "the lease is revoked once more");
    wait_for_leases(&vault, 0).await;
}
