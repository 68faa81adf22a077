//! Records service tokens, logins, shares and wrapped responses.

use std::collections::BTreeMap;

use reqwest::Method;
use serde_json::{Value, json};

use super::access::{Access, PASSWORD};
use super::probes::BOUND;
use crate::released::exchange::{Exchange, ReplayClient};
use crate::vault::{Vault, expect};

/// The fields of a token lookup that stay the same as time passes.
const TOKEN_FIELDS: [&str; 9] = [
    "accessor",
    "policies",
    "meta",
    "orphan",
    "num_uses",
    "period",
    "bound_cidrs",
    "creation_time",
    "expire_time",
];

/// Credentials that a vault has issued.
pub(super) struct Credentials {
    /// Service tokens by name.
    pub(super) tokens: BTreeMap<String, String>,
    logins: [(&'static str, Exchange); 3],
    share_code: Value,
    wrapping_token: Value,
}

impl Credentials {
    pub(super) async fn issue(vault: &Vault, mut client: ReplayClient, access: &Access) -> Credentials {
        let logins = logins(vault, access).await;
        let mut tokens = BTreeMap::new();
        for (name, request) in token_requests().into_iter().chain(logins.clone()) {
            let issued = request.record(&client).await;
            assert_eq!(issued.status, 200, "{name}");
            let token = issued.response["auth"]["client_token"].as_str().unwrap();
            client.tokens.insert(name.to_owned(), token.to_owned());
            tokens.insert(name.to_owned(), token.to_owned());
        }
        vault
            .expect(Method::POST, "/v1/auth/token/revoke", json!({"token": tokens["service-revoked"]}), 204)
            .await;
        let share = vault.expect(Method::POST, "/v1/shares", json!({"value": "shared"}), 201).await;
        let wrap = vault.admin(Method::GET, "/v1/secret/data/app/moved").header("x-vault-wrap-ttl", "24h");
        let wrapping_token = expect(wrap, 200).await["wrap_info"]["token"].take();
        Credentials { tokens, logins, share_code: share["code"].clone(), wrapping_token }
    }

    /// Records the properties and the permissions of each token.
    pub(super) async fn record_tokens(&self, vault: &ReplayClient) -> Vec<Exchange> {
        let mut recorded = Vec::new();
        for (name, token) in &self.tokens {
            let lookup = Exchange::post("/v1/auth/token/lookup", json!({"token": token})).with_token("admin");
            recorded.push(lookup.record(vault).await.keep_data().keep("/data", &TOKEN_FIELDS));
            if name == "one-use" {
                continue;
            }
            for path in [
                "data/app/config",
                "data/app/copy",
                "metadata/app/config",
                "data/shop/mail",
                "data/team/edited",
            ] {
                let read = Exchange::get(format!("/v1/secret/{path}")).with_token(name).from(BOUND);
                recorded.push(read.record(vault).await.keep_data().keep("/data", &["data"]));
            }
            recorded.push(Exchange::get("/v1/secrets/app/moved").with_token(name).record(vault).await);
        }
        recorded
    }

    pub(super) async fn record_logins(&self, vault: &ReplayClient) -> Vec<Exchange> {
        let mut recorded = Vec::new();
        for (_, login) in &self.logins {
            let login = login.clone().once().record(vault).await;
            recorded.push(login.keep("", &["auth"]).keep("/auth", &["policies", "lease_duration"]));
        }
        recorded
    }

    /// Renews and revokes tokens, and uses each one-time credential twice.
    pub(super) async fn record_uses(&self, vault: &ReplayClient) -> Vec<Exchange> {
        let own = |action: &str, name: &str| {
            Exchange::post(format!("/v1/auth/token/{action}-self"), json!({})).with_token(name)
        };
        let wrapping = |action: &str| {
            Exchange::post(format!("/v1/sys/wrapping/{action}"), json!({"token": self.wrapping_token}))
                .with_token("admin")
        };
        let mut requests = Vec::from(
            ["parent", "periodic", "userpass", "approle", "jwt"].map(|name| own("renew", name).from(BOUND)),
        );
        requests.extend([own("revoke", "parent"), own("lookup", "child"), wrapping("lookup")]);
        for request in [
            Exchange::get("/v1/secret/data/app/moved").with_token("one-use"),
            Exchange::post("/v1/shares/open", json!({"code": self.share_code})),
            wrapping("unwrap"),
        ] {
            requests.extend([request.clone(), request]);
        }
        let mut recorded = Vec::new();
        for request in requests {
            recorded.push(request.once().record(vault).await.keep("", &["data", "value"]));
        }
        recorded
    }
}

fn token_requests() -> [(&'static str, Exchange); 6] {
    let create =
        |path: &str, body| Exchange::post(format!("/v1/auth/token/{path}"), body).with_token("admin");
    [
        (
            "parent",
            create("create", json!({"policies": ["app", "ops"], "ttl": "48h", "meta": {"team": "shop"}})),
        ),
        ("child", create("create", json!({"policies": ["app"], "ttl": "24h"})).with_token("parent")),
        ("orphan", create("create-orphan", json!({"policies": ["ops"], "ttl": "24h"}))),
        ("periodic", create("create/ci", json!({"policies": ["app"]}))),
        ("one-use", create("create", json!({"policies": ["app"], "ttl": "24h", "num_uses": 1}))),
        ("service-revoked", create("create", json!({"policies": ["app"], "ttl": "24h"}))),
    ]
}

async fn logins(vault: &Vault, access: &Access) -> [(&'static str, Exchange); 3] {
    let role = vault.expect(Method::GET, "/v1/auth/approle/role/app/role-id", Value::Null, 200).await;
    let secret = vault.expect(Method::POST, "/v1/auth/approle/role/app/secret-id", json!({}), 200).await;
    let approle = json!({"role_id": role["data"]["role_id"], "secret_id": secret["data"]["secret_id"]});
    [
        ("userpass", Exchange::post("/v1/auth/userpass/login/ada", json!({"password": PASSWORD}))),
        ("approle", Exchange::post("/v1/auth/approle/login", approle).from(BOUND)),
        ("jwt", Exchange::post("/v1/auth/jwt/login", json!({"role": "app", "jwt": access.jwt()}))),
    ]
}
