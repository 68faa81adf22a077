//! The revocation of a prefix and the preview of a restore report what really ends.

use reqwest::Method;
use serde_json::{Value, json};

use super::{
    get, get_as, log_in, logs_in, mount_database, post, post_as, put_secret, status, texts, user,
    wait_until_dropped, with_userpass,
};
use crate::backup::{backup, restore};
use crate::engines::{create_token, token_with};
use crate::postgres_server::Server;
use crate::vault::{ADMIN, Vault};

async fn is_valid(vault: &Vault, token: &str) -> bool {
    status(vault, token, "auth/token/lookup-self").await == 200
}

async fn revoke(vault: &Vault, token: &str, prefix: &str) -> Value {
    post_as(vault, token, &format!("sys/leases/revoke-prefix/{prefix}?count=true"), json!({}), 200).await["data"].take()
}

/// Regression test: the request returned 204 and revoked nothing.
#[tokio::test]
async fn prefix_of_an_auth_method_revokes_its_tokens() {
    let vault = with_userpass().await;
    post(&vault, "sys/auth/userpass2", json!({"type": "userpass"})).await;
    post(&vault, "auth/userpass2/users/ada", json!({"password": "first"})).await;
    let elsewhere = log_in(&vault, "userpass2/login/ada", json!({"password": "first"})).await;
    let (ada, adam) =
        (user(&vault, "ada", json!({"token_roles": "admin"})).await, user(&vault, "adam", json!({})).await);
    let respelled = log_in(&vault, "userpass/login/ADA", json!({"password": "first"})).await;
    let child = create_token(&vault, &ada, json!({})).await;
    let operator =
        token_with(&vault, "operator", &[("sys/leases/revoke-prefix/auth/userpass/*", "update sudo")]).await;
    post_as(&vault, &operator, "sys/leases/revoke-prefix/auth", json!({}), 403).await;

    for count in [3, 0] {
        assert_eq!(revoke(&vault, &operator, "auth/userpass/login/ada").await["tokens"], count);
    }
    for (token, expected) in [(&ada, false), (&respelled, false), (&child, false), (&adam, true)] {
        assert_eq!(is_valid(&vault, token).await, expected);
    }
    post_as(&vault, ADMIN, "sys/leases/revoke-prefix/auth/userpass/", json!({}), 204).await;
    assert!(
        !is_valid(&vault, &adam).await
            && is_valid(&vault, &elsewhere).await
            && is_valid(&vault, &operator).await
    );
}

/// Regression test: leases keep their IDs when a mount moves, so its new path matched none of them.
#[tokio::test]
async fn prefix_of_a_moved_mount_revokes_its_older_leases() {
    let (server, vault) = (Server::start(), with_userpass().await);
    mount_database(&vault, &server).await;
    let (first, other) = (get(&vault, "db/creds/app").await, get(&vault, "db/creds/other").await);
    post(&vault, "sys/remount", json!({"from": "db", "to": "old/creds"})).await;
    let second = get(&vault, "old/creds/creds/app").await;
    post(&vault, "sys/remount", json!({"from": "old/creds", "to": "team/db"})).await;
    let third = get(&vault, "team/db/creds/app").await;

    assert_eq!(revoke(&vault, ADMIN, "team/db/creds/ap").await["leases"], 0);
    assert_eq!(revoke(&vault, ADMIN, "team/db/creds/app").await["leases"], 3);
    assert_eq!(
        [&first, &second, &third, &other].map(|issued| logs_in(&server, issued)),
        [false, false, false, true]
    );
    assert_eq!(revoke(&vault, ADMIN, "team").await["leases"], 1);
    assert!(!logs_in(&server, &other));
}

/// Returns `KIND +ADDED ~CHANGED -REMOVED` for each kind that changes.
fn changes(preview: &Value) -> Vec<String> {
    let lines = preview["kinds"].as_array().unwrap().iter().map(|kind| {
        let [added, changed, removed] =
            ["added", "changed", "removed"].map(|how| &kind["difference"][how]["count"]);
        format!("{} +{added} ~{changed} -{removed}", kind["kind"].as_str().unwrap())
    });
    lines.filter(|line| !line.ends_with("+0 ~0 -0")).collect()
}

