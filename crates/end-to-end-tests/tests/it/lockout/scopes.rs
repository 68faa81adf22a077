//! Wrong passwords and leftover tokens lock out no more than is needed to stop guessing.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::{OTHER_READER, OUTSIDER, READER, expect_lockout, fail, list, probe, vault};
use crate::callers::{behind_proxy, from_address};
use crate::vault::{ADMIN, Vault, expect};

async fn with_users(failures_max: &str) -> Vault {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", failures_max)]).await;
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    for user in ["ada", "bob"] {
        let path = format!("/v1/auth/userpass/users/{user}");
        vault.expect(Method::POST, &path, json!({"password": "right"}), 204).await;
    }
    vault
}

fn log_in(vault: &Vault, address: &str, user: &str, password: &str) -> RequestBuilder {
    let request = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{user}"));
    from_address(request, address).json(&json!({"password": password}))
}

async fn sign_in(vault: &Vault, form: &str) -> u16 {
    let request = from_address(vault.request(Method::POST, "/ui/sign-in"), READER)
        .header("origin", format!("http://{}", vault.address()))
        .header("content-type", "application/x-www-form-urlencoded");
    request.body(form.to_owned()).send().await.unwrap().status().as_u16()
}

fn look_up(vault: &Vault, address: &str, token: &str) -> RequestBuilder {
    from_address(vault.request(Method::GET, "/v1/auth/token/lookup-self"), address)
        .header("x-vault-token", token)
}

#[tokio::test]
async fn wrong_passwords_in_any_frontend_lock_one_user_at_one_address() {
    let vault = with_users("3").await;
    let login = expect(log_in(&vault, READER, "ada", "right"), 200).await;
    let change = |current: &str| {
        from_address(vault.request(Method::POST, "/v1/account/password"), READER)
            .bearer_auth(login["auth"]["client_token"].as_str().unwrap())
            .json(&json!({"current_password": current, "new_password": "other"}))
    };
    expect(log_in(&vault, READER, "ADA", "wrong"), 400).await;
    assert_eq!(sign_in(&vault, "with=password&username=Ada&password=wrong").await, 401);
    expect(change("wrong"), 403).await;

    expect(log_in(&vault, READER, "ada", "right"), 429).await;
    assert_eq!(sign_in(&vault, "with=password&username=ada&password=right").await, 429);
    expect_lockout(change("right")).await;
    expect(log_in(&vault, READER, "bob", "right"), 200).await;
    expect(log_in(&vault, OTHER_READER, "ada", "right"), 200).await;
    list(&vault, READER, ADMIN, 200).await;

    let listed = vault.expect(Method::GET, "/v1/admin/lockouts", Value::Null, 200).await;
    assert_eq!([&listed[0]["scope"], &listed[0]["user"]], ["user", "userpass/ada"]);
    vault.expect(Method::DELETE, &format!("/v1/admin/lockouts/{READER}"), Value::Null, 204).await;
    expect(log_in(&vault, READER, "ada", "right"), 200).await;
}

#[tokio::test]
async fn guesses_are_bounded_across_users_and_addresses() {
    let vault = with_users("1").await;
    expect(log_in(&vault, READER, "ada", "right"), 200).await;
    for number in 0..5 {
        expect(log_in(&vault, OUTSIDER, &format!("user{number}"), "wrong"), 400).await;
        expect(log_in(&vault, &format!("10.1.0.{number}"), "ada", "wrong"), 400).await;
    }
    expect(log_in(&vault, OUTSIDER, "bob", "right"), 429).await;
    expect(log_in(&vault, OTHER_READER, "bob", "right"), 200).await;
    expect(log_in(&vault, OTHER_READER, "ada", "right"), 429).await;
    // She has logged in from here before.
    expect(log_in(&vault, READER, "ada", "right"), 200).await;
    vault.expect(Method::DELETE, "/v1/admin/lockouts/0.0.0.0%2F0", Value::Null, 204).await;
    expect(log_in(&vault, OTHER_READER, "ada", "right"), 200).await;
}

#[tokio::test]
async fn leftover_tokens_lock_only_the_bootstrap_token() {
    let vault = with_users("2").await;
    for prefix in ["hvs", "hvb", "s", "b"] {
        let token = format!("{prefix}.{}", "x".repeat(24));
        list(&vault, READER, &token, 401).await;
        assert_eq!(expect(look_up(&vault, READER, &token), 403).await["errors"][1], "invalid token");
        let read = from_address(vault.request(Method::GET, "/v1/secrets/a"), OUTSIDER);
        expect(read.bearer_auth(token), 403).await;
    }
    for address in [READER, OUTSIDER] {
        expect(log_in(&vault, address, "ada", "right").header("x-vault-token", "hvs.old"), 200).await;
    }
    for token in [ADMIN, "a-guess", "another-guess"] {
        list(&vault, READER, token, 429).await;
        assert_eq!(sign_in(&vault, &format!("with=token&token={token}")).await, 429);
    }
    expect(probe(&vault, READER), 404).await;

    list(&vault, OTHER_READER, ADMIN, 200).await;
    fail(&vault, OTHER_READER).await;
    fail(&vault, OTHER_READER).await;
    expect_lockout(probe(&vault, OTHER_READER)).await;
    expect(look_up(&vault, OTHER_READER, "hvs.old"), 403).await;
}

#[tokio::test]
async fn a_locked_bootstrap_token_in_vaults_format_looks_like_a_wrong_guess() {
    let settings = [("VAULT_AUTH_MAX_FAILURES", "1"), ("VAULT_BOOTSTRAP_TOKEN", "hvs.right")];
    let vault = Vault::start(&behind_proxy(&settings));
    expect(look_up(&vault, READER, "hvs.right"), 200).await;
    let wrong = expect(look_up(&vault, READER, "hvs.wrong"), 403).await;
    assert_eq!(expect(look_up(&vault, READER, "hvs.right"), 403).await, wrong);
    list(&vault, READER, "hvs.right", 401).await;
}

#[tokio::test]
async fn a_chosen_id_is_locked_like_the_bootstrap_token() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2")]).await;
    vault.expect(Method::POST, "/v1/auth/token/create", json!({"id": "right"}), 200).await;
    expect(look_up(&vault, READER, "right"), 200).await;
    fail(&vault, READER).await;
    fail(&vault, READER).await;
    for token in ["right", "wrong"] {
        expect(look_up(&vault, READER, token), 429).await;
        list(&vault, READER, token, 429).await;
        assert_eq!(sign_in(&vault, &format!("with=token&token={token}")).await, 429);
    }
    list(&vault, OTHER_READER, "right", 200).await;
}
