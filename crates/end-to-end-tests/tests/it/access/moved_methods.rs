//! An auth method takes everything but its tokens to another path, and leaves nothing to its successor.

use serde_json::{Value, json};

use super::offboarding::{items, with_ada};
use super::{get, get_as, log_in, post, post_as, put_secret, start, status, texts, user, with_userpass};
use crate::authenticator::{answer, code};
use crate::backup::{backup, restore};
use crate::engines::token_with;
use crate::vault::{ADMIN, Vault};
use crate::web_ui::tab::Tab;

const OWN_TOKEN: &str = "auth/token/lookup-self";

fn paths(from: &str, to: &str) -> Value {
    json!({"from": format!("auth/{from}"), "to": format!("auth/{to}")})
}

async fn remount(vault: &Vault, from: &str, to: &str) -> Value {
    post(vault, "sys/remount", paths(from, to)).await
}

async fn ada_at(vault: &Vault, path: &str, status: u16) -> Value {
    post_as(vault, ADMIN, &format!("auth/{path}/login/ada"), json!({"password": "first"}), status).await
}

async fn exposure(vault: &Vault, name: &str) -> Vec<String> {
    let mut found = items(&post(vault, "admin/people/offboard", json!({"name": name})).await);
    found.sort();
    found
}

#[tokio::test]
async fn needs_sudo_on_both_paths_and_names_the_policies() {
    let vault = with_userpass().await;
    let needed = ["sys/remount", "sys/auth/userpass", "sys/auth/people"];
    for weak in needed {
        let rules = needed.map(|path| (path, if path == weak { "update" } else { "update sudo" }));
        let token = token_with(&vault, "mover", &rules).await;
        post_as(&vault, &token, "sys/remount", paths("userpass", "people"), 403).await;
    }
    for (name, path) in [("old", "auth/userpass/users/*"), ("new", "auth/peo*"), ("any", "auth/+/users/*")] {
        token_with(&vault, name, &[(path, "read")]).await;
    }
    let token = token_with(&vault, "mover", &needed.map(|path| (path, "update sudo"))).await;
    let moved = post_as(&vault, &token, "sys/remount", paths("userpass", "people"), 200).await;
    assert!(
        texts(&moved["warnings"], "")[1].ends_with(": 2 (their names need list on sys/policies/acl)"),
        "{moved}"
    );
    let expected = [
        "the tokens and sessions from auth/people/ have ended; clients must log in at auth/userpass/",
        "policies whose rules for auth/people/, including denials, no longer apply to this method: mover, new",
        "policies whose rules for auth/userpass/ now apply to this method: mover, old",
    ];
    assert_eq!(remount(&vault, "people", "userpass").await["warnings"], json!(expected));

    // The page shows the warnings although the move ends its session.
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    let mut tab = Tab::new(&vault, &ada).await;
    tab.open("/ui/auth-method?path=userpass")
        .await
        .press("move", &[("path", "token")])
        .await
        .expect(400, "in use");
    tab.press("move", &[("path", "people")]).await.shows("mover, old");
    remount(&vault, "people", "userpass").await;
    assert_eq!(status(&vault, &ada, OWN_TOKEN).await, 403);
}

#[tokio::test]
async fn second_factors_survive_a_move_and_its_undoing_by_a_restore() {
    let (vault, _) = with_ada().await;
    let method = json!({"method_name": "app", "issuer": "a", "enable_self_enrollment": true});
    post(&vault, "identity/mfa/method/totp", method).await;
    let accessor = get(&vault, "sys/auth/userpass").await["data"]["accessor"].take();
    let rule = json!({"mfa_method_ids": "app", "auth_method_accessors": accessor});
    post(&vault, "identity/mfa/login-enforcement/all", rule).await;
    let login = ada_at(&vault, "userpass", 200).await;
    let key = post(&vault, "identity/mfa/method/totp/self-enroll", answer(&login, "")).await["data"].take();
    let url = key["url"].as_str().unwrap();
    let first = post(&vault, "sys/mfa/validate", answer(&login, code(url, 0))).await;
    let file = backup(&vault).await;

    remount(&vault, "userpass", "people").await;
    let recovery_code = &key["recovery_codes"][0];
    let login = ada_at(&vault, "people", 200).await;
    let moved = post(&vault, "sys/mfa/validate", answer(&login, recovery_code.clone())).await;
    assert_eq!(moved["auth"]["entity_id"], first["auth"]["entity_id"]);

    assert_eq!(restore(&vault, "", file).await.status(), 204);
    assert_eq!(get(&vault, "sys/auth").await["data"]["people/"], Value::Null);
    let login = ada_at(&vault, "userpass", 200).await;
    post_as(&vault, ADMIN, "sys/mfa/validate", answer(&login, recovery_code.clone()), 403).await;
    post(&vault, "sys/mfa/validate", answer(&login, code(url, 1))).await;
}

