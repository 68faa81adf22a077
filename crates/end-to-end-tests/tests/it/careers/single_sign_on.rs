//! The person's account at the OIDC provider. The vault does not know that it is theirs until an admin links it.

use serde_json::{Value, json};

use super::company::Company;
use crate::web_ui::issuer::UserAgent;

/// Nothing listens here, because the redirect is not followed.
pub(super) const CALLBACK: &str = "http://localhost:8250/oidc/callback";
const SUBJECT: &str = "leaver";

impl Company<'_> {
    /// Their first sign-on creates a second entity, which then becomes an admin.
    pub(super) async fn set_up_sign_on(&self) {
        let config = json!({
            "oidc_discovery_url": self.issuer.address, "oidc_client_id": "vault", "oidc_client_secret": "a:secret/+%",
            "default_role": "people",
        });
        let role = json!({"role_type": "oidc", "bound_audiences": "vault", "user_claim": "email", "oidc_scopes": "email", "allowed_redirect_uris": CALLBACK});
        self.admin("POST sys/auth/oidc", json!({"type": "oidc"})).await;
        self.admin("POST auth/oidc/config", config).await;
        self.admin("POST auth/oidc/role/people", role).await;
        let first = self.sign_on().await.unwrap();
        self.admin("POST identity/entity", json!({"id": first["entity_id"], "roles": "admin"})).await;
    }

    /// It changes with their name.
    fn address(&self) -> String {
        format!("{}@example.com", self.name)
    }

    pub(super) async fn sign_on(&self) -> Result<Value, String> {
        self.sign_on_as(SUBJECT).await
    }

    /// Returns the `auth` of a login by an account that has their current address.
    async fn sign_on_as(&self, subject: &str) -> Result<Value, String> {
        self.issuer.switch_account(subject, &self.address()).await;
        let begun =
            self.call("", "POST auth/oidc/oidc/auth_url", json!({"redirect_uri": CALLBACK})).await.unwrap();
        let back =
            UserAgent::new().follow_redirects(begun["data"]["auth_url"].as_str().unwrap(), CALLBACK).await;
        let line = format!("GET auth/oidc/oidc/callback?{}", back.split_once('?').unwrap().1);
        Ok(self.call("", &line, Value::Null).await?["auth"].take())
    }

    /// Links their logins, as the report must advise for as long as single sign-on works.
    pub(super) async fn link_sign_on(&self) {
        self.sign_on().await.unwrap();
        let other = format!("oidc/{}", self.address());
        let preview = self.about_them("POST admin/people/clean-up", json!({})).await;
        assert!(preview["exposure"]["gaps"].to_string().contains(&other), "{other} is not in {preview:#}");
        self.about_them("POST admin/people/link", json!({"other": other})).await;
    }

    /// The provider gives their address to someone else, who gets none of their rights.
    pub(super) async fn reuse_address(&self) {
        let successor = self.sign_on_as("successor").await.unwrap();
        assert_ne!(successor["entity_id"], self.entity);
        assert!(!self.is_admin(successor["client_token"].as_str().unwrap()).await);
    }
}
