//! Client methods that ask who uses secrets and credentials.

use reqwest::Method;

use super::{ApiRequest, Client, ClientError, Path, read_json};
use crate::protection::{ProtectionPlan, ProtectionRequest};
use crate::uses::UseReport;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/access/uses?name=`: the readers of a secret. `name` can be a full path.
    pub async fn secret_readers(&self, name: &str) -> Result<UseReport, ClientError> {
        self.uses(("name", name)).await
    }

    /// `GET /v1/admin/access/uses?unused_secs=`: the secrets and credentials with no recorded use for this long.
    pub async fn list_unused(&self, secs: u64) -> Result<UseReport, ClientError> {
        self.uses(("unused_secs", &secs.to_string())).await
    }

    /// `GET /v1/admin/access/uses?outdated=true`: the secrets with readers who have not fetched the current version.
    pub async fn list_outdated(&self) -> Result<UseReport, ClientError> {
        self.uses(("outdated", "true")).await
    }

    /// `POST /v1/admin/access/tokenless`: how a change would affect reads without a token.
    pub async fn plan_protection(&self, request: &ProtectionRequest) -> Result<ProtectionPlan, ClientError> {
        let body = serde_json::to_vec(request).map_err(|_| ClientError::Unreadable)?;
        let call =
            ApiRequest::once(Method::POST, Path::new("/v1/admin/access/tokenless")).repeatable_if(true);
        read_json(self.execute(call.with(body.into()).allow_long()).await?).await
    }

    async fn uses(&self, selector: (&'static str, &str)) -> Result<UseReport, ClientError> {
        let mount = self.mount.as_deref().map(|mount| ("mount", mount));
        let path = Path::new("/v1/admin/access/uses").with(&[selector]).with(mount.as_slice());
        read_json(self.execute(ApiRequest::read(path).allow_long()).await?).await
    }
}
