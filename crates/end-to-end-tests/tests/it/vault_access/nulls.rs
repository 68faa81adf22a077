//! Regression tests: `{"token_policies": null}` succeeded and kept the policies.

use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::ADMIN;

const ROLE: &str = "auth/approle/role/shop";

impl Api {
    async fn stored_field(&self, path: &str, field: &str) -> Value {
        self.send(ADMIN, "GET", path, Value::Null, 200).await["data"][field].take()
    }

    async fn write_rule(&self, policy: &str, path: &str, capabilities: &[&str]) {
        let text = format!("path {path:?} {{ capabilities = {capabilities:?} }}");
        self.set(&format!("sys/policies/acl/{policy}"), json!({"policy": text})).await;
    }

    async fn log_in_as_shop(&self) -> Value {
        self.auth("auth/approle/login", self.secret_id(json!({})).await).await
    }
}

#[tokio::test]
async fn null_takes_grants_away_and_keeps_restrictions() {
    let api = Api::start().await;
    for path in [ROLE, "auth/approle/role/shop/policies"] {
        api.set(ROLE, json!({"role_id": "shop", "policies": "a", "token_policies": null})).await;
        api.set(ROLE, json!({"token_ttl": 60, "token_bound_cidrs": null})).await;
        assert_eq!(api.log_in_as_shop().await["policies"], json!(["a", "default"]));
        for _ in 0..2 {
            api.set(path, json!({"token_policies": null})).await;
            assert_eq!(api.log_in_as_shop().await["policies"], json!(["default"]));
        }
    }

    api.set(ROLE, json!({"token_bound_cidrs": "10.0.0.0/8", "token_policies": "a"})).await;
    let limited = api.limited(&[(ROLE, "update")]).await;
    let reply = api.post(&limited, ROLE, json!({"token_bound_cidrs": null, "token_ttl": 90}), 200).await;
    let warning = "token_bound_cidrs keeps its value, because null does not clear it. To change it, send a value such as []";
    assert_eq!(reply["warnings"], json!([warning]));
    assert_eq!(api.stored_field(ROLE, "token_bound_cidrs").await, json!(["10.0.0.0/8"]));
    assert_eq!(api.stored_field(ROLE, "token_ttl").await, 90);

    for constraint in [
        r#"allowed_parameters = { token_policies = ["a"] }"#,
        "denied_parameters = { token_policies = [[]] }",
    ] {
        let policy = format!("path {ROLE:?} {{ capabilities = [\"update\"]\n{constraint} }}");
        api.set("sys/policies/acl/limited", json!({"policy": policy})).await;
        api.post(&limited, ROLE, json!({"token_policies": "a"}), 204).await;
        api.post(&limited, ROLE, json!({"token_policies": null}), 403).await;
    }
}

#[tokio::test]
async fn null_keeps_the_policies_that_deny_or_narrow() {
    let api = Api::start().await;
    api.write_rule("shop", "secret/data/shop/*", &["create", "read"]).await;
    api.write_rule("no-prod", "secret/data/shop/prod", &["deny"]).await;
    api.write_rule("read-only", "secret/data/shop/staging", &["read"]).await;
    api.write_rule("other", "secret/data/other", &["create"]).await;
    api.set(ROLE, json!({"role_id": "shop", "token_policies": "no-prod,other,read-only"})).await;
    let entity = format!("identity/entity/id/{}", api.log_in_as_shop().await["entity_id"].as_str().unwrap());
    api.set(&entity, json!({"policies": "shop"})).await;

    let reply = api.post(ADMIN, ROLE, json!({"token_policies": null}), 200).await;
    assert!(reply["warnings"].to_string().contains(": no-prod, read-only."), "{reply}");
    let login = api.log_in_as_shop().await;
    for (name, status) in [("shop/dev", 200), ("shop/prod", 403), ("shop/staging", 403), ("other", 403)] {
        api.post(token(&login), &format!("secret/data/{name}"), json!({"data": {"a": "b"}}), status).await;
    }

    api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
    for path in [ROLE, "auth/jwt/group/staff"] {
        api.set(path, json!({"policies": "no-prod,other"})).await;
        api.post(ADMIN, path, json!({"policies": null}), 200).await;
        assert_eq!(api.stored_field(path, "token_policies").await, json!(["no-prod"]));
        api.set(path, json!({"policies": []})).await;
        assert_eq!(api.stored_field(path, "token_policies").await, json!([]));
    }
}
