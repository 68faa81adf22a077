//! Requests from organizations' Vault set-ups, which are accepted unless they would let strangers in.

use super::*;
use crate::jwt_issuer::JwtIssuer;

impl Api {
    async fn warns(&self, path: &str, body: Value, expected: &str) {
        let response = self.post(ADMIN, path, body, 200).await;
        assert!(response["warnings"].to_string().contains(expected), "{response}");
    }

    async fn refuses(&self, path: &str, body: Value, expected: &str) {
        let response = self.post(ADMIN, path, body, 400).await;
        assert!(response["errors"].to_string().contains(expected), "{response}");
    }
}

#[tokio::test]
async fn unbound_role_is_refused_only_at_a_public_issuer() {
    const CONFIG: &str = "auth/oidc/config";
    const ROLE: &str = "auth/oidc/role/staff";
    let api = Api::start().await;
    api.set("sys/auth/oidc", json!({"type": "oidc"})).await;
    let key = JwtIssuer::generate().public_key_pem();
    let config = |field: &str, value: &str| json!({"jwt_validation_pubkeys": [key], field: value});
    let public = config("bound_issuer", "https://gitlab.com");
    api.warns(CONFIG, config("bound_audiences", "vault"), "bound_audiences").await;
    api.refuses(CONFIG, config("bound_subject", "ada"), "would not be enforced").await;

    let by_groups = json!({"user_claim": "sub", "groups_claim": "groups", "token_policies": "default",
        "allowed_redirect_uris": "http://localhost:8250/oidc/callback"});
    api.set(ROLE, by_groups.clone()).await;
    api.warns(ROLE, json!({"token_policies": "shop"}), "every account").await;
    api.warns(ROLE, json!({"bound_audiences": "vault"}), "every account").await;
    api.warns(ROLE, json!({"bound_audiences": []}), "every account").await;
    api.refuses(CONFIG, public.clone(), "the role staff would admit anyone").await;
    api.set(CONFIG, config("bound_issuer", "https://gitlab.company.example")).await;
    api.set(ROLE, by_groups).await;
    api.set(CONFIG, public).await;

    let globs =
        |claims| json!({"token_policies": "shop", "bound_claims_type": "glob", "bound_claims": claims});
    for open in [json!({"token_policies": "shop"}), json!({"groups_claim": ""}), globs(json!({"ref": "*"}))] {
        api.refuses(ROLE, open, "anyone with an account at gitlab.com").await;
    }
    api.set(ROLE, globs(json!({"ref": "*", "project_id": "7"}))).await;
    api.warns(ROLE, json!({"allowed_redirect_uris": "http://vault.example/"}), "without HTTPS").await;

    let by_audience = |kind| {
        json!({"role_type": kind, "user_claim": "sub", "token_policies": "shop", "bound_audiences": "vault",
            "allowed_redirect_uris": "http://localhost:8250/oidc/callback"})
    };
    for kind in ["jwt", "oidc"] {
        api.refuses("auth/oidc/role/other", by_audience(kind), "anyone with an account at gitlab.com").await;
    }
    api.set(CONFIG, config("bound_issuer", "https://accounts.google.com")).await;
    api.refuses("auth/oidc/role/other", by_audience("jwt"), "anyone with an account").await;
    api.warns("auth/oidc/role/other", by_audience("oidc"), "every account").await;
}

