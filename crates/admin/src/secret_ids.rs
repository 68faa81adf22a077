//! The secret IDs of AppRole login roles.

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::text::SecretText;
use serde::Deserialize;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::auth_methods::auth_path;
use crate::error::{invalid, not_found, unless_denied};
use crate::listing::text;
use crate::resource::Kind;
use crate::{Admin, AdminError, Body, Fields, Record, Resource, Result};

const ACCESSOR: &str = "secret_id_accessor";

/// Limits for one secret ID, within those of its role.
#[derive(Debug, Clone, Default)]
pub struct SecretIdOptions {
    pub ttl_secs: Option<u64>,
    pub uses_max: Option<u64>,
    pub allowed_ips: Vec<String>,
    pub metadata: Vec<(String, String)>,
}

#[derive(Deserialize)]
pub struct IssuedSecretId {
    /// `None` if the token cannot read it.
    pub role_id: Option<String>,
    pub secret_id: SecretText,
    pub secret_id_accessor: String,
    /// 0 if unlimited, as is `secret_id_ttl`.
    pub secret_id_num_uses: u64,
    pub secret_id_ttl: u64,
}

impl IssuedSecretId {
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        let body = Body::default()
            .with("role_id", self.role_id.clone())
            .with_secret("secret_id", self.secret_id.expose())
            .with(ACCESSOR, self.secret_id_accessor.as_str())
            .with("secret_id_num_uses", self.secret_id_num_uses)
            .with("secret_id_ttl", self.secret_id_ttl);
        body.to_bytes()
    }
}

impl Resource {
    /// `method` is the path of an AppRole auth method.
    pub fn app_role(method: &str, name: &str) -> Result<Resource> {
        Resource::new(Kind::LoginRole, format!("auth/{}/role", auth_path(method)?), name)
    }
}

impl Admin {
    pub async fn issue_secret_id(
        &self,
        role: &Resource,
        options: &SecretIdOptions,
    ) -> Result<IssuedSecretId> {
        // Read first, so that a failure cannot lose an issued secret ID.
        let role_id_path = format!("{}/role-id", role.path());
        let role_id = unless_denied(self.get::<Fields>(&role_id_path).await.map_err(explain))?.flatten();
        let metadata: Value = options.metadata.iter().cloned().collect();
        let body = Body::default()
            .with_optional("ttl", options.ttl_secs)
            .with_optional("num_uses", options.uses_max)
            .with_optional("cidr_list", Some(options.allowed_ips.clone()).filter(|ips| !ips.is_empty()))
            .with_optional("metadata", (!options.metadata.is_empty()).then(|| metadata.to_string()));
        let issued = unless_missing(self.post(&format!("{}/secret-id", role.path()), &body).await)?;
        let issued: IssuedSecretId = issued.ok_or_else(|| not_found(role))?;
        if role_id.is_none() {
            self.warn(&format!("the role ID is not shown, because the token may not read {role_id_path}"));
        }
        Ok(IssuedSecretId { role_id: role_id.map(|found| text(&found, "role_id").to_owned()), ..issued })
    }

    /// Lists the valid secret IDs. Each record is named after its accessor.
    pub async fn secret_ids(&self, role: &Resource) -> Result<Vec<Record>> {
        let listed = self.list(&format!("{}/secret-id", role.path()), &[]).await;
        let accessors = unless_missing(listed.map(Some))?.ok_or_else(|| not_found(role))?.keys;
        // Vault and OpenBao list a missing role as empty.
        if accessors.is_empty() {
            self.reject_missing(role).await?;
        }
        let path = &format!("{}/secret-id-accessor/lookup", role.path());
        let look_up = |accessor: String| async move {
            unless_missing(self.post(path, &Body::default().with(ACCESSOR, accessor)).await)
        };
        self.with_details(accessors, look_up).await
    }

    /// Prevents further logins with a secret ID. The tokens that it has obtained stay valid.
    pub async fn revoke_secret_id(&self, role: &Resource, accessor: &str) -> Result<()> {
        let path = format!("{}/secret-id-accessor/destroy", role.path());
        let body = Body::default().with(ACCESSOR, accessor);
        let revoked = unless_missing(self.send(PathVerb::Write, &path, &[], Some(&body)).await)?;
        // The message omits the accessor, because it may be a secret ID that was given by mistake.
        revoked.map(drop).ok_or_else(|| not_found(format!("a secret ID of {role} with that accessor")))
    }
}

/// Returns `None` if the role or the accessor doesn't exist.
fn unless_missing<T>(result: Result<Option<T>>) -> Result<Option<T>> {
    match result {
        Err(error) if error.has_code(ErrorCode::NotFound) => Ok(None),
        result => result.map_err(explain),
    }
}

fn explain(error: AdminError) -> AdminError {
    if error.is_unsupported() { invalid("only AppRole auth methods have secret IDs") } else { error }
}
