//! The requests that a migration needs: checking the destination and importing a history.

use reqwest::Method;

use super::{ApiRequest, Client, ClientError, Path, header, path, read_json};
use crate::cluster::{ClusterInfo, TOKENLESS_READS_HEADER};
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

    /// `GET /v1/admin/cluster`, with whether the responding node serves reads without a token. That is `None` if the
    /// node's version does not report it.
    pub async fn cluster_with_tokenless_reads(&self) -> Result<(ClusterInfo, Option<bool>), ClientError> {
        let response = self.execute(ApiRequest::get(Path::new("/v1/admin/cluster"))).await?;
        let is_tokenless = header(&response, TOKENLESS_READS_HEADER).and_then(|flag| flag.parse().ok());
        Ok((read_json(response).await?, is_tokenless))
    }
}