/// Regression test: the dry run showed only zeros, and the restore then dropped the accounts of logged-in clients.
#[tokio::test]
async fn restore_preview_lists_all_that_ends() {
    let (server, vault) = (Server::start(), with_userpass().await);
    mount_database(&vault, &server).await;
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/ci", json!({})).await;
    let role_id = get(&vault, "auth/approle/role/ci/role-id").await["data"]["role_id"].take();
    let secret_id = async |uses: u64| {
        post(&vault, "auth/approle/role/ci/secret-id", json!({"num_uses": uses})).await["data"].take()
    };
    let (lasting_id, limited_id) = (secret_id(0).await, secret_id(5).await);
    let service = token_with(&vault, "app", &[("db/creds/app", "read")]).await;
    let login = user(&vault, "ada", json!({"token_policies": "app"})).await;
    let (kept, dropped) =
        (get_as(&vault, &service, "db/creds/app").await, get_as(&vault, &login, "db/creds/app").await);
    post_as(&vault, &login, "cubbyhole/note", json!({"a": "b"}), 204).await;
    post(&vault, "auth/userpass/users/grace", json!({"password": "first"})).await;
    let file = backup(&vault).await;
    let preview =
        async || restore(&vault, "?dry_run=true", file.clone()).await.json::<Value>().await.unwrap();
    let ending = ["service tokens +0 ~0 -1", "secret IDs +0 ~0 -1", "leases +0 ~0 -1", "cubbyholes +0 ~0 -1"];
    assert_eq!(changes(&preview().await), ending);

    post(&vault, "admin/people/disable", json!({"name": "grace"})).await;
    post(&vault, "identity/group", json!({"name": "newer"})).await;
    vault.expect(Method::DELETE, "/v1/db/roles/other", Value::Null, 204).await;
    put_secret(&vault, "binned").await;
    vault.expect(Method::DELETE, "/v1/secrets/binned?recoverable=true", Value::Null, 204).await;
    let shown = preview().await;
    let (data, people) =
        (["deleted secrets +0 ~0 -1", "database roles +1 ~0 -0"], ["entities +0 ~1 -0", "groups +0 ~0 -1"]);
    assert_eq!(changes(&shown), [&data[..], &ending, &people].concat());
    let leases = shown["kinds"].as_array().unwrap().iter().find(|kind| kind["kind"] == "leases").unwrap();
    assert_eq!(texts(&leases["difference"]["removed"]["names"], ""), [dropped["lease_id"].as_str().unwrap()]);
    assert!(logs_in(&server, &dropped) && is_valid(&vault, &login).await);

    assert_eq!(restore(&vault, "", file.clone()).await.status(), 204);
    wait_until_dropped(&server, &dropped).await;
    assert!(logs_in(&server, &kept) && is_valid(&vault, &service).await && !is_valid(&vault, &login).await);
    for (id, expected) in [(lasting_id, 200), (limited_id, 400)] {
        post_as(
            &vault,
            "",
            "auth/approle/login",
            json!({"role_id": role_id, "secret_id": id["secret_id"]}),
            expected,
        )
        .await;
    }
    post(&vault, "admin/people/enable", json!({"name": "grace"})).await;
    log_in(&vault, "userpass/login/grace", json!({"password": "first"})).await;
    get(&vault, "db/roles/other").await;
    assert_eq!(status(&vault, ADMIN, "identity/group/name/newer").await, 404);
}

#[tokio::test]
async fn restore_preview_is_refused_like_the_restore() {
    let vault = with_userpass().await;
    post(&vault, "roles", json!({"name": "ops"})).await;
    let file = backup(&vault).await;
    vault.expect(Method::DELETE, "/v1/roles/ops", Value::Null, 204).await;
    post(&vault, "roles", json!({"name": "ops", "is_admin": true})).await;
    let token = post(&vault, "tokens", json!({"name": "ops", "role": "ops"})).await["token"].take();
    for query in ["?dry_run=true", ""] {
        let request =
            vault.request(Method::POST, &format!("/v1/restore{query}")).bearer_auth(token.as_str().unwrap());
        crate::vault::expect(request.header("content-type", "application/x-ndjson").body(file.clone()), 409)
            .await;
    }
}
