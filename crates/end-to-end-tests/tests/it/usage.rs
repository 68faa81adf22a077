//! One owner can't use up the tokens, wrapping or storage of the others, and an admin can free what it holds.

use reqwest::Method;
use serde_json::{Value, json};

use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};
use crate::engines::{create_token, send, token_with, wait_until};
use crate::terminal::run;
use crate::vault::{ADMIN, Vault, expect};

const NONE: Value = Value::Null;

/// Starts a vault with small quotas.
async fn start() -> Vault {
    let vault = Vault::start(&[
        ("VAULT_READ_AUTH", "token"),
        ("VAULT_OWNER_MAX_TOKENS", "4"),
        ("VAULT_OWNER_MAX_ONE_TIME_BYTES", "10000"),
        ("VAULT_OWNER_MAX_CUBBYHOLE_BYTES", "10000"),
    ]);
    wait_until("the quotas apply", async || metric(&vault, "owner_tokens_limit").await == 4).await;
    send(&vault, ADMIN, "POST sys/auth/approle", json!({"type": "approle"}), 204).await;
    vault
}

pub(crate) async fn metric(vault: &Vault, name: &str) -> u64 {
    let text = vault.request(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    let prefix = format!("hyperion_vault_{name} ");
    text.lines().find_map(|line| line.strip_prefix(&prefix)).expect(&text).parse().unwrap()
}

/// Creates a role and returns the body of its logins.
pub(crate) async fn app_role(vault: &Vault, name: &str, settings: Value) -> Value {
    let role = format!("auth/approle/role/{name}");
    send(vault, ADMIN, &format!("POST {role}"), settings, 204).await;
    let id = send(vault, ADMIN, &format!("GET {role}/role-id"), NONE, 200).await;
    let secret = send(vault, ADMIN, &format!("POST {role}/secret-id"), NONE, 200).await;
    json!({"role_id": id["data"]["role_id"], "secret_id": secret["data"]["secret_id"]})
}

/// Returns the token, or the error.
pub(crate) async fn log_in(vault: &Vault, credentials: &Value, status: u16) -> String {
    let body = expect(vault.request(Method::POST, "/v1/auth/approle/login").json(credentials), status).await;
    body["auth"]["client_token"].as_str().map_or_else(|| body.to_string(), str::to_owned)
}

pub(crate) async fn owners(vault: &Vault, resource: &str) -> Vec<Value> {
    let report = vault.expect(Method::GET, "/v1/admin/usage", NONE, 200).await;
    let usage = report.as_array().unwrap().iter().find(|usage| usage["resource"] == resource).unwrap();
    usage["owners"].as_array().unwrap().clone()
}

pub(crate) async fn free(vault: &Vault, resource: &str, owner: &str, status: u16) -> Value {
    vault
        .expect(Method::POST, "/v1/admin/usage/free", json!({"resource": resource, "owner": owner}), status)
        .await
}

fn value(bytes: usize) -> Value {
    json!({"value": "x".repeat(bytes)})
}

async fn wrap(vault: &Vault, token: &str, status: u16) -> Value {
    let request = vault.request(Method::POST, "/v1/sys/wrapping/wrap").header("x-vault-token", token);
    let response = expect(request.header("x-vault-wrap-ttl", "768h").json(&value(4_000)), status).await;
    json!({"token": response["wrap_info"]["token"]})
}

#[tokio::test]
async fn wrapping_and_shares_are_limited_per_owner() {
    let vault = start().await;
    let greedy = token_with(&vault, "creator", &[("auth/token/create*", "update")]).await;
    let sibling = create_token(&vault, ADMIN, json!({"policies": ["default"]})).await;
    let (first, second) = (wrap(&vault, &greedy, 200).await, wrap(&vault, &greedy, 200).await);
    let second = send(&vault, ADMIN, "POST sys/wrapping/rewrap", second, 200).await["wrap_info"].take();
    let child = create_token(&vault, &greedy, json!({})).await;
    let single_use = create_token(&vault, &greedy, json!({"num_uses": 1})).await;
    let orphan = send(&vault, &greedy, "POST auth/token/create-orphan", json!({}), 200).await;
    for token in [&greedy, &child, &single_use, orphan["auth"]["client_token"].as_str().unwrap()] {
        wrap(&vault, token, 400).await;
    }
    let share = |token: &str| vault.request(Method::POST, "/v1/shares").bearer_auth(token).json(&value(1));
    let refusal = expect(share(&greedy), 409).await.to_string();
    expect(share(ADMIN), 201).await;
    let kept = wrap(&vault, &sibling, 200).await;
    let largest = owners(&vault, "one-time").await.remove(0);
    let owner = largest["owner"].as_str().unwrap();
    assert!(refusal.contains(&format!("{owner} would exceed its quota of 10000 bytes")), "{refusal}");
    assert_eq!(largest["used"], metric(&vault, "owner_one_time_bytes").await);

    send(&vault, ADMIN, "POST sys/wrapping/unwrap", first, 200).await;
    expect(share(&greedy), 201).await;
    assert!(String::from_utf8_lossy(&run(&vault, &["usage", "list"]).stdout).contains(owner));
    assert!(!run(&vault, &["usage", "free", "one-time", owner]).status.success(), "it needs a confirmation");
    let freed = run(&vault, &["usage", "free", "one-time", owner, "--yes", "--json"]).stdout;
    assert_eq!(serde_json::from_slice::<Value>(&freed).unwrap(), json!({"removed": 2, "remaining": 0}));
    send(&vault, ADMIN, "POST sys/wrapping/unwrap", json!({"token": second["token"]}), 400).await;
    send(&vault, ADMIN, "POST sys/wrapping/unwrap", kept, 200).await;
    assert!(!run(&vault, &["usage", "free", "tokens", "token:typo", "--yes"]).status.success());
    free(&vault, "disk", owner, 400).await;
    free(&vault, "tokens", "approle/ci", 400).await;
}

/// Regression test: the token was issued and the secret ID spent before the wrapping was refused.
#[tokio::test]
async fn request_that_cannot_be_wrapped_creates_nothing() {
    let vault = start().await;
    let role = app_role(&vault, "ci", json!({"secret_id_num_uses": 2, "token_roles": "admin"})).await;
    let token = log_in(&vault, &role, 200).await;
    for _ in 0..2 {
        wrap(&vault, &token, 200).await;
    }
    let wrapped = |path: &str| vault.request(Method::POST, path).header("x-vault-wrap-ttl", "1h");
    for request in [
        wrapped("/v1/auth/approle/login").json(&role),
        wrapped("/v1/auth/token/create").header("x-vault-token", &token),
    ] {
        assert!(expect(request, 400).await.to_string().contains("would exceed its quota"));
    }
    assert_eq!(metric(&vault, "service_tokens").await, 1);
    log_in(&vault, &role, 200).await;
}

#[tokio::test]
async fn cubbyholes_of_one_role_share_a_quota() {
    let vault = start().await;
    let role = app_role(&vault, "ci", json!({})).await;
    let (one, other) = (log_in(&vault, &role, 200).await, log_in(&vault, &role, 200).await);
    for (token, bytes, status) in
        [(&*one, 9_000, 204), (&one, 9_500, 204), (&one, 11_000, 400), (&other, 1, 400), (ADMIN, 9_000, 204)]
    {
        send(&vault, token, "POST cubbyhole/a", value(bytes), status).await;
    }
    send(&vault, &one, "DELETE cubbyhole/a", NONE, 204).await;
    send(&vault, &other, "POST cubbyhole/a", value(9_000), 204).await;

    let (admin, client) = (Caller::sign_in(&vault, ADMIN).await, Caller::sign_in(&vault, &one).await);
    let request = "POST /ui/usage free=cubbyhole:login:approle/ci";
    client.expect("GET /ui/usage", 403).await;
    client.expect(request, 403).await;
    assert!(admin.expect("GET /ui/usage", 200).await.contains("cubbyhole:login:approle/ci"));
    admin.expect(request, 303).await;
    send(&vault, &other, "GET cubbyhole/a", NONE, 404).await;
    admin.expect("POST /ui/usage free=tokens:token:bootstrap-admin", 303).await;
    admin.expect("GET /ui/usage", 200).await;

    let before = owners(&vault, "cubbyhole").await;
    assert!(restore(&vault, "", backup(&vault).await).await.status().is_success());
    assert_eq!((before.len(), owners(&vault, "cubbyhole").await), (1, before));
    send(&vault, ADMIN, "GET cubbyhole/a", NONE, 200).await;
}

#[tokio::test]
async fn login_loop_stops_only_its_role_and_is_reclaimed() {
    let vault = start().await;
    let created = token_with(&vault, "creator", &[("auth/token/create*", "update")]).await;
    let looping = app_role(&vault, "loop", json!({"token_policies": "creator"})).await;
    let mut tokens = Vec::new();
    for _ in 0..3 {
        tokens.push(log_in(&vault, &looping, 200).await);
    }
    let orphan = send(&vault, &tokens[0], "POST auth/token/create-orphan", json!({}), 200).await;
    tokens.push(orphan["auth"]["client_token"].as_str().unwrap().to_owned());
    let refusal = log_in(&vault, &looping, 400).await;
    assert!(refusal.contains("login:approle/loop would exceed its quota of 4 tokens"), "{refusal}");
    send(&vault, &tokens[0], "POST auth/token/create", json!({}), 400).await;
    let other = log_in(&vault, &app_role(&vault, "other", json!({})).await, 200).await;
    assert_eq!((metric(&vault, "owner_tokens").await, metric(&vault, "service_tokens").await), (4, 6));

    let file = backup(&vault).await;
    send(&vault, ADMIN, "DELETE auth/approle/role/loop", NONE, 204).await;
    wait_until("the logins are reclaimed", async || metric(&vault, "service_tokens").await == 3).await;
    send(&vault, &other, "GET auth/token/lookup-self", NONE, 200).await;
    assert_eq!(
        free(&vault, "tokens", "login:approle/loop", 200).await,
        json!({"removed": 1, "remaining": 0})
    );
    assert!(restore(&vault, "", file).await.status().is_success());
    for token in &tokens {
        send(&vault, token, "GET auth/token/lookup-self", NONE, 403).await;
    }
    send(&vault, &created, "GET auth/token/lookup-self", NONE, 200).await;
    assert_eq!(
        owners(&vault, "tokens").await,
        [json!({"owner": "token:bootstrap-admin", "description": null, "used": 1})]
    );

    let admins = app_role(&vault, "admins", json!({"token_roles": "admin"})).await;
    for _ in 0..5 {
        log_in(&vault, &admins, 200).await;
    }
}

#[tokio::test]
async fn time_of_the_last_backup_survives_a_restart() {
    let store = tempfile::tempdir().unwrap();
    let mut vault = Vault::start(&[("VAULT_BACKUP_DIR", store.path().to_str().unwrap())]);
    wait_until("a backup is taken", async || metric(&vault, "last_backup_seconds").await > 0).await;
    let taken = metric(&vault, "last_backup_seconds").await;
    vault.kill();
    vault.resume();
    wait_until("the backup is found", async || metric(&vault, "last_backup_seconds").await == taken).await;
    assert_eq!(metric(&vault, "backup_interval_seconds").await, 86_400);
}

#[tokio::test]
async fn secret_ids_are_limited_per_creator() {
    let vault = Vault::start(&[("VAULT_OWNER_MAX_SECRET_IDS", "1")]);
    wait_until("the quota applies", async || metric(&vault, "owner_secret_ids_limit").await == 1).await;
    send(&vault, ADMIN, "POST sys/auth/approle", json!({"type": "approle"}), 204).await;
    let kept = app_role(&vault, "ci", json!({})).await;
    let greedy = token_with(&vault, "issuer", &[("auth/approle/role/ci/secret-id", "update")]).await;
    let create =
        async |status| send(&vault, &greedy, "POST auth/approle/role/ci/secret-id", json!({}), status).await;
    let own = json!({"role_id": kept["role_id"], "secret_id": create(200).await["data"]["secret_id"]});
    let refusal = create(400).await["errors"][0].take();
    let (owner, _) = refusal.as_str().unwrap().split_once(" would exceed its quota of 1 secret IDs").unwrap();
    log_in(&vault, &own, 200).await;

    assert_eq!(free(&vault, "secret-ids", owner, 200).await, json!({"removed": 1, "remaining": 0}));
    log_in(&vault, &own, 400).await;
    log_in(&vault, &kept, 200).await;
    create(200).await;
}
