//! The issuer, keys and roles of identity tokens.

use hyperion_vault_fixtures::openbao::OpenBao;
use reqwest::Method;
use serde_json::json;

use super::source::Source;
use super::{Servers, paths, total};
use crate::engines::identity_tokens::{claims, issue};
use crate::vault::expect;

#[tokio::test]
async fn moves_roles_and_reports_private_keys() {
    let servers = Servers::start(Source::start(OpenBao::program())).await;
    let source = &servers.source;
    source.token("cloud", r#"path "identity/oidc/token/*" { capabilities = ["read"] }"#).await;
    source.token("broad", r#"path "identity/*" { capabilities = ["read"] }"#).await;
    source.post("sys/auth/approle", json!({"type": "approle"})).await;
    let job = json!({"role_id": "job", "bind_secret_id": false, "secret_id_bound_cidrs": "127.0.0.0/8",
        "token_policies": "cloud,broad"});
    source.post("auth/approle/role/job", job).await;
    let login = source.post("auth/approle/login", json!({"role_id": "job"})).await;
    let accessor = source.read("sys/auth").await["approle/"]["accessor"].take();
    let template = r#"{"job": {{identity.entity.aliases.ACCESSOR.metadata.role_name}} }"#;
    let template = template.replace("ACCESSOR", accessor.as_str().unwrap());
    source.post("identity/oidc/config", json!({"issuer": "https://vault.example"})).await;
    source.post("identity/oidc/key/main", json!({"algorithm": "ES256", "allowed_client_ids": "*"})).await;
    source.post("identity/oidc/role/app", json!({"key": "main", "template": template})).await;
    source
        .post(
            "identity/oidc/role/open",
            json!({"key": "main", "ttl": 60, "template": "{{identity.entity.metadata}}"}),
        )
        .await;

    let report = servers.migrate(&[], 1);
    assert_eq!(paths(&report, "limit"), ["identity/oidc/role/open"], "{report}");
    let manual = paths(&report, "manual");
    assert!(
        manual.contains(&"identity/oidc/key/main") && manual.contains(&"sys/policies/acl/broad"),
        "{report}"
    );
    assert!(!manual.contains(&"identity/oidc/key/default") && !manual.contains(&"sys/policies/acl/cloud"));
    let request =
        servers.vault.request(Method::POST, "/v1/auth/approle/login").json(&json!({"role_id": "job"}));
    let caller = expect(request, 200).await["auth"]["client_token"].take();
    let claims = claims(&issue(&servers.vault, caller.as_str().unwrap(), "app").await);
    assert_eq!([&claims["iss"], &claims["job"]], ["https://vault.example/v1/identity/oidc", "job"]);
    assert_eq!(claims["sub"], login["auth"]["entity_id"]);
    assert_eq!(claims["aud"], source.read("identity/oidc/role/app").await["client_id"]);

    source.delete("identity/oidc/role/open").await;
    source.post("identity/oidc/role/app", json!({"ttl": 60})).await;
    source.post("identity/oidc/key/main", json!({"verification_ttl": 60})).await;
    assert_eq!(servers.migrate(&[], 0)["counts"]["identity_token_settings"]["updated"], 2);
    assert_eq!(servers.read("identity/oidc/key/main").await, source.read("identity/oidc/key/main").await);
    assert_eq!(total(&servers.migrate(&[], 0), "updated"), 0);
}
