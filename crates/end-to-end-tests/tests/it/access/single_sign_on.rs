//! People who use single sign-on are known by issuer and subject.

mod names;
mod renewals;
mod unverified;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use reqwest::{Method, Url};
use serde_json::{Value, json};

use super::{get, post, start, texts};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::{expect_code, run};
use crate::vault::{Vault, expect};

const CALLBACK: &str = "http://localhost:8250/oidc/callback";
const ADA: &str = "ada@example.org";

pub(super) struct Provider<'a> {
    vault: &'a Vault,
    issuer: JwtIssuer,
    url: String,
    answer: Arc<Mutex<Value>>,
}

impl<'a> Provider<'a> {
    pub(super) async fn start(vault: &'a Vault) -> Provider<'a> {
        let issuer = JwtIssuer::generate();
        let (url, answer) = issuer.serve_sign_on();
        let provider = Provider { vault, issuer, url, answer };
        provider.mount("oidc").await;
        provider
    }

    async fn mount(&self, path: &str) {
        post(self.vault, &format!("sys/auth/{path}"), json!({"type": "oidc"})).await;
        self.configure(path, "vault").await;
        let role = json!({
            "role_type": "oidc", "user_claim": "email", "allowed_redirect_uris": [CALLBACK],
            "bound_claims": {"hd": "example.org"},
        });
        post(self.vault, &format!("auth/{path}/role/staff"), role).await;
    }

    async fn configure(&self, path: &str, client: &str) {
        let config = json!({
            "oidc_discovery_url": self.url, "oidc_client_id": client, "oidc_client_secret": "secret",
            "default_role": "staff", "jwt_supported_algs": ["EdDSA"],
        });
        post(self.vault, &format!("auth/{path}/config"), config).await;
    }

    /// Returns the entity ID.
    pub(super) async fn sign_on(&self, subject: &str, email: &str, status: u16) -> Value {
        self.sign_on_at("oidc", (subject, email), json!(true), status).await
    }

    /// As with Okta, only userinfo says whether the address is verified.
    async fn sign_on_at(
        &self,
        path: &str,
        (subject, email): (&str, &str),
        verified: Value,
        status: u16,
    ) -> Value {
        let claims = json!({"sub": subject, "email": email, "email_verified": verified});
        self.sign_on_with((path, ""), claims, status).await["auth"]["entity_id"].take()
    }

    /// Returns the token of a sign-on with the default role.
    pub(super) async fn token(&self, claims: Value) -> String {
        self.sign_on_with(("oidc", ""), claims, 200).await["auth"]["client_token"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    async fn sign_on_with(&self, (path, role): (&str, &str), claims: Value, status: u16) -> Value {
        let request = json!({"redirect_uri": CALLBACK, "role": role});
        let begun = post(self.vault, &format!("auth/{path}/oidc/auth_url"), request).await;
        let state = self.authorize(begun["data"]["auth_url"].as_str().unwrap(), claims);
        let callback = format!("/v1/auth/{path}/oidc/callback?code=code&state={state}");
        expect(self.vault.request(Method::GET, &callback), status).await
    }

    /// Prepares the answer to an authorization request, and returns its state.
    fn authorize(&self, url: &str, mut claims: Value) -> String {
        let asked = BTreeMap::from_iter(Url::parse(url).unwrap().query_pairs().into_owned());
        let verified = claims.as_object_mut().unwrap().remove("email_verified");
        claims["iss"] = json!(self.url);
        claims["aud"] = json!(asked["client_id"]);
        claims["nonce"] = json!(asked["nonce"]);
        claims["hd"] = json!("example.org");
        *self.answer.lock() = json!({
            "sub": claims["sub"], "id_token": self.issuer.sign(claims), "access_token": "access", "email_verified": verified,
        });
        asked["state"].clone()
    }

    /// Runs the CLI as the admin, and checks its exit code and a part of its output.
    #[track_caller]
    fn cli(&self, line: &str, code: i32, words: &str) {
        expect_code(&run(self.vault, &Vec::from_iter(line.split(' '))), code, words);
    }

    async fn relink(&self, entity: &Value, mut body: Value) {
        body["id"] = self.alias(entity).await["id"].take();
        post(self.vault, "identity/entity-alias", body).await;
    }

    async fn alias(&self, entity: &Value) -> Value {
        let path = format!("identity/entity/id/{}", entity.as_str().unwrap());
        get(self.vault, &path).await["data"]["aliases"][0].take()
    }
}

#[tokio::test]
async fn an_address_selects_nobody_until_an_admin_relinks() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let ada = provider.sign_on("1", "king@example.org", 200).await;
    assert_eq!(provider.sign_on("1", ADA, 200).await, ada);
    assert_eq!(texts(&get(&vault, "admin/people").await["subjects"], "/name"), [format!("oidc/{ADA}")]);

    assert_ne!(provider.sign_on("2", ADA, 200).await, ada);
    provider.relink(&ada, json!({"relink": "always"})).await;
    provider.sign_on("1", "king@example.org", 403).await;
    assert_eq!(provider.sign_on("2", ADA, 200).await, ada);

    provider.relink(&ada, json!({"relink": "if_stale"})).await;
    provider.configure("oidc", "second").await;
    provider.sign_on("pairwise", ADA, 403).await;
    provider.relink(&ada, json!({"relink": "if_stale"})).await;
    assert_eq!(provider.sign_on("pairwise", ADA, 200).await, ada);
}

/// Regression test: they counted as a machine, and could not be offboarded.
#[tokio::test]
async fn a_person_stays_one_after_a_login_without_a_browser() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    provider.sign_on("1", ADA, 200).await;
    post(
        &vault,
        "auth/oidc/role/headless",
        json!({"role_type": "jwt", "user_claim": "email", "bound_audiences": "vault"}),
    )
    .await;
    let jwt = provider.issuer.sign(json!({"iss": provider.url, "aud": "vault", "sub": "1", "email": ADA}));
    super::log_in(&vault, "oidc/login", json!({"role": "headless", "jwt": jwt})).await;
    assert_eq!(post(&vault, "admin/people/offboard", json!({"name": ADA})).await["revoked_tokens"], 2);
}

#[tokio::test]
async fn an_unverified_address_adopts_no_alias() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let accessor = get(&vault, "sys/auth").await["data"]["oidc/"]["accessor"].take();
    let alias = json!({"name": ADA, "mount_accessor": accessor});
    let ada = post(&vault, "identity/entity-alias", alias).await["data"]["canonical_id"].take();
    for unverified in [json!(false), json!("false")] {
        assert_ne!(provider.sign_on_at("oidc", ("2", ADA), unverified, 200).await, ada);
    }
    // An issuer need not say.
    assert_eq!(provider.sign_on_at("oidc", ("1", ADA), Value::Null, 200).await, ada);
    assert_eq!(provider.sign_on_at("oidc", ("1", "other@example.org"), json!(false), 200).await, ada);
    assert_eq!(provider.alias(&ada).await["name"], ADA);

