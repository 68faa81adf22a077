//! Disabling and offboarding people, their own passwords, and their shares.

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, log_in, post, post_as, put_secret, status, texts, user, with_userpass};
use crate::vault::expect;

#[tokio::test]
async fn offboarding_revokes_tokens_and_lists_unchanged_secrets() {
    let vault = with_userpass().await;
    for name in ["kept", "changed", "deleted", "batch", "unread"] {
        put_secret(&vault, name).await;
    }
    post(&vault, "sys/mounts/kv", json!({"type": "kv"})).await;
    post(&vault, "kv/mounted", json!({"a": "b"})).await;
    let (ada, grace) =
        (user(&vault, "ada", json!({"token_roles": "admin"})).await, user(&vault, "grace", json!({})).await);
    for path in ["secret/data/kept", "secrets/changed", "secrets/deleted", "kv/mounted"] {
        assert_eq!(status(&vault, &ada, path).await, 200, "{path}");
    }
    post_as(&vault, &ada, "batch/secrets", json!({"names": ["batch"]}), 200).await;
    post_as(&vault, &ada, "tokens", json!({"name": "left-behind", "policies": ["default"]}), 201).await;
    let child =
        post_as(&vault, &ada, "auth/token/create", json!({}), 200).await["auth"]["client_token"].take();
    post_as(&vault, &ada, "admin/people/offboard", json!({"name": "ada"}), 400).await;
    vault.expect(Method::PUT, "/v1/secrets/changed", json!({"value": "w"}), 200).await;
    vault.expect(Method::DELETE, "/v1/secrets/deleted", Value::Null, 204).await;

    let report = post(&vault, "admin/people/offboard", json!({"name": "Ada"})).await;
    assert_eq!(texts(&report["secrets"], "/name"), ["mounted", "batch", "deleted", "kept"], "{report}");
    assert_eq!(
        (&report["secrets"][0]["mount"], &report["secrets"][2]["missing"]),
        (&json!("kv"), &json!(true))
    );
    assert_eq!(
        (&report["revoked_tokens"], &report["remaining_tokens"]),
        (&json!(2), &json!(["left-behind"]))
    );
    post_as(&vault, "", "auth/userpass/login/ada", json!({"password": "first"}), 403).await;

    // Enabling her again must not revive the tokens.
    post(&vault, "admin/people/enable", json!({"name": "userpass/ada"})).await;
    for token in [&ada, child.as_str().unwrap()] {
        assert_eq!(status(&vault, token, "secrets/kept").await, 401);
    }
    log_in(&vault, "userpass/login/ada", json!({"password": "first"})).await;
    assert_eq!(status(&vault, &grace, "auth/token/lookup-self").await, 200);
}

#[tokio::test]
async fn offboarding_follows_moves_and_finds_orphans_and_shares() {
    let vault = with_userpass().await;
    for name in ["known", "other"] {
        put_secret(&vault, name).await;
    }
    vault.expect(Method::PUT, "/v1/secrets/other", json!({"value": "w"}), 200).await;
    post(&vault, "secrets/known/copy", json!({"to": "earlier"})).await;
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    assert_eq!(status(&vault, &ada, "secrets/known").await, 200);
    let orphan =
        post_as(&vault, &ada, "auth/token/create-orphan", json!({"policies": ["default"]}), 200).await;
    let code = post_as(&vault, &ada, "shares", json!({"value": "v"}), 201).await["code"].take();
    for (path, to) in [("known/copy", "copied"), ("known/move", "moved"), ("other/move", "known")] {
        post(&vault, &format!("secrets/{path}"), json!({"to": to})).await;
    }

    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    assert_eq!(texts(&report["secrets"], "/name"), ["copied", "earlier", "moved"], "{report}");
    assert_eq!(report["remaining_tokens"], json!([orphan["auth"]["accessor"]]));
    vault.expect(Method::POST, "/v1/shares/open", json!({"code": code}), 404).await;
}

