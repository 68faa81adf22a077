//! Every command and page finds and shows people by the names that colleagues know, also if their alias is an ID.

use serde_json::{Value, json};

use super::{ADA, Provider};
use crate::access::{get, post, start, status, texts};
use crate::web_ui::tab::Tab;

const OID: &str = "7f3a9c1e-52b4-4d0a-9e6f-0c8d2b7a4e1";

/// The claims of Entra ID with the scope `profile`.
fn account(number: u8, address: &str) -> Value {
    json!({
        "sub": format!("pairwise-{number}"), "oid": format!("{OID}{number}"), "tid": "tenant", "name": "Ada",
        "preferred_username": address,
    })
}

#[tokio::test]
async fn an_address_finds_a_person_whose_alias_is_an_id() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"user_claim": "oid"})).await;
    let token = provider.token(account(1, ADA)).await;
    for line in [
        "project create shop -e prod",
        "project grant shop Ada@Example.org --read prod",
        "project edit shop --yes --add-owner Ada@Example.org",
        "group create ops --member Ada@Example.org",
        "group edit ops --remove-member oidc/ada",
        "group edit ops --path oidc --add-member Ada@Example.org",
    ] {
        provider.cli(line, 0, "");
    }
    assert_eq!(status(&vault, &token, "secrets/shop/prod").await, 200);
    assert_eq!(texts(&get(&vault, "admin/people").await["subjects"], "/name"), [format!("oidc/{OID}1")]);

    provider.token(account(1, "king@example.org")).await;
    for line in ["access people", "access check King@example.org read shop/prod", "project show shop"] {
        provider.cli(line, 0, "oidc/king@example.org");
    }
    for line in ["group show ops", "project list", "access uses shop/prod"] {
        provider.cli(line, 0, "king@example.org");
    }
    let unused = get(&vault, "admin/access/uses?unused_secs=0").await;
    let person = unused["items"].as_array().unwrap().iter().find(|item| item["kind"] == "person").unwrap();
    assert_eq!(person["id"], format!("person:oidc/{OID}1"));
    assert_eq!(person["label"], "person:oidc/king@example.org");
    provider.cli("audit search --person King@example.org", 0, "secret.read");
    let mut tab = Tab::admin(&vault).await;
    for page in ["access", "person?name=ada", "group?name=ops", "audit"] {
        tab.open(&format!("/ui/{page}")).await.shows("king@example.org");
    }
    provider.cli("user disable ada@example.org", 3, "no such person");

    provider.token(account(2, "byron@example.org")).await;
    for line in ["user disable", "group edit ops --remove-member", "project edit shop --remove-owner"] {
        provider.cli(&format!("{line} ada"), 1, &format!("oidc/{OID}2 (byron@example.org, Ada)"));
    }
    provider.cli("project grant shop ada --none prod", 1, "ambiguous");
    assert_eq!(status(&vault, &token, "secrets/shop/prod").await, 200);
    provider.cli("user disable King@example.org", 0, "");
    assert_ne!(status(&vault, &token, "secrets/shop/prod").await, 200);
}

#[tokio::test]
async fn a_chosen_name_takes_nobodys_place() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"user_claim": "sub", "claim_mappings": {"email": "email"}}))
        .await;
    let claims = json!({
        "sub": "1", "email": ADA, "email_verified": false, "preferred_username": "boss@example.org", "name": "bob",
    });
    let token = provider.token(claims).await;
    provider.cli("user disable ada@example.org", 3, "no such person");
    provider.cli("user disable boss@example.org", 3, "no such person");
    provider.cli("group create admins --member bob", 1, "choose it at their provider; use oidc/1 (bob)");
    provider.cli("user create bob --generate", 0, "");
    provider.cli("user disable bob", 0, "");
    assert_eq!(status(&vault, &token, "auth/token/lookup-self").await, 200);
    provider.cli("group create admins --role admin --path oidc --member bob", 0, "");
    assert_eq!(status(&vault, &token, "admin/people").await, 403);
}

#[tokio::test]
async fn a_group_is_found_by_its_name_at_the_provider() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups"})).await;
    post(&vault, "auth/oidc/group/ops", json!({"token_policies": "default"})).await;
    provider.cli("group create developers --sso oidc --sso-group dev", 0, "");
    provider.cli("project create shop -e prod", 0, "");
    for (name, shown) in [("ops", "oidc/ops"), ("dev", "developers")] {
        provider.cli(&format!("group show {name}"), 0, shown);
        provider.cli(&format!("project grant shop --group {name} --read prod"), 0, "");
        provider.cli(&format!("access check {name} read shop/prod"), 0, shown);
        provider.cli(&format!("project edit shop --yes --add-owner-group {name}"), 0, "");
        let member = provider.token(json!({"sub": "1", "email": ADA, "groups": [name]})).await;
        assert_eq!(status(&vault, &member, "admin/projects/shop/access").await, 200);
        provider.cli(&format!("mfa require {name} --group {name}"), 0, "");
        provider.cli(&format!("group delete {name} --yes"), 3, "does not exist");
    }
}
