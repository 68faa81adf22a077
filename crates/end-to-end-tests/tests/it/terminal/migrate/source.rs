//! A real server to migrate from, with a team's configuration.

use std::path::PathBuf;

use futures::{StreamExt, stream};
use hyperion_vault_fixtures::openbao::{OpenBao, ROOT_TOKEN};
use reqwest::{Certificate, Client, Method, RequestBuilder};
use serde_json::{Value, json};

/// Part of every secret value and of the role ID.
pub(super) const CANARY: &str = "canary-7f3a";
pub(super) const READ_ONLY: &str = r#"path "*" { capabilities = ["read", "list"] }"#;
/// Vault rounds numbers in KV v2, but not in v1.
const AWKWARD: &str = r#"{"big":123456789012345678901234567890,"float":1.50,"nested":{"list":[null,{},true]},
    "text":"canary-7f3a \u00e4 <😀>\n"}"#;
/// Percent-encoded.
pub(super) const AWKWARD_NAME: &str = "app/cl%C3%A9%20%3F%25";

pub(super) struct Source {
    pub(super) server: OpenBao,
    http: Client,
}

impl Source {
    pub(super) fn start(program: PathBuf) -> Source {
        let server = OpenBao::of_program(program);
        let ca = Certificate::from_pem(&std::fs::read(server.ca_file()).unwrap()).unwrap();
        Source { http: Client::builder().no_proxy().tls_certs_only([ca]).build().unwrap(), server }
    }

    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}/v1/{path}", self.server.address())).bearer_auth(ROOT_TOKEN)
    }

    pub(super) fn anonymous(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}/v1/{path}", self.server.address()))
    }

    /// Returns the response, or null if it has no body.
    pub(super) async fn send(&self, method: Method, path: &str, body: String) -> Value {
        let response = self.request(method, path).body(body).send().await.unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{path}: {text}");
        serde_json::from_str(&text).unwrap_or_default()
    }

    pub(super) async fn post(&self, path: &str, body: Value) -> Value {
        self.send(Method::POST, path, body.to_string()).await
    }

    pub(super) async fn read(&self, path: &str) -> Value {
        self.send(Method::GET, path, String::new()).await["data"].take()
    }

    pub(super) async fn delete(&self, path: &str) {
        self.send(Method::DELETE, path, String::new()).await;
    }

    pub(super) async fn put(&self, path: &str, label: &str) {
        self.post(path, json!({"data": {"key": format!("{CANARY} {label}")}})).await;
    }

    pub(super) async fn token(&self, name: &str, policy: &str) -> String {
        self.post(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
        let created = self.post("auth/token/create", json!({"policies": [name]})).await;
        created["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    /// Writes `secret/bulk/…`, in folders of 100.
    pub(super) async fn add_bulk(&self, count: usize) {
        let put = async |index| self.put(&format!("secret/data/bulk/{}/{index}", index / 100), "bulk").await;
        stream::iter(0..count).for_each_concurrent(16, put).await;
    }

    /// `secret/app/db` gets `versions` versions, of which the source retains ten.
    pub(super) async fn add_secrets(&self, versions: u64) {
        self.post("sys/mounts/secrets", json!({"type": "kv-v2", "config": {"max_lease_ttl": "1h"}})).await;
        self.post("sys/mounts/legacy/kv", json!({"type": "kv", "description": "version 1"})).await;
        self.post("sys/mounts/pki", json!({"type": "pki"})).await;
        for number in 1..=versions {
            self.put("secret/data/app/db", &number.to_string()).await;
        }
        self.post("secret/delete/app/db", json!({"versions": [versions - 2]})).await;
        self.post("secret/destroy/app/db", json!({"versions": [versions - 3]})).await;
        let settings = json!({"custom_metadata": {"owner": "shop"}, "delete_version_after": "3h"});
        self.post("secret/metadata/app/db", settings).await;
        self.post("secret/metadata/no-versions", json!({"max_versions": 3, "cas_required": true})).await;
        self.send(Method::POST, &format!("secret/data/{AWKWARD_NAME}"), format!(r#"{{"data":{AWKWARD}}}"#))
            .await;
        self.send(Method::POST, &format!("legacy/kv/{AWKWARD_NAME}"), AWKWARD.to_owned()).await;
        self.put("legacy/kv/plain", "plain").await;
        // A new KV v2 mount rejects requests until it has initialized its storage.
        let configure = async || {
            let response = self.request(Method::POST, "secrets/config").json(&json!({"max_versions": 20}));
            response.send().await.unwrap().status().is_success().then_some(())
        };
        hyperion_vault_fixtures::wait::until("the mount is ready", configure).await;
        self.put("secrets/data/shop/api", "renamed").await;
    }

    pub(super) async fn add_auth_methods(&self) {
        for (path, kind) in
            [("ci/approle", "approle"), ("jwt", "jwt"), ("k8s", "kubernetes"), ("cert", "cert")]
        {
            self.post(
                &format!("sys/auth/{path}"),
                json!({"type": kind, "config": {"default_lease_ttl": "2h"}}),
            )
            .await;
        }
        let certificate = std::fs::read_to_string(self.server.ca_file()).unwrap();
        let key = rcgen::KeyPair::generate().unwrap().public_key_pem();
        for (path, body) in [
            ("sys/auth/userpass", json!({"type": "userpass"})),
            ("auth/userpass/users/ada", json!({"password": CANARY})),
            ("auth/ci/approle/role/shop", json!({"policies": "shop", "token_bound_cidrs": "127.0.0.1/32"})),
            ("auth/ci/approle/role/shop/role-id", json!({"role_id": CANARY})),
            ("auth/jwt/config", json!({"jwt_validation_pubkeys": [key], "default_role": "ci"})),
            (
                "auth/jwt/role/ci",
                json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "vault",
                "bound_claims": {"ref": "main", "id": 7}, "ttl": 60}),
            ),
            (
                "auth/k8s/config",
                json!({"kubernetes_host": self.server.address(), "kubernetes_ca_cert": certificate,
                "disable_local_ca_jwt": true}),
            ),
            (
                "auth/k8s/role/shop",
                json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "b"}),
            ),
            ("auth/cert/certs/web", json!({"certificate": certificate, "allowed_common_names": "web"})),
            ("auth/token/roles/deploy", json!({"allowed_policies": "shop", "period": "1h"})),
        ] {
            self.post(path, body).await;
        }
    }

    /// Gives the user `ada` access to `secrets/shop/` and `secret/home/ada` through nested groups.
    pub(super) async fn add_identity(&self) {
        let methods = self.read("sys/auth").await;
        let (userpass, jwt) = (&methods["userpass/"]["accessor"], &methods["jwt/"]["accessor"]);
        let home =
            format!("secret/data/home/{{{{identity.entity.aliases.{}.name}}}}", userpass.as_str().unwrap());
        let rules = ["secrets/data/shop/*", &home]
            .map(|path| format!(r#"path "{path}" {{ capabilities = ["read"] }}"#));
        self.post("sys/policies/acl/shop", json!({"policy": rules.join("\n")})).await;
        self.put("secret/data/home/ada", "home").await;
        let create =
            async |kind: &str, body| self.post(&format!("identity/{kind}"), body).await["data"]["id"].take();
        let ada = create("entity", json!({"name": "Ada", "metadata": {"team": "shop"}})).await;
        create("entity-alias", json!({"name": "ada", "canonical_id": ada, "mount_accessor": userpass})).await;
        let job = create("entity", json!({"name": "job"})).await;
        let app_role = &methods["ci/approle/"]["accessor"];
        create("entity-alias", json!({"name": CANARY, "canonical_id": job, "mount_accessor": app_role}))
            .await;
        let inner = create("group", json!({"name": "inner", "member_entity_ids": [ada]})).await;
        let external = create("group", json!({"name": "developers", "type": "external"})).await;
        create("group-alias", json!({"name": "devs", "canonical_id": external, "mount_accessor": jwt})).await;
        create(
            "group",
            json!({"name": "outer", "member_group_ids": [inner, external], "policies": ["shop"]}),
        )
        .await;
    }
}
