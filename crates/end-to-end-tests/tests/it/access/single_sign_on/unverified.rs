//! An unverified address gains and sheds nothing, unless an admin trusts its issuer.

use reqwest::Method;
use serde_json::{Value, json};

use super::{ADA, Provider};
use crate::access::{get, post, post_as, start};
use crate::engines::token_with;
use crate::jwt_issuer::JwtIssuer;
use crate::vault::ADMIN;
use crate::web_ui::tab::Tab;

const CONFIG: &str = "auth/oidc/config";
const TRUST: &str = "trust_unverified_emails";

impl Provider<'_> {
    async fn unverified(&self, subject: &str, status: u16) -> Value {
        self.sign_on_at("oidc", (subject, ADA), json!(false), status).await
    }

    /// Writes the configuration back with one field changed.
    async fn set(&self, token: &str, field: &str, value: impl Into<Value>, status: u16) {
        let mut config = get(self.vault, CONFIG).await["data"].take();
        config[field] = value.into();
        post_as(self.vault, token, CONFIG, config, status).await;
    }

    async fn is_trusted(&self) -> bool {
        get(self.vault, CONFIG).await["data"][TRUST] == true
    }

    /// Creates an entity with a policy, whose alias has no subject yet.
    async fn restricted_ada(&self) -> Value {
        let id =
            post(self.vault, "identity/entity", json!({"policies": ["no-cards"]})).await["data"]["id"].take();
        let accessor = get(self.vault, "sys/auth").await["data"]["oidc/"]["accessor"].take();
        let alias = json!({"name": ADA, "mount_accessor": accessor, "canonical_id": id});
        post(self.vault, "identity/entity-alias", alias).await;
        id
    }
}

/// Regression test: she got a second entity, without the policy of her first.
#[tokio::test]
async fn a_restricted_person_is_refused_or_keeps_their_entity() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let ada = provider.restricted_ada().await;
    provider.unverified("1", 403).await;
    provider.set(ADMIN, TRUST, true, 204).await;
    assert_eq!(provider.unverified("1", 200).await, ada);
    provider.set(ADMIN, TRUST, false, 204).await;
    assert_eq!(provider.unverified("1", 200).await, ada);
    assert_ne!(provider.unverified("2", 200).await, ada);

    let role = json!({"role_type": "jwt", "user_claim": "email", "bound_audiences": "vault"});
    post(&vault, "auth/oidc/role/headless", role).await;
    for (subject, status) in [("1", 200), ("2", 403)] {
        let claims = json!({"iss": provider.url, "aud": "vault", "sub": subject, "email": ADA, "email_verified": false});
        let login = json!({"role": "headless", "jwt": provider.issuer.sign(claims)});
        vault.expect(Method::POST, "/v1/auth/oidc/login", login, status).await;
    }

    provider.configure("oidc", "second").await;
    provider.unverified("pairwise", 403).await;
}

#[tokio::test]
async fn a_second_entity_from_earlier_is_refused_until_it_is_relinked() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let second = provider.alias(&provider.unverified("1", 200).await).await;
    let ada = provider.restricted_ada().await;
    provider.unverified("1", 403).await;
    provider.sign_on("1", ADA, 403).await;
    provider.cli(
        &format!("user relink {ADA} --username {}", second["name"].as_str().unwrap()),
        0,
        "relinked oidc/",
    );
    assert_eq!(provider.unverified("1", 200).await, ada);
}

#[tokio::test]
async fn only_an_admin_trusts_an_issuer_and_only_that_one() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let operator = token_with(&vault, "operator", &[(CONFIG, "update")]).await;
    provider.set(&operator, TRUST, true, 403).await;
    Tab::admin(&vault)
        .await
        .open("/ui/auth-method?path=oidc")
        .await
        .press("configure", &[(TRUST, "true")])
        .await;
    assert!(std::fs::read_to_string(vault.audit_path()).unwrap().contains("unverified addresses trusted"));
    provider.configure("oidc", "vault").await;
    provider.set(&operator, "default_role", "other", 204).await;
    assert!(provider.is_trusted().await);
    provider.set(ADMIN, "oidc_discovery_url", JwtIssuer::generate().serve(), 200).await;
    assert!(!provider.is_trusted().await);
}