#[tokio::test]
async fn offboarding_suspects_the_source_of_a_deleted_copy() {
    let vault = with_userpass().await;
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    let write = async |name: &str, b: &str| {
        post(&vault, &format!("secret/data/{name}"), json!({"data": {"a": "shared", "b": b}})).await;
    };
    let delete = async |name: &str| {
        vault.expect(Method::DELETE, &format!("/v1/secrets/{name}"), Value::Null, 204).await;
    };
    for value in ["first", "second"] {
        post(&vault, "secret/data/unrelated", json!({"data": {"c": value}})).await;
    }
    let copies = ["deleted", "recreated", "displaced"];
    for copy in copies {
        write(&format!("sources/{copy}"), "original").await;
        post(&vault, &format!("secrets/sources/{copy}/copy"), json!({"to": copy, "history": true})).await;
        write(copy, "edited").await;
        assert_eq!(status(&vault, &ada, &format!("secrets/{copy}")).await, 200);
        delete(copy).await;
    }
    put_secret(&vault, "recreated").await;
    post(&vault, "secrets/unrelated/move", json!({"to": "displaced"})).await;

    // This copy has a version of that number, but is not the secret that she saw.
    put_secret(&vault, "old").await;
    assert_eq!(status(&vault, &ada, "secrets/old").await, 200);
    vault.expect(Method::PUT, "/v1/secrets/old", json!({"value": "w"}), 200).await;
    post(&vault, "secrets/old/copy", json!({"to": "new", "history": true})).await;
    delete("old").await;

    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    let items = report["exposure"]["items"].as_array().unwrap();
    let state = |id: &str| items.iter().find(|item| item["id"] == id).and_then(|item| item["state"].as_str());
    for copy in copies {
        assert_eq!(state(&format!("/secret/sources/{copy}")), Some("unverified"), "{copy}: {report}");
    }
    assert_eq!(["/secret/old", "/secret/new"].map(state), [Some("missing"), Some("unverified")], "{report}");
}

#[tokio::test]
async fn disables_a_user_who_has_never_logged_in() {
    let vault = with_userpass().await;
    post(&vault, "sys/auth/staff", json!({"type": "userpass"})).await;
    for method in ["userpass", "staff"] {
        post(&vault, &format!("auth/{method}/users/ada"), json!({"password": "first"})).await;
    }
    let ambiguous = vault.expect(Method::POST, "/v1/admin/people/disable", json!({"name": "ada"}), 400).await;
    assert!(ambiguous.to_string().contains("staff/ada or userpass/ada"), "{ambiguous}");
    post(&vault, "admin/people/disable", json!({"name": "staff/ada"})).await;
    post_as(&vault, "", "auth/staff/login/ada", json!({"password": "first"}), 403).await;
    let people = get(&vault, "admin/people").await["subjects"].take();
    assert_eq!([&people[0]["disabled"], &people[1]["disabled"]], [true, false]);
}

#[tokio::test]
async fn users_manage_only_their_own_password_and_shares() {
    let vault = with_userpass().await;
    let (ada, grace) = (
        user(&vault, "ada", json!({"token_no_default_policy": true})).await,
        user(&vault, "grace", json!({})).await,
    );
    for (current, new, status) in
        [("wrong", "second one", 403), ("first", "second", 400), ("first", "second one", 204)]
    {
        post_as(
            &vault,
            &ada,
            "account/password",
            json!({"current_password": current, "new_password": new}),
            status,
        )
        .await;
    }
    log_in(&vault, "userpass/login/grace", json!({"password": "first"})).await;
    let code = post_as(&vault, &ada, "shares", json!({"value": "v"}), 201).await["code"].take();

    let ada = log_in(&vault, "userpass/login/ada", json!({"password": "second one"})).await;
    let shares = get(&vault, "shares").await;
    assert_eq!(texts(&shares, "/created_by"), ["userpass/ada"]);
    let path = format!("/v1/shares/{}", shares[0]["id"].as_str().unwrap());
    for (token, listed, status) in [(&grace, json!([]), 404), (&ada, shares, 204)] {
        assert_eq!(expect(vault.request(Method::GET, "/v1/shares").bearer_auth(token), 200).await, listed);
        expect(vault.request(Method::DELETE, &path).bearer_auth(token), status).await;
    }
    vault.expect(Method::POST, "/v1/shares/open", json!({"code": code}), 404).await;
}