#[tokio::test]
async fn harmless_mistakes_cause_warnings() {
    let api = Api::start().await;
    api.warns("sys/quotas/rate-limit/all", json!({"rate": 500, "burst": 900}), "[burst]").await;
    api.set("sys/auth/kubernetes", json!({"type": "kubernetes"})).await;
    let any =
        json!({"bound_service_account_names": "*", "bound_service_account_namespaces": "*", "policies": "a"});
    api.warns("auth/kubernetes/role/any", any, "every pod").await;
    // A pod chooses its audience.
    api.warns("auth/kubernetes/role/any", json!({"audience": "vault"}), "every pod").await;

    let rule = |capability| json!({"policy": format!(r#"path "secret/*/db" {{ capabilities = ["{capability}"] }}"#)});
    api.refuses("sys/policies/acl/a", rule("deny"), "use `+`").await;
    api.warns("sys/policies/acl/a", rule("read"), "has no effect: line 1").await;
    let holder = api.auth("auth/token/create", json!({"policies": "a"})).await;
    api.send(token(&holder), "GET", "secret/data/db", Value::Null, 403).await;
    let recover = json!({"policy": r#"path "secret/*" { capabilities = ["read", "recover"] }"#});
    api.warns("sys/policies/acl/a", recover, "`recover`").await;
    api.send(token(&holder), "GET", "secret/data/db", Value::Null, 404).await;

    api.set("sys/mounts/pki", json!({"type": "pki"})).await;
    api.warns("pki/roles/web", json!({"allow_token_displayname": true}), "has no effect").await;

    api.refuses("sys/storage/raft/autopilot/configuration", json!({}), "no settings").await;
    let init = api.send("", "PUT", "sys/init", json!({"secret_shares": 1}), 400).await.to_string();
    assert!(init.contains("Vault is already initialized") && init.contains("server init"), "{init}");
}

#[tokio::test]
async fn only_a_new_policy_for_repository_paths_allows_slashes_unasked() {
    let api = Api::start().await;
    for (name, claims, is_allowed) in
        [("new", "project_path", true), ("old", "repository ref", false), ("old", "repository", false)]
    {
        let placeholder = |claim| format!("{{{{identity.entity.aliases.jwt.metadata.{claim}}}}}/");
        let folder: String = claims.split(' ').map(placeholder).collect();
        let path = format!("sys/policies/acl/{name}");
        api.set(&path, json!({"policy": format!(r#"path "kv/{folder}*" {{ capabilities = ["read"] }}"#)}))
            .await;
        let read = api.send(ADMIN, "GET", &path, Value::Null, 200).await;
        assert_eq!(read["data"]["allow_slashes_in_identity_templates"] == true, is_allowed, "{claims}");
    }
    let by_branch = r#"path "kv/{{identity.entity.aliases.jwt.metadata.ref}}/*" { capabilities = ["read"] }"#;
    api.warns("sys/policies/acl/new", json!({"policy": by_branch}), "fills several path segments").await;
}

#[tokio::test]
async fn unused_secret_mount_becomes_version_1_unless_a_policy_expects_version_2() {
    let api = Api::start().await;
    for denied in ["secret/data/prod/*", "secret/+/prod/*", "+/data/prod", "secret/d*"] {
        api.limited(&[("secret/*", "read"), (denied, "deny")]).await;
        api.refuses("sys/mounts/secret", json!({"type": "kv"}), "meaning: limited").await;
    }
    let reader = api.limited(&[("secret/app/*", "read")]).await;
    api.set("sys/mounts/secret", json!({"type": "kv"})).await;
    assert!(api.send(ADMIN, "GET", "sys/mounts/secret", Value::Null, 200).await["data"]["options"].is_null());
    api.set("secret/app/db", json!({"key": "value"})).await;
    assert_eq!(api.send(&reader, "GET", "secret/app/db", Value::Null, 200).await["data"]["key"], "value");

    api.send(ADMIN, "DELETE", "sys/mounts/secret", Value::Null, 200).await;
    api.set("sys/mounts/secret", json!({"type": "generic"})).await;
    assert_eq!(
        api.send(ADMIN, "GET", "sys/mounts/secret", Value::Null, 200).await["data"]["type"],
        "generic"
    );

    api.set("sys/mounts/old", json!({"type": "kv"})).await;
    for status in [200, 204] {
        api.post(ADMIN, "sys/mounts/old/tune", json!({"options": {"version": "2"}}), status).await;
    }
}

/// Regression: most listings ignored `after`, so a paging client never finished.
#[tokio::test]
async fn pages_add_up_to_the_whole_listing() {
    let api = Api::start().await;
    for name in ["a", "b", "b-c", "b/x", "b/y", "c"] {
        api.post(ADMIN, &format!("secret/data/{name}"), json!({"data": {"key": "value"}}), 200).await;
    }
    for path in ["auth/approle/role/a", "auth/approle/role/b", "auth/token/roles/a", "auth/token/roles/b"] {
        api.set(path, json!({})).await;
    }
    let lists =
        ["secret/metadata", "secret/metadata/b", "auth/approle/role", "auth/token/roles", "sys/policy"];
    for (method, path) in lists.map(|path| ("LIST", path)).into_iter().chain([("SCAN", "secret/metadata")]) {
        let all = api.send(ADMIN, method, path, Value::Null, 200).await;
        let mut after = "";
        for key in all["data"]["keys"].as_array().unwrap() {
            let page =
                api.send(ADMIN, method, &format!("{path}?limit=1&after={after}"), Value::Null, 200).await;
            assert_eq!(page["data"]["keys"], json!([key]), "{path}");
            after = key.as_str().unwrap();
        }
        api.send(ADMIN, method, &format!("{path}?after={after}"), Value::Null, 404).await;
        api.send(ADMIN, method, &format!("{path}?limit=x"), Value::Null, 400).await;
    }
}
