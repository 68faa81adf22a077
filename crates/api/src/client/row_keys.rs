//! Client methods for the integrity key and the keys of engine mounts.

use reqwest::Method;
use serde_json::json;

use super::{ApiRequest, Client, ClientError, Path, read_json, write};
use crate::row_keys::{ReplaceKeyRequest, RowKeys};

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/kms/keys`.
    pub async fn row_keys(&self) -> Result<RowKeys, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/kms/keys"))).await?).await
    }

    /// `POST /v1/admin/kms/keys/replace`: starts replacing a key. [`Client::row_keys`] shows when that has ended.
    pub async fn replace_key(&self, request: &ReplaceKeyRequest) -> Result<RowKeys, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/kms/keys/replace"));
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }
}