#[tokio::test]
async fn offboarding_follows_a_person_and_spares_their_namesake() {
    let (vault, ada) = with_ada().await;
    for name in ["before", "after", "namesakes"] {
        put_secret(&vault, name).await;
    }
    get_as(&vault, &ada, "secrets/before").await;
    post_as(&vault, &ada, "tokens", json!({"name": "hers", "policies": ["default"]}), 201).await;
    for name in ["bob", "eve"] {
        post_as(&vault, &ada, &format!("auth/userpass/users/{name}"), json!({"password": "known"}), 204)
            .await;
    }
    remount(&vault, "userpass", "people").await;
    let ada = log_in(&vault, "people/login/ada", json!({"password": "first"})).await;
    get_as(&vault, &ada, "secrets/after").await;
    post(&vault, "auth/people/users/eve", json!({"password": "replaced"})).await;
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    post(&vault, "auth/userpass/users/bob", json!({"password": "another"})).await;
    let namesake = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    get_as(&vault, &namesake, "secrets/namesakes").await;

    let uses = get(&vault, "admin/access/uses?name=before").await;
    assert_eq!(texts(&uses["items"][0]["readers"], "/name"), ["people/ada"]);
    let expected = [
        "/auth/people/users/bob current manual",
        "/secret/after current manual",
        "/secret/before current manual",
        "token:hers current revoke",
    ];
    assert_eq!(exposure(&vault, "people/ada").await, expected);
    assert_eq!(
        [status(&vault, &ada, OWN_TOKEN).await, status(&vault, &namesake, OWN_TOKEN).await],
        [403, 200]
    );
    assert_eq!(exposure(&vault, "userpass/ada").await, ["/secret/namesakes current manual"]);
    remount(&vault, "people", "staff").await;
    ada_at(&vault, "staff", 403).await;
}

#[tokio::test]
async fn a_supplied_credential_stays_known_when_it_is_repeated_or_restored() {
    let (vault, ada) = with_ada().await;
    post(&vault, "sys/auth/old", json!({"type": "kubernetes"})).await;
    let config = json!({"kubernetes_host": "http://127.0.0.1:1", "token_reviewer_jwt": "hers", "disable_local_ca_jwt": true});
    post_as(&vault, &ada, "auth/old/config", config.clone(), 204).await;
    let file = backup(&vault).await;
    remount(&vault, "old", "new").await;
    post(&vault, "auth/new/config", config).await;
    assert_eq!(exposure(&vault, "ada").await, ["/auth/new/config current manual"]);
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    assert_eq!(exposure(&vault, "ada").await, ["/auth/old/config current manual"]);
}

#[tokio::test]
async fn a_method_can_be_larger_than_one_command() {
    let vault = start();
    post(&vault, "sys/auth/old", json!({"type": "jwt"})).await;
    let values = Vec::from_iter((0..62).map(|number| format!("{number:0220}")));
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_claims": {"a": values, "b": values, "c": values, "d": values}});
    for number in 0..24 {
        post(&vault, &format!("auth/old/role/r{number}"), role.clone()).await;
    }
    let names = get(&vault, "auth/old/role?list=true").await;
    remount(&vault, "old", "new").await;
    assert_eq!(get(&vault, "auth/new/role?list=true").await["data"]["keys"], names["data"]["keys"]);
    assert_eq!(get(&vault, "auth/new/role/r0").await["data"]["bound_claims"], role["bound_claims"]);
}
