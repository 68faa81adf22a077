//! The request with which a migration imports a secret's history.

use reqwest::Method;

use super::{ApiRequest, Client, ClientError, path};
use crate::import::ImportRequest;
use crate::secrets::SecretMetadata;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `POST /v1/secrets/{name}/import`: creates or replaces a secret with its history.
    pub async fn import_secret(
        &self,
        name: &str,
        request: &ImportRequest,
    ) -> Result<SecretMetadata, ClientError> {
        let at = self.locate(name).await?;
        let body = request.to_json().map_err(|_| path::invalid("data", "must be a JSON object"))?;
        let call = ApiRequest::once(Method::POST, at.secret()?.then("/import")).with(body);
        at.request(call.allow_long()).await
    }
}
