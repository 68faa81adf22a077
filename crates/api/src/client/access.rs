//! Client methods for access reviews, people, guided setup, shares and a user's own account.

use hyperion_vault_core::full_path::FullPath;
use reqwest::Method;
use serde_json::json;

use super::retry::TimeoutClass;
use super::{ApiRequest, Client, ClientError, Path, read_json, read_list, write};
use crate::access::{AccessReport, ChangePasswordRequest, SetupReport, SetupRequest, ShareInfo, SubjectList};
use crate::history::ShareAnswer;
use crate::offboarding::{CleanUpReport, CleanUpRequest, Offboarding, RemovalRequest};
use crate::text::SecretText;

/// A read that scans the state, and so may exceed the usual timeout.
fn scan(path: Path) -> ApiRequest {
    ApiRequest { timeout_class: TimeoutClass::Change, ..ApiRequest::read(path) }
}

fn for_person(action: &'static str, body: &serde_json::Value) -> ApiRequest {
    let path = Path::new("/v1/admin/people").then(action);
    ApiRequest::once(Method::POST, path).with(write::plain(body))
}

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/access`: whether `who` may perform `action` on `name`, which can be any path, or without `who`,
    /// everyone who may.
    pub async fn check_access(
        &self,
        who: Option<&str>,
        action: &str,
        name: &str,
    ) -> Result<AccessReport, ClientError> {
        let optional = [("who", who), ("mount", self.mount.as_deref())];
        let optional: Vec<_> = optional.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        let path = Path::new("/v1/admin/access").with(&[("action", action), ("name", name)]).with(&optional);
        read_json(self.execute(scan(path)).await?).await
    }

    /// `GET /v1/admin/access/holders`: the holders of a `role` or `policy`.
    pub async fn holders(&self, kind: &'static str, name: &str) -> Result<SubjectList, ClientError> {
        read_json(self.execute(scan(Path::new("/v1/admin/access/holders").with(&[(kind, name)]))).await?)
            .await
    }

    /// `GET /v1/admin/people`.
    pub async fn people(&self) -> Result<SubjectList, ClientError> {
        read_json(self.execute(scan(Path::new("/v1/admin/people"))).await?).await
    }

    /// `POST /v1/admin/people/disable`.
    pub async fn disable_person(&self, request: &RemovalRequest) -> Result<(), ClientError> {
        self.execute(for_person("/disable", &json!(request)).allow_long()).await.map(drop)
    }

    /// `POST /v1/admin/people/enable`.
    pub async fn enable_person(&self, name: &str) -> Result<(), ClientError> {
        self.execute(for_person("/enable", &json!({ "name": name }))).await.map(drop)
    }

    /// `POST /v1/admin/people/prepare-deletion`.
    pub async fn prepare_deletion(&self, request: &RemovalRequest) -> Result<(), ClientError> {
        self.execute(for_person("/prepare-deletion", &json!(request)).allow_long()).await.map(drop)
    }

    /// `POST /v1/admin/people/offboard`.
    pub async fn offboard(&self, request: &RemovalRequest) -> Result<Offboarding, ClientError> {
        read_json(self.execute(for_person("/offboard", &json!(request)).allow_long()).await?).await
    }

    /// `POST /v1/admin/people/clean-up`.
    pub async fn clean_up_after(&self, request: &CleanUpRequest) -> Result<CleanUpReport, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/people/clean-up"));
        read_json(self.execute(call.with(write::plain(&json!(request))).allow_long()).await?).await
    }

    /// `POST /v1/admin/setup/{provider}`.
    pub async fn set_up_login(
        &self,
        provider: &str,
        request: &SetupRequest,
    ) -> Result<SetupReport, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::child("/v1/admin/setup/", provider)?);
        read_json(self.execute(call.with(write::setup(request)).allow_long()).await?).await
    }

    /// `POST /v1/account/password`.
    pub async fn change_password(&self, request: &ChangePasswordRequest) -> Result<(), ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/account/password"));
        self.execute(call.with(write::change_password(request))).await.map(drop)
    }

    /// `GET /v1/shares`.
    pub async fn list_shares(&self) -> Result<Vec<ShareInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/shares"))).await?).await
    }

    /// `POST /v1/shares`: creates a one-time code for a value, which may be that of the secret `source`.
    pub async fn share(
        &self,
        value: &SecretText,
        expires_in_secs: Option<u64>,
        source: Option<&str>,
    ) -> Result<ShareAnswer, ClientError> {
        let mut path = Path::new("/v1/shares");
        if let Some(source) = source
            && let at = self.locate(source).await?
            && at.engine().is_none()
        {
            path = path.with(&[("source", FullPath::of(at.client().mount(), at.name()).as_str())]);
        }
        let request = ApiRequest::once(Method::POST, path).with(write::share(value, expires_in_secs));
        read_json(self.execute(request).await?).await
    }

    /// `DELETE /v1/shares/{id}`.
    pub async fn revoke_share(&self, id: &str) -> Result<(), ClientError> {
        self.execute(ApiRequest::once(Method::DELETE, Path::child("/v1/shares/", id)?)).await.map(drop)
    }
}
