//! Client methods for the list of problems.

use reqwest::Method;
use serde_json::json;

use super::{ApiRequest, Client, ClientError, Path, read_json, read_list, write};
use crate::problems::{
    CredentialRepair, CredentialRepairRequest, ProblemsInfo, SilenceInfo, SilenceRequest, UnsilenceRequest,
};

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/problems`.
    pub async fn problems(&self) -> Result<ProblemsInfo, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/admin/problems"))).await?).await
    }

    /// `POST /v1/admin/credentials/repair`.
    pub async fn repair_credentials(
        &self,
        request: &CredentialRepairRequest,
    ) -> Result<Vec<CredentialRepair>, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/credentials/repair"));
        read_list(self.execute(call.with(write::plain(&json!(request))).allow_long()).await?).await
    }

    /// `POST /v1/admin/problems/silence`.
    pub async fn silence_problem(&self, request: &SilenceRequest) -> Result<SilenceInfo, ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/problems/silence"));
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/problems/unsilence`.
    pub async fn unsilence_problem(&self, request: &UnsilenceRequest) -> Result<(), ClientError> {
        let call = ApiRequest::once(Method::POST, Path::new("/v1/admin/problems/unsilence"));
        self.execute(call.with(write::plain(&json!(request)))).await.map(drop)
    }
}
