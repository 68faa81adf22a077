//! The server announces the rights that come with a name.

use hyperion_vault_api::people::NOTICE_HEADER;
use reqwest::{Method, RequestBuilder};
use serde_json::json;

use super::single_sign_on::Provider;
use super::{get_as, post, user, with_userpass};

async fn notice(request: RequestBuilder, status: u16) -> String {
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), status, "{}", response.url());
    response.headers().get_all(NOTICE_HEADER).iter().map(|value| value.to_str().unwrap()).collect()
}

#[tokio::test]
async fn announces_a_folder_that_passes_to_the_next_holder_of_a_name() {
    let vault = with_userpass().await;
    Provider::start(&vault).await.sign_on("1", "ada@example.org", 200).await;
    user(&vault, "bob", json!({})).await;
    for (method, path, body, status) in [
        ("oidc", "admin/people/offboard", json!({"name": "ada@example.org"}), 200),
        ("userpass", "auth/userpass/users/bob", json!({"password": "p"}), 204),
    ] {
        let policy =
            r#"path "secret/data/{{identity.entity.aliases.AT.name}}/*" { capabilities = ["read"] }"#;
        post(&vault, &format!("sys/policies/acl/{method}"), json!({"policy": policy.replace("AT", method)}))
            .await;
        notice(vault.admin(Method::DELETE, "/v1/auth/userpass/users/bob"), 204).await;
        let found = notice(vault.admin(Method::POST, &format!("/v1/{path}")).json(&body), status).await;
        assert!(found.ends_with(&format!(": personal path in policy {method}")), "{found}");
    }
}

#[tokio::test]
async fn announces_each_kind_of_name_and_keeps_the_status() {
    let vault = with_userpass().await;
    let paths =
        ["kv/*", "keys/*", "auth/apps/role/ci/secret-id", "identity/group/name/ops", "sys/policies/acl/own"];
    let policy = paths.map(|path| format!(r#"path "{path}" {{ capabilities = ["create", "update"] }}"#));
    let policy = json!({"policy": policy.join("\n")});
    let role = json!({"name": "shop", "permissions": []});
    post(&vault, "roles", role.clone()).await;
    let ada = user(&vault, "ada", json!({})).await;
    let id = get_as(&vault, &ada, "auth/token/lookup-self").await["data"]["entity_id"].take();
    let group =
        json!({"name": "staff", "roles": "shop", "policies": ["old", "own"], "member_entity_ids": [id]});
    post(&vault, "identity/group", group).await;

    assert_eq!(
        notice(vault.admin(Method::POST, "/v1/sys/policies/acl/old").json(&policy), 204).await,
        "the new policy old applies at once to those that still name it: group staff"
    );
    let delegated = vault.request(Method::POST, "/v1/sys/policies/acl/own").bearer_auth(&ada).json(&policy);
    assert!(notice(delegated, 204).await.ends_with(": 1 group"));
    for path in ["sys/policies/acl/own", "roles/shop", "auth/userpass/users/ada"] {
        let found = notice(vault.admin(Method::DELETE, &format!("/v1/{path}")), 204).await;
        assert!(found.ends_with(": group staff"), "{path}: {found}");
    }
    for (path, body, status, expected) in [
        ("roles", role, 201, "group staff"),
        ("auth/userpass/users/ada", json!({"password": "p"}), 204, "group staff"),
        ("auth/userpass/users/ada", json!({"token_ttl": 60}), 204, ""),
        ("sys/policies/acl/old", policy, 204, ""),
        ("sys/mounts/k", json!({"type": "kv"}), 204, ""),
        ("sys/mounts/kv", json!({"type": "kv"}), 204, "policy old"),
        ("sys/mounts/keys", json!({"type": "transit"}), 204, "policy old"),
        ("sys/auth/apps", json!({"type": "approle"}), 204, "policy old"),
        ("auth/apps/role/ci", json!({"token_ttl": 60}), 204, "policy old"),
    ] {
        let found = notice(vault.admin(Method::POST, &format!("/v1/{path}")).json(&body), status).await;
        assert_eq!(found.rsplit(": ").next(), Some(expected), "{path}: {found}");
    }
    let warnings = post(&vault, "identity/group", json!({"name": "ops"})).await["warnings"].to_string();
    assert!(warnings.contains("policy old"), "{warnings}");
}
