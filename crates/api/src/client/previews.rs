//! Client methods for the previews of a project.

use reqwest::Method;
use serde_json::json;

use super::{ApiRequest, Client, ClientError, read_json, read_list, write};
use crate::previews::{PreviewInfo, PreviewRequest};
use crate::projects::ProjectChange;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/projects/{name}/previews`. Owners get all previews, and others those that they can read.
    pub async fn list_previews(&self, project: &str) -> Result<Vec<PreviewInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(self.project_path(project, "/previews")?)).await?).await
    }

    /// `POST /v1/admin/projects/{name}/previews`. An existing preview keeps its values, and expires later.
    pub async fn create_preview(
        &self,
        project: &str,
        request: &PreviewRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(project, "/previews")?).allow_long();
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/projects/{name}/delete-preview`. It has no steps if the preview is already gone.
    pub async fn delete_preview(
        &self,
        project: &str,
        request: &PreviewRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(project, "/delete-preview")?);
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }
}
