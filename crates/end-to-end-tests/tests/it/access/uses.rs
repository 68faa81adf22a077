//! Readers, unused items and offboarding, after the audit log has dropped its records.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, get_as, log_in, post, post_as, put_secret, texts, user, with_userpass};
use crate::backup::{backup, restore};
use crate::engines::wait_until;
use crate::vault::{ADMIN, Vault};

pub(crate) const TINY_LOG: &[(&str, &str)] = &[
    ("VAULT_READ_AUTH", "token"),
    ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
    ("VAULT_AUDIT_SEGMENTS_MAX", "1"),
    ("VAULT_AUDIT_ANCHOR_SECS", "1"),
];

/// Reads the secret `name` until the audit log has no record from before this call.
pub(crate) async fn rotate_log_away(vault: &Vault, token: &str, name: &str) {
    vault.expect(Method::GET, "/v1/secrets/marker", Value::Null, 404).await;
    let has_marker = async || {
        texts(&get(vault, "admin/audit?name=marker").await["records"], "/action").contains(&"secret.read")
    };
    assert!(has_marker().await);
    wait_until("the log has dropped the marker", async || {
        for _ in 0..100 {
            get_as(vault, token, &format!("secrets/{name}")).await;
        }
        !has_marker().await
    })
    .await;
}

async fn uses(vault: &Vault, query: &str) -> Value {
    let mut report = get(vault, &format!("admin/access/uses?{query}")).await;
    assert_eq!(report["gaps"], json!([]));
    report["items"].take()
}

/// Regression test: offboarding gave an all-clear once the log had rotated, and did not find a deleted user.
#[tokio::test]
async fn a_deleted_user_is_offboarded_after_the_log_has_rotated() {
    let vault = Vault::start(TINY_LOG);
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    put_secret(&vault, "db").await;
    put_secret(&vault, "busy").await;
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    get_as(&vault, &ada, "secrets/db").await;
    post_as(&vault, &ada, "tokens", json!({"name": "deploy", "policies": ["default"]}), 201).await;
    let entity = get_as(&vault, &ada, "auth/token/lookup-self").await["data"]["entity_id"].take();
    rotate_log_away(&vault, ADMIN, "busy").await;
    for path in [
        "auth/userpass/users/ada",
        &format!("identity/entity/id/{}", entity.as_str().unwrap()),
        "sys/auth/userpass",
    ] {
        vault.expect(Method::DELETE, &format!("/v1/{path}"), Value::Null, 204).await;
        let preview = post(&vault, "admin/people/clean-up", json!({"name": "ada"})).await;
        assert_eq!(texts(&preview["exposure"]["items"], "/id"), ["/secret/db", "token:deploy"], "{path}");
        assert_eq!(preview["exposure"]["gaps"], json!([]));
    }
    assert_eq!(texts(&uses(&vault, "name=db").await[0]["readers"], "/name"), ["userpass/ada"]);
    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    let done =
        post(&vault, "admin/people/clean-up", json!({"name": "ada", "confirm": report["exposure"]["plan"]}))
            .await;
    assert_eq!(texts(&done["exposure"]["items"], "/id"), ["/secret/db"]);
}

#[tokio::test]
async fn a_reader_is_outdated_until_they_fetch_the_current_version() {
    let vault = with_userpass().await;
    put_secret(&vault, "db").await;
    assert_eq!(uses(&vault, "name=db").await[0]["state"], "unused");
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    get_as(&vault, &ada, "secrets/db").await;
    assert_eq!(uses(&vault, "outdated=true").await, json!([]));
    vault.expect(Method::PUT, "/v1/secrets/db", json!({"value": "new"}), 200).await;
    post(&vault, "secrets/db/move", json!({"to": "moved"})).await;
    let outdated = uses(&vault, "outdated=true").await;
    assert_eq!(texts(&outdated, "/id"), ["/secret/moved"]);
    assert_eq!([&outdated[0]["readers"][0]["version"], &outdated[0]["version"]], [1, 2]);
    let again = log_in(&vault, "userpass/login/ada", json!({"password": "first"})).await;
    get_as(&vault, &again, "secret/data/moved").await;
    assert_eq!(uses(&vault, "outdated=true").await, json!([]));
    assert_eq!(texts(&uses(&vault, "name=/secret/moved").await[0]["readers"], "/name"), ["userpass/ada"]);
    put_secret(&vault, "db").await;
    assert_eq!(uses(&vault, "name=db").await[0]["readers"], json!([]));
    for (query, status) in
        [("", 400), ("name=db&outdated=true", 400), ("unused_secs=x", 400), ("name=typo", 404)]
    {
        vault.expect(Method::GET, &format!("/v1/admin/access/uses?{query}"), Value::Null, status).await;
    }
}

/// Regression test: only version numbers were compared, which a restore or a deletion starts again.
#[tokio::test]
async fn a_reader_of_a_lost_value_is_outdated() {
    let vault = with_userpass().await;
    let outdated = async || texts(&uses(&vault, "outdated=true").await, "/id").join(" ");
    let write = async |value| vault.expect(Method::PUT, "/v1/secrets/db", json!({"value": value}), 200).await;
    put_secret(&vault, "db").await;
    let file = backup(&vault).await;
    write("lost").await;
    get(&vault, "secrets/db").await;
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    assert_eq!(outdated().await, "/secret/db");
    write("another").await;
    assert_eq!(outdated().await, "/secret/db");
    get(&vault, "secrets/db").await;
    assert_eq!(outdated().await, "");
    vault.expect(Method::DELETE, "/v1/secrets/db", Value::Null, 204).await;
    put_secret(&vault, "db").await;
    assert_eq!(outdated().await, "/secret/db");
}

