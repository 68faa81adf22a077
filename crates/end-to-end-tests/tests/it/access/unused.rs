//! What counts as a use of a secret or a login, and the warning in the web UI about deleting what rotations need.

use reqwest::Method;
use serde_json::{Value, json};

use super::single_sign_on::Provider;
use super::{get, get_as, post, put_secret, texts, user, with_userpass};
use crate::agreement::caller::Caller;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

/// Returns the last use of an item, or `None` if no period makes it unused.
pub(crate) async fn last_use(vault: &Vault, id: &str) -> Option<Value> {
    let report = get(vault, "admin/access/uses?unused_secs=0").await;
    let item = report["items"].as_array().unwrap().iter().find(|item| item["id"] == id)?;
    Some(item["last_used_at"].clone())
}

/// Regression test: it was listed as unused, and deleting it gave no warning.
#[tokio::test]
async fn the_login_of_a_rotation_is_in_use() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    let login = json!({"name": "root", "kind": "manual", "username": "root", "password": "p"});
    post(&vault, "secrets", login).await;
    let rotated = json!({
        "name": "shop-db", "kind": "automatic", "username": "app", "password": "p", "rotation_interval_secs": 86_400,
        "target": {"type": "postgres", "hosts": ["127.0.0.1:1"], "login_secret": "root"},
    });
    post(&vault, "secrets", rotated).await;
    assert_eq!(last_use(&vault, "/secret/root").await, None);
    let item = get(&vault, "admin/access/uses?name=root").await["items"][0].take();
    assert_eq!(item["state"], "used");
    assert_eq!(texts(&item["readers"], "/name"), ["rotation of shop-db"]);

    let admin = Caller::sign_in(&vault, ADMIN).await;
    let page = admin.expect("POST /ui/secrets/root do=delete", 409).await;
    assert!(page.contains("shop-db") && page.contains("Delete anyway"), "{page}");
    admin.expect("POST /ui/secrets/root do=delete&confirmed=yes", 303).await;
}

/// Regression test: one search for a key made every secret look used.
#[tokio::test]
async fn a_search_is_no_use() {
    let vault = with_userpass().await;
    post(&vault, "secret/data/app", json!({"data": {"STRIPE": "walnut"}})).await;
    put_secret(&vault, "text").await;
    expect_code(&run(&vault, &["secret", "find", "stripe", "--keys"]), 0, "STRIPE");
    Caller::sign_in(&vault, ADMIN).await.expect("GET /ui/secrets/?q=app", 200).await;
    assert_eq!(get(&vault, "secrets/app?keys=true").await["value"], r#"{"STRIPE":""}"#);
    assert_eq!(get(&vault, "secrets/text?keys=true").await["value"], "{}");
    vault.expect(Method::GET, "/v1/secrets/app?keys=true&field=STRIPE", Value::Null, 400).await;
    assert_eq!(last_use(&vault, "/secret/text").await, Some(Value::Null));
    assert_eq!(last_use(&vault, "/secret/app").await, Some(Value::Null));
    get(&vault, "secrets/app?field=STRIPE").await;
    assert!(last_use(&vault, "/secret/app").await.unwrap().is_string());
}

/// Regression test: only users with a password were listed, and only their logins counted.
#[tokio::test]
async fn a_person_is_active_through_any_of_their_logins() {
    const ADA: &str = "person:oidc/ada@example.org";
    const BOB: &str = "person:oidc/bob@example.org";
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    let token = user(&vault, "ada", json!({})).await;
    provider.sign_on("1", "ada@example.org", 200).await;
    provider.sign_on("2", "bob@example.org", 200).await;
    expect_code(&run(&vault, &["user", "link", "userpass/ada", "oidc/ada@example.org"]), 0, "");
    let idle_since = last_use(&vault, BOB).await.unwrap();
    assert!(last_use(&vault, ADA).await.unwrap().as_str() <= idle_since.as_str());
    get_as(&vault, &token, "auth/token/lookup-self").await;
    for id in [ADA, "/auth/userpass/users/ada"] {
        assert!(last_use(&vault, id).await.unwrap().as_str() > idle_since.as_str(), "{id}");
    }
    assert_eq!(last_use(&vault, BOB).await, Some(idle_since));
    post(&vault, "admin/people/disable", json!({"name": "oidc/bob@example.org"})).await;
    assert_eq!(last_use(&vault, BOB).await, None);
}
