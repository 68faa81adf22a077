//! The review agrees with what each kind of principal can really read.

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, log_in, post, put_secret, start, status, texts, user};
use crate::callers::{create_role, issue_token};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::Vault;

const SECRETS: [&str; 4] = ["shop/db", "shop/card", "people/ada/key", "other"];

async fn policy(vault: &Vault, name: &str, path: &str, capability: &str) {
    let text = format!(r#"path "{path}" {{ capabilities = ["{capability}"] }}"#);
    post(vault, &format!("sys/policies/acl/{name}"), json!({"policy": text})).await;
}

/// Returns the names of several principals, each with a token.
async fn principals(vault: &Vault) -> Vec<(&'static str, String)> {
    create_role(vault, "shop", &[("read", "shop/*")]).await;
    policy(vault, "no-cards", "secret/data/shop/card", "deny").await;
    policy(vault, "other", "secret/data/other", "read").await;
    policy(vault, "own", "secret/data/people/{{identity.entity.aliases.userpass.name}}/*", "read").await;
    for method in ["userpass", "approle", "jwt"] {
        post(vault, &format!("sys/auth/{method}"), json!({"type": method})).await;
    }
    let ada = user(vault, "ada", json!({"token_roles": "shop", "token_policies": "own"})).await;
    let entity = get(vault, "identity/entity/id?list=true").await["data"]["keys"].take();
    let inner = post(vault, "identity/group", json!({"name": "inner", "member_entity_ids": entity})).await;
    let outer = json!({"name": "outer", "policies": ["no-cards", "other"], "member_group_ids": [inner["data"]["id"]]});
    post(vault, "identity/group", outer).await;
    // The token loses the role with its user.
    let grace = user(vault, "grace", json!({"token_roles": "shop"})).await;
    post(vault, "auth/userpass/users/grace", json!({"token_roles": []})).await;

    post(vault, "auth/approle/role/builder", json!({"token_policies": "other", "role_id": "builder-id"}))
        .await;
    let secret_id =
        post(vault, "auth/approle/role/builder/secret-id", json!({})).await["data"]["secret_id"].take();
    let builder =
        log_in(vault, "approle/login", json!({"role_id": "builder-id", "secret_id": secret_id})).await;

    let issuer = JwtIssuer::generate();
    post(vault, "auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    let role =
        json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "job", "groups_claim": "groups"});
    post(vault, "auth/jwt/role/ci", role).await;
    post(vault, "auth/jwt/group/deployers", json!({"token_roles": "shop"})).await;
    let jwt = issuer.sign(json!({"sub": "job", "groups": ["deployers"]}));
    let job = log_in(vault, "jwt/login", json!({"role": "ci", "jwt": jwt})).await;
    let named = issue_token(vault, json!({"name": "nightly", "role": "shop"})).await;
    vec![("userpass/ada", ada), ("grace", grace), ("builder", builder), ("jwt/job", job), ("nightly", named)]
}

async fn reasons(vault: &Vault, query: &str) -> String {
    texts(&get(vault, &format!("admin/access?{query}")).await["findings"][0]["reasons"], "/text").join("; ")
}

#[tokio::test]
async fn agrees_with_real_reads_and_names_the_rules() {
    let vault = start();
    for name in SECRETS {
        put_secret(&vault, name).await;
    }
    for (who, token) in principals(&vault).await {
        for name in SECRETS {
            let found = get(&vault, &format!("admin/access?who={who}&name={name}")).await["findings"].take();
            let can_read = status(&vault, &token, &format!("secrets/{name}")).await == 200;
            assert_eq!(found[0]["allowed"], can_read, "{who} {name}: {found}");
            let readers = get(&vault, &format!("admin/access?name={name}")).await["findings"].take();
            let is_listed =
                readers.as_array().unwrap().iter().any(|reader| reader["subject"] == found[0]["subject"]);
            assert_eq!(is_listed, can_read, "{who} {name}: {readers}");
        }
    }
    assert_eq!(
        reasons(&vault, "who=ada&name=shop/card").await,
        "the role shop grants read on shop/*, but a policy takes precedence; the policy own has no matching rule; the policy \
         no-cards of the group outer denies secret/data/shop/card; the policy other of the group outer has no matching rule"
    );
    assert!(
        reasons(&vault, "who=ada&name=people/ada/key")
            .await
            .contains("own grants read on secret/data/people/ada/*")
    );
    assert_eq!(get(&vault, "admin/access?who=grace&name=shop/db").await["findings"][0]["allowed"], false);
    vault.expect(Method::GET, "/v1/admin/access?who=nobody&name=a", Value::Null, 404).await;
    vault.expect(Method::GET, "/v1/admin/access?name=a&action=fly", Value::Null, 400).await;

    let holders = get(&vault, "admin/access/holders?role=shop").await["subjects"].take();
    assert_eq!(texts(&holders, "/name"), ["userpass/ada", "jwt/deployers", "jwt/job", "nightly"]);
    let holders = get(&vault, "admin/access/holders?policy=other").await["subjects"].take();
    assert_eq!(texts(&holders, "/name"), ["userpass/ada", "inner", "outer", "approle/builder"]);
}