/// Starts a busy node on which Ada has read `db-0` before and after it was recreated. This is slow because a node stores
/// its new facts every 5 s, and any query would store all facts.
async fn busy_with_recreated_secret() -> Vault {
    let vault = with_userpass().await;
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    let names = Vec::from_iter((0..260).map(|number| format!("db-{number}")));
    for name in &names {
        put_secret(&vault, name).await;
        get_as(&vault, &ada, &format!("secrets/{name}")).await;
    }
    tokio::time::sleep(Duration::from_secs(7)).await;
    for name in &names {
        get_as(&vault, &ada, &format!("secrets/{name}")).await;
    }
    vault.expect(Method::DELETE, "/v1/secrets/db-0", Value::Null, 204).await;
    put_secret(&vault, "db-0").await;
    let again = log_in(&vault, "userpass/login/ada", json!({"password": "first"})).await;
    get_as(&vault, &again, "secrets/db-0").await;
    vault
}

/// Regression test: a busy node took the first read of a recreated secret for a repetition, and reported the secret as
/// unused.
#[tokio::test]
async fn a_busy_node_reports_the_first_read_of_a_recreated_secret() {
    let vault = busy_with_recreated_secret().await;
    let items = uses(&vault, "name=db-0").await;
    assert_eq!(items[0]["state"], "used");
    assert_eq!(texts(&items[0]["readers"], "/name"), ["userpass/ada"]);
}

/// Regression test: such a read was still missed once the secret had another reader, or had moved.
#[tokio::test]
async fn a_busy_node_reports_every_reader_of_a_recreated_secret_after_a_move() {
    let vault = busy_with_recreated_secret().await;
    let bob = user(&vault, "bob", json!({"token_roles": "admin"})).await;
    get_as(&vault, &bob, "secrets/db-0").await;
    post(&vault, "secrets/db-0/move", json!({"to": "moved"})).await;
    let items = uses(&vault, "name=moved").await;
    assert_eq!(texts(&items[0]["readers"], "/name"), ["userpass/bob", "userpass/ada"]);
}

/// Regression test: the list never became empty.
#[tokio::test]
async fn a_reader_who_is_gone_is_not_outdated() {
    let vault = with_userpass().await;
    put_secret(&vault, "db").await;
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/ci", json!({"role_id": "ci", "token_roles": "admin"})).await;
    let id = post(&vault, "auth/approle/role/ci/secret-id", json!({})).await["data"]["secret_id"].take();
    let job = log_in(&vault, "approle/login", json!({"role_id": "ci", "secret_id": id})).await;
    for token in [job, user(&vault, "ada", json!({"token_roles": "admin"})).await] {
        get_as(&vault, &token, "secrets/db").await;
    }
    vault.expect(Method::PUT, "/v1/secrets/db", json!({"value": "new"}), 200).await;
    post(&vault, "admin/people/disable", json!({"name": "ada"})).await;
    assert_eq!(texts(&uses(&vault, "outdated=true").await[0]["readers"], "/name"), ["approle/ci"]);
    vault.expect(Method::DELETE, "/v1/auth/approle/role/ci", Value::Null, 204).await;
    assert_eq!(uses(&vault, "outdated=true").await, json!([]));
}

#[tokio::test]
async fn a_time_without_a_record_makes_nothing_unused() {
    let vault = with_userpass().await;
    put_secret(&vault, "db").await;
    let copy = super::start();
    assert_eq!(restore(&copy, "", backup(&vault).await).await.status(), 204);
    let report = get(&copy, "admin/access/uses?name=db").await;
    assert_eq!(report["items"][0]["state"], "not_recorded");
    assert!(report["gaps"].to_string().contains("complete only since"), "{report}");
}

#[tokio::test]
async fn a_review_refuses_a_deleted_user() {
    let vault = with_userpass().await;
    user(&vault, "ada", json!({"token_roles": "admin"})).await;
    vault.expect(Method::DELETE, "/v1/auth/userpass/users/ada", Value::Null, 204).await;
    assert_eq!(get(&vault, "admin/access?who=ada&name=db").await["findings"][0]["allowed"], false);
    assert!(!get(&vault, "admin/access?name=db").await.to_string().contains("userpass/ada"));
}

#[tokio::test]
async fn lists_what_nobody_has_used() {
    let vault = with_userpass().await;
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/ci", json!({"role_id": "ci"})).await;
    let mut issued = Vec::new();
    for name in ["idle", "used"] {
        put_secret(&vault, name).await;
        let token = post(&vault, "tokens", json!({"name": name, "role": "admin"})).await["token"].take();
        issued.push((token, post(&vault, "auth/approle/role/ci/secret-id", json!({})).await["data"].take()));
    }
    get_as(&vault, issued[1].0.as_str().unwrap(), "secrets/used").await;
    log_in(&vault, "approle/login", json!({"role_id": "ci", "secret_id": issued[1].1["secret_id"]})).await;
    assert_eq!(uses(&vault, "unused_secs=3600").await, json!([]));
    let mut never = uses(&vault, "unused_secs=0").await;
    never.as_array_mut().unwrap().retain(|item| item["last_used_at"].is_null());
    let secret_id = format!("secret-id:{}", issued[0].1["secret_id_accessor"].as_str().unwrap());
    assert_eq!(texts(&never, "/id"), ["/secret/idle", "token:idle", &secret_id]);
    assert_eq!(texts(&never, "/state"), ["unused"; 3]);
}