    post(&vault, "admin/people/disable", json!({"name": ADA})).await;
    provider.sign_on_at("oidc", ("3", ADA), json!(false), 403).await;
    post(&vault, "auth/oidc/role/staff", json!({"role_type": "oidc", "bound_claims": {"email": ADA}})).await;
    provider.sign_on_at("oidc", ("2", ADA), json!(false), 400).await;
}

#[tokio::test]
async fn a_leaver_stays_out_with_a_new_address_and_at_a_new_auth_method() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    provider.sign_on("1", ADA, 200).await;
    post(&vault, "admin/people/offboard", json!({"name": ADA})).await;
    provider.sign_on("1", "second@example.org", 403).await;
    provider.mount("beside").await;
    let accessor = get(&vault, "sys/auth").await["data"]["beside/"]["accessor"].take();
    post(&vault, "identity/entity-alias", json!({"name": ADA, "mount_accessor": accessor})).await;
    provider.sign_on_at("beside", ("1", ADA), json!(true), 403).await;

    vault.expect(Method::DELETE, "/v1/sys/auth/oidc", Value::Null, 204).await;
    provider.sign_on_at("beside", ("1", ADA), json!(true), 403).await;
    provider.mount("oidc").await;
    provider.sign_on("1", "third@example.org", 403).await;
    post(&vault, "admin/people/enable", json!({"name": "oidc/third@example.org"})).await;
    provider.sign_on("1", "third@example.org", 200).await;
}

#[tokio::test]
async fn machines_with_one_user_claim_share_an_entity() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let role = json!({
        "role_type": "jwt", "user_claim": "repository", "bound_audiences": "vault",
        "bound_claims": {"repository": "shop"},
    });
    post(&vault, "auth/oidc/role/ci", role).await;
    let mut entities = Vec::new();
    for subject in ["main", "release"] {
        let claims = json!({"iss": provider.url, "aud": "vault", "sub": subject, "repository": "shop"});
        let login = json!({"role": "ci", "jwt": provider.issuer.sign(claims)});
        entities.push(post(&vault, "auth/oidc/login", login).await["auth"]["entity_id"].take());
    }
    assert!(entities[0].is_string() && entities[0] == entities[1], "{entities:?}");
}
