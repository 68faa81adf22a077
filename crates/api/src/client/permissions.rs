//! Client methods for roles and tokens.

use reqwest::Method;
use serde_json::{Value, json};

use super::{ApiRequest, Client, ClientError, Path, read_json, read_list, write};
use crate::roles::{Permission, RoleInfo};
use crate::text::SecretText;
use crate::tokens::{IssueTokenRequest, IssuedToken, TokenDetails};

/// Adds each rule to the field for its kind.
fn with_rules(mut body: Value, rules: &[Permission], current: &RoleInfo) -> Value {
    let (paths, names): (Vec<_>, Vec<_>) = rules.iter().partition(|rule| current.is_full_path(rule));
    if let Some(fields) = body.as_object_mut() {
        fields.insert("permissions".to_owned(), json!(names));
        fields.insert("path_permissions".to_owned(), json!(paths));
    }
    body
}

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `POST /v1/roles`. A rule that begins with a slash is on a full path.
    pub async fn create_role(
        &self,
        name: &str,
        description: Option<&str>,
        is_admin: bool,
        rules: &[Permission],
    ) -> Result<RoleInfo, ClientError> {
        let body = json!({"name": name, "description": description, "is_admin": is_admin});
        let body = write::plain(&with_rules(body, rules, &RoleInfo::default()));
        read_json(self.execute(ApiRequest::once(Method::POST, Path::new("/v1/roles")).with(body)).await?)
            .await
    }

    /// `PUT /v1/roles/{name}/permissions`: replaces all rules of `role`. See [`RoleInfo::is_full_path`]. With
    /// `if_unchanged`, it fails if the rules have changed since `role` was read.
    pub async fn set_permissions(
        &self,
        role: &RoleInfo,
        rules: &[Permission],
        if_unchanged: bool,
    ) -> Result<RoleInfo, ClientError> {
        let replaces = if_unchanged.then(|| [role.permissions.as_slice(), &role.path_permissions].concat());
        let body = write::plain(&with_rules(json!({"replaces": replaces}), rules, role));
        let call = ApiRequest::once(Method::PUT, Path::role(&role.name)?.then("/permissions"));
        read_json(self.execute(call.repeatable_if(!if_unchanged).with(body)).await?).await
    }

    /// `GET /v1/roles`.
    pub async fn list_roles(&self) -> Result<Vec<RoleInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/roles"))).await?).await
    }

    /// `GET /v1/roles/{name}`.
    pub async fn read_role(&self, name: &str) -> Result<RoleInfo, ClientError> {
        read_json(self.execute(ApiRequest::read(Path::role(name)?)).await?).await
    }

    /// `POST /v1/tokens`, with any number of roles and policies.
    pub async fn issue_token(&self, body: &IssueTokenRequest) -> Result<IssuedToken, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/tokens")).with(write::plain(&json!(body)));
        read_json(self.execute(call).await?).await
    }

    /// `GET /v1/tokens?kind=`, fetching all pages. `kind` is `all`, `named` or `service`.
    pub async fn list_token_details(&self, kind: &str) -> Result<Vec<TokenDetails>, ClientError> {
        self.read_pages("/v1/tokens", &[("kind", kind)]).await
    }

    /// `GET /v1/tokens/{name}`. Service tokens are identified by accessor.
    pub async fn read_token(&self, name: &str) -> Result<TokenDetails, ClientError> {
        read_json(self.execute(ApiRequest::read(Path::token(name)?)).await?).await
    }

    /// `POST /v1/admin/tokens/lookup`: finds a token by its value, which is sent in the body.
    pub async fn read_token_by_value(&self, token: &SecretText) -> Result<TokenDetails, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/tokens/lookup"));
        read_json(self.execute(call.repeatable_if(true).with(write::token_value(token))).await?).await
    }

    /// `POST /v1/admin/tokens/revoke`: revokes a token by its value, and returns what it was.
    pub async fn revoke_token_by_value(&self, token: &SecretText) -> Result<TokenDetails, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/tokens/revoke"));
        read_json(self.execute(call.with(write::token_value(token))).await?).await
    }
}
