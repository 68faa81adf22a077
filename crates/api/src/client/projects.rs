//! Client methods for projects. A name is a full path, or a folder in the client's mount.

use std::sync::Arc;

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use reqwest::{Method, Response};
use serde_json::json;

use super::{ApiRequest, Client, ClientError, Path, read_json, read_list, write};
use crate::projects::{
    DeleteProjectRequest, PLAN_HEADER, ProjectChange, ProjectInfo, ProjectOwnersRequest,
    ProjectSettingsRequest, PutProjectRequest, RenameProjectRequest, UndeleteEnvironmentRequest,
};

pub(super) type PlanHandler = Arc<dyn Fn(&str) + Send + Sync>;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/projects`, for all mounts.
    pub async fn list_projects(&self) -> Result<Vec<ProjectInfo>, ClientError> {
        read_list(self.execute(ApiRequest::read(Path::new("/v1/admin/projects"))).await?).await
    }

    /// `PUT /v1/admin/projects/{name}`.
    pub async fn put_project(
        &self,
        name: &str,
        request: &PutProjectRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::PUT, self.project_path(name, "")?).allow_long();
        read_json(self.execute(call.with(write::project(request))).await?).await
    }

    /// `PATCH /v1/admin/projects/{name}`.
    pub async fn set_project_owners(
        &self,
        name: &str,
        request: &ProjectOwnersRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::PATCH, self.project_path(name, "")?);
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/projects/{name}/settings`.
    pub async fn set_project_settings(
        &self,
        name: &str,
        request: &ProjectSettingsRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(name, "/settings")?);
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/projects/{name}/rename`.
    pub async fn rename_project(
        &self,
        name: &str,
        request: &RenameProjectRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(name, "/rename")?).allow_long();
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/projects/{name}/delete`.
    pub async fn delete_project(
        &self,
        name: &str,
        request: &DeleteProjectRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(name, "/delete")?).allow_long();
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// `POST /v1/admin/projects/{name}/undelete`.
    pub async fn undelete_environment(
        &self,
        name: &str,
        request: &UndeleteEnvironmentRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(name, "/undelete")?).allow_long();
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// Calls `handler` with the digest of the plan, before returning the dry run of a change to a project.
    #[must_use]
    pub fn on_plan(self, handler: impl Fn(&str) + Send + Sync + 'static) -> Client {
        Client { on_plan: Some(Arc::new(handler)), ..self }
    }

    /// Returns a client whose changes to projects fail with 409 unless their plan has this digest.
    #[must_use]
    pub fn confirming_plan(self, digest: String) -> Client {
        Client { confirmed_plan: Some(digest), ..self }
    }

    pub(super) fn report_plan(&self, response: &Response) {
        if let Some(handler) = &self.on_plan
            && let Some(digest) = response.headers().get(PLAN_HEADER).and_then(|value| value.to_str().ok())
        {
            handler(digest);
        }
    }

    /// `action` is empty, or starts with a slash.
    pub(super) fn project_path(&self, name: &str, action: &str) -> Result<Path, ClientError> {
        Path::project(&self.full_project_name(name), action)
    }

    /// Adds the client's mount to a name, unless that is the built-in one.
    pub(super) fn full_project_name(&self, name: &str) -> String {
        if FullPath::is_full(name) || self.mount() == BUILT_IN_MOUNT {
            return name.to_owned();
        }
        FullPath::of(self.mount(), name).to_string()
    }
}
