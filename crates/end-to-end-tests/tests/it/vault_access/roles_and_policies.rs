//! Every kind of holder accepts roles and policies, and a role can name full paths.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::backup::{backup, restore};
use crate::vault::{ADMIN, expect};

impl Api {
    /// Posts to the native API as an admin, or reads from it if there is no body.
    pub(super) async fn native(&self, path: &str, body: Value, status: u16) -> Value {
        let method = if body.is_null() { Method::GET } else { Method::POST };
        self.0.expect(method, &format!("/v1/{path}"), body, status).await
    }

    async fn named_token(&self, body: Value) -> String {
        self.native("tokens", body, 201).await["token"].as_str().unwrap().to_owned()
    }

    /// Checks reads of `a`, `b` and `c` in both APIs, and that an access review of `who` agrees.
    async fn expect_reads(&self, who: &str, token: &str, allowed: &str) {
        for name in ["a", "b", "c"] {
            let status = if allowed.contains(name) { 200 } else { 403 };
            self.send(token, "GET", &format!("pay/data/{name}"), Value::Null, status).await;
            expect(
                self.0.request(Method::GET, &format!("/v1/secrets/{name}?mount=pay")).bearer_auth(token),
                status,
            )
            .await;
            let review =
                self.native(&format!("admin/access?who={who}&name=/pay/{name}"), Value::Null, 200).await;
            assert_eq!(review["findings"][0]["allowed"], status == 200, "{who} {name}");
        }
    }
}

/// The role `pay` reads `a` and `b`. The policy of the same name denies `b` and reads `c`.
async fn start() -> Api {
    let api = Api::start().await;
    api.set("sys/mounts/pay", json!({"type": "kv-v2"})).await;
    for name in ["a", "b", "c"] {
        api.post(ADMIN, &format!("pay/data/{name}"), json!({"data": {"k": "v"}}), 200).await;
    }
    let rules = ["/pay/a*", "/pay/b"].map(|path| json!({"action": "read", "path": path}));
    api.native("roles", json!({"name": "pay", "path_permissions": rules}), 201).await;
    let policy = "path \"pay/data/b*\" { capabilities = [\"deny\"] }\npath \"pay/data/c\" { capabilities = [\"read\"] }";
    api.set("sys/policies/acl/pay", json!({"policy": policy})).await;
    api
}

#[tokio::test]
async fn every_holder_accepts_roles_and_policies() {
    let api = start().await;
    let (one, none) = (json!(["pay"]), json!([]));
    for (roles, policies, allowed) in [(&one, &none, "ab"), (&none, &one, "c"), (&one, &one, "ac")] {
        let (body, password) = (json!({"roles": roles, "policies": policies}), json!({"password": "p"}));
        let named = api.named_token(json!({"name": allowed, "roles": roles, "policies": policies})).await;
        let user = json!({"password": "p", "token_roles": roles, "token_policies": policies});
        api.set("auth/userpass/users/own", user).await;
        api.set("auth/token/roles/ci", json!({"allowed_roles": roles, "allowed_policies": policies})).await;
        api.set("auth/userpass/users/member", password.clone()).await;
        let member = api.auth("auth/userpass/login/member", password.clone()).await;
        api.send(ADMIN, "DELETE", "identity/group/name/g", Value::Null, 204).await;
        api.post(ADMIN, "identity/group/name/g", body.clone(), 200).await;
        api.set("identity/group/name/g", json!({"member_entity_ids": [member["entity_id"]]})).await;
        assert_eq!(restore(&api.0, "", backup(&api.0).await).await.status(), 204);

        api.expect_reads(allowed, &named, allowed).await;
        for (path, body) in [
            ("token/create", &body),
            ("token/create/ci", &json!({})),
            ("userpass/login/own", &password),
            ("userpass/login/member", &password),
        ] {
            let auth = api.auth(&format!("auth/{path}"), body.clone()).await;
            api.expect_reads(auth["accessor"].as_str().unwrap(), token(&auth), allowed).await;
        }
    }
}

#[tokio::test]
async fn full_path_follows_the_mount_at_that_path() {
    let api = Api::start().await;
    let rules = json!([{"action": "read", "path": "/kv/team/*"}]);
    let role = api.native("roles", json!({"name": "team", "path_permissions": rules}), 201).await;
    assert!(role["warnings"][0].as_str().unwrap().contains("no mount"));
    let reader = api.named_token(json!({"name": "t", "role": "team"})).await;
    api.send(&reader, "GET", "auth/token/lookup-self", Value::Null, 200).await;
    api.set("sys/mounts/kv", json!({"type": "kv"})).await;
    for (path, status) in [("kv/team/a", 200), ("kv/data/team/a", 403)] {
        api.set(path, json!({"k": "v"})).await;
        api.send(&reader, "GET", path, Value::Null, status).await;
    }
    api.send(ADMIN, "DELETE", "sys/mounts/kv", Value::Null, 204).await;
    api.set("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    api.post(ADMIN, "kv/data/team/a", json!({"data": {}}), 200).await;
    api.send(&reader, "GET", "kv/data/team/a", Value::Null, 200).await;
}

#[tokio::test]
async fn roles_field_bypasses_no_restriction() {
    let api = start().await;
    let creator = api.limited(&[("auth/token/create*", "update")]).await;
    api.post(&creator, "auth/token/create", json!({"roles": "pay"}), 400).await;
    api.set("auth/token/roles/ci", json!({"allowed_policies": "pay"})).await;
    api.post(&creator, "auth/token/create/ci", json!({"roles": "pay"}), 400).await;

    let parent = api.named_token(json!({"name": "t", "role": "pay", "policies": ["limited", "pay"]})).await;
    let refusal = api.post(&parent, "auth/token/create", json!({"roles": "pay"}), 400).await;
    assert!(refusal.to_string().contains("must keep the policy pay"));
    api.post(&parent, "auth/token/create", json!({"roles": "pay", "policies": "pay"}), 200).await;

    let policy = r#"path "identity/*" { capabilities = ["update"] denied_parameters = { "policies" = [] } }"#;
    api.set("sys/policies/acl/limited", json!({"policy": policy})).await;
    api.post(&creator, "identity/group", json!({"name": "g", "roles": "pay"}), 403).await;
    api.post(&creator, "identity/group", json!({"name": "g"}), 200).await;
}

#[tokio::test]
async fn one_list_pages_through_both_kinds_of_token() {
    let api = start().await;
    api.named_token(json!({"name": "0".repeat(32), "policies": ["pay"]})).await;
    for _ in 0..2 {
        api.auth("auth/token/create", json!({"roles": "pay"})).await;
    }
    for limit in 1..=5 {
        let (mut listed, mut after) = (Vec::new(), Some(String::new()));
        while let Some(cursor) = after {
            let path = format!("/v1/tokens?kind=all&limit={limit}&after={cursor}");
            let response = api.0.admin(Method::GET, &path).send().await.unwrap();
            after = response.headers().get("x-next-after").map(|next| next.to_str().unwrap().to_owned());
            listed.extend(response.json::<Vec<Value>>().await.unwrap());
        }
        assert_eq!(
            Vec::from_iter(listed.iter().map(|token| &token["kind"])),
            ["named", "named", "service", "service"]
        );
        for token in [&listed[0], &listed[3]] {
            assert_eq!(
                &api.native(&format!("tokens/{}", token["name"].as_str().unwrap()), Value::Null, 200).await,
                token
            );
        }
    }
}