#[tokio::test]
async fn remembers_the_groups_of_the_last_login() {
    let vault = start();
    let (_, token) = principals(&vault).await.into_iter().find(|(who, _)| *who == "jwt/job").unwrap();
    post(&vault, "auth/token/revoke", json!({"token": token})).await;
    let is_allowed =
        async || get(&vault, "admin/access?who=jwt/job&name=shop/db").await["findings"][0]["allowed"].take();
    assert_eq!(is_allowed().await, true);
    post(&vault, "auth/jwt/role/ci", json!({"role_type": "jwt", "groups_claim": ""})).await;
    assert_eq!(is_allowed().await, false);
}

#[tokio::test]
async fn counts_what_only_the_vault_api_allows() {
    let vault = start();
    let text = r#"path "secret/data/*" { capabilities = ["read"] allowed_parameters = { data = [] } }"#;
    post(&vault, "sys/policies/acl/web-read", json!({"policy": text})).await;
    let text = r#"path "secret/data/*" { capabilities = ["update"] denied_parameters = { data = [] } }"#;
    post(&vault, "sys/policies/acl/no-data", json!({"policy": text})).await;
    policy(&vault, "deleter", "secret/delete/*", "update").await;
    policy(&vault, "lister", "secret/metadata/*", "list").await;
    post(&vault, "auth/token/roles/web", json!({"allowed_policies_glob": "web-*"})).await;
    for (query, expected) in [
        ("who=web-read", true),
        ("who=web-read&action=update", false),
        ("who=lister&action=list", true),
        ("who=no-data&action=update", false),
        ("who=deleter&action=delete", true),
        ("who=token/web", true),
        ("who=token/web&action=list", false),
    ] {
        let found = get(&vault, &format!("admin/access?name=shop/a&{query}")).await;
        assert_eq!(found["findings"][0]["allowed"], expected, "{query}: {found}");
    }
    vault.expect(Method::GET, "/v1/admin/access/holders?role=typo", Value::Null, 404).await;
}

#[tokio::test]
async fn tokenless_reads_and_roles_cover_only_the_built_in_mount() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "none")]);
    create_role(&vault, "all", &[("*", "*")]).await;
    post(&vault, "sys/mounts/kv", json!({"type": "kv"})).await;
    policy(&vault, "kv", "kv/*", "read").await;
    for (query, expected) in [
        ("name=a", &["anyone at an allowed address", "bootstrap-admin", "admin", "all", "root"][..]),
        ("name=a&action=update", &["bootstrap-admin", "admin", "all", "root"]),
        ("name=a&mount=kv", &["bootstrap-admin", "admin", "kv", "root"]),
    ] {
        let findings = get(&vault, &format!("admin/access?{query}")).await["findings"].take();
        assert_eq!(texts(&findings, "/subject/name"), expected, "{query}");
    }
}

#[tokio::test]
async fn policy_writes_can_name_the_text_that_they_replace() {
    use sha2::{Digest, Sha256};
    let vault = start();
    let (one, two) = (r#"path "a" { capabilities = ["read"] }"#, r#"path "b" { capabilities = ["read"] }"#);
    let hash = hex::encode(Sha256::digest(one));
    for (text, expected, status) in [(one, "", 204), (two, "", 400), (two, &hash, 204), (one, &hash, 400)] {
        let body = json!({"policy": text, "expected_sha256": expected});
        vault.expect(Method::POST, "/v1/sys/policies/acl/ops", body, status).await;
    }
    assert_eq!(get(&vault, "sys/policies/acl/ops").await["data"]["policy"], two);
}
