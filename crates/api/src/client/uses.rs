//! Client methods that ask who uses secrets and credentials.

use reqwest::Method;

use super::{ApiRequest, Client, ClientError, Path, read_json};
use crate::protection::{ProtectionPlan, ProtectionRequest};
use crate::uses::{UseQuery, UseReport};

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/access/uses`.
    pub async fn uses(&self, query: UseQuery<'_>) -> Result<UseReport, ClientError> {
        let (selector, value) = match query {
            UseQuery::Secret(name) => ("name", name.to_owned()),
            UseQuery::UnusedForSecs(secs) => ("unused_secs", secs.to_string()),
            UseQuery::Outdated => ("outdated", true.to_string()),
        };
        let mount = self.mount.as_deref().map(|mount| ("mount", mount));
        let path =
            Path::new("/v1/admin/access/uses").with(&[(selector, value.as_str())]).with(mount.as_slice());
        read_json(self.execute(ApiRequest::read(path).allow_long()).await?).await
    }

    /// `POST /v1/admin/access/tokenless`: how a change would affect reads without a token.
    pub async fn plan_protection(&self, request: &ProtectionRequest) -> Result<ProtectionPlan, ClientError> {
        let body = serde_json::to_vec(request).map_err(|_| ClientError::Unreadable)?;
        let call =
            ApiRequest::once(Method::POST, Path::new("/v1/admin/access/tokenless")).repeatable_if(true);
        read_json(self.execute(call.with(body.into()).allow_long()).await?).await
    }
}
