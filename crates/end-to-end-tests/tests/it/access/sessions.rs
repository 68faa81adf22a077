//! Questions about one person find all of their tokens, and nobody else's.

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, log_in, post, post_as, status, texts, user, with_userpass};
use crate::callers::create_role;
use crate::vault::Vault;

async fn own(vault: &Vault, token: &str, field: &str) -> Value {
    post(vault, "auth/token/lookup", json!({"token": token})).await["data"][field].take()
}

#[tokio::test]
async fn a_search_pages_through_the_same_sessions_as_the_full_list() {
    let vault = with_userpass().await;
    user(&vault, "bob", json!({})).await;
    let revoked = user(&vault, "ada", json!({})).await;
    for _ in 0..3 {
        log_in(&vault, "userpass/login/ada", json!({"password": "first"})).await;
    }
    post(&vault, "auth/token/revoke", json!({"token": revoked})).await;
    let mut expected = get(&vault, "tokens?given=true").await.as_array().unwrap().clone();
    expected.retain(|token| token["identity"] == "userpass/ada");
    assert_eq!(expected.len(), 3);

    let search = "tokens?given=true&identity=ADA&limit=2";
    let first = vault.admin(Method::GET, &format!("/v1/{search}")).send().await.unwrap();
    let after = first.headers()["x-next-after"].to_str().unwrap().to_owned();
    assert_eq!(first.json::<Value>().await.unwrap(), json!(expected[..2]));
    assert_eq!(get(&vault, &format!("{search}&after={after}")).await, json!(expected[2..]));
    vault.expect(Method::GET, "/v1/tokens?kind=all&identity=ada", Value::Null, 400).await;
    vault.expect(Method::DELETE, "/v1/auth/userpass/users/ada", Value::Null, 204).await;
    assert_eq!(get(&vault, search).await, json!([]));
}

#[tokio::test]
async fn tokens_of_a_merged_entity_are_reviewed_and_end_with_their_descendants() {
    let vault = with_userpass().await;
    create_role(&vault, "shop", &[("read", "shop/*")]).await;
    let policy = r#"path "auth/token/create" { capabilities = ["update"] }"#;
    post(&vault, "sys/policies/acl/parent", json!({"policy": policy})).await;
    post(&vault, "sys/auth/other", json!({"type": "userpass"})).await;
    let fields = json!({"password": "first", "token_roles": "shop", "token_policies": "parent"});
    post(&vault, "auth/other/users/king", fields).await;
    let bob = user(&vault, "bob", json!({})).await;
    let mut tokens = vec![user(&vault, "ada", json!({})).await];
    tokens.push(log_in(&vault, "other/login/king", json!({"password": "first"})).await);
    for _ in 0..2 {
        let child = post_as(&vault, tokens.last().unwrap(), "auth/token/create", json!({}), 200).await;
        tokens.push(child["auth"]["client_token"].as_str().unwrap().to_owned());
    }
    let kept = own(&vault, &tokens[0], "entity_id").await;
    let merged = own(&vault, &tokens[1], "entity_id").await;
    post(&vault, "identity/entity/merge", json!({"to_entity_id": kept, "from_entity_ids": [merged]})).await;

    for (who, is_allowed) in [("person:king", true), ("ada", true), ("bob", false)] {
        let found = get(&vault, &format!("admin/access?who={who}&name=shop/db")).await["findings"].take();
        assert_eq!(texts(&found, "/subject/kind"), ["person"]);
        assert_eq!(found[0]["allowed"], is_allowed, "{who}");
    }
    post(&vault, "auth/other/users/king", json!({"token_roles": []})).await;
    assert_eq!(get(&vault, "admin/access/holders?role=shop").await["subjects"], json!([]));
    let report = post(&vault, "admin/people/offboard", json!({"name": "ada"})).await;
    assert_eq!(report["revoked_tokens"], tokens.len());
    assert_eq!(texts(&get(&vault, "tokens?given=true").await, "/identity"), ["userpass/bob"]);
    assert_eq!(status(&vault, &bob, "auth/token/lookup-self").await, 200);
}
