//! Client methods for the layers of environments.

use std::sync::Arc;

use reqwest::{Method, Response};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{ApiRequest, Client, ClientError, read_json, write};
use crate::layers::{
    ENVIRONMENT_HEADER, EnvironmentLayers, EnvironmentRecord, LAYERS_HEADER, LayersRequest, ProjectDetails,
};
use crate::projects::ProjectChange;

pub(super) type EnvironmentHandler = Arc<dyn Fn(Result<EnvironmentRecord, ClientError>) + Send + Sync>;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/projects/{name}`.
    pub async fn read_project(&self, name: &str) -> Result<ProjectDetails, ClientError> {
        read_json(self.execute(ApiRequest::read(self.project_path(name, "")?)).await?).await
    }

    /// `POST /v1/admin/projects/{name}/layers`.
    pub async fn change_layers(
        &self,
        name: &str,
        request: &LayersRequest,
    ) -> Result<ProjectChange, ClientError> {
        let call = ApiRequest::once(Method::POST, self.project_path(name, "/layers")?).allow_long();
        read_json(self.execute(call.with(write::plain(&json!(request)))).await?).await
    }

    /// Calls `handler` before returning a single secret that belongs to a project's environment. It takes no further request.
    #[must_use]
    pub fn on_environment(
        self,
        handler: impl Fn(Result<EnvironmentRecord, ClientError>) + Send + Sync + 'static,
    ) -> Client {
        Client { on_environment: Some(Arc::new(handler)), ..self }
    }

    pub(super) fn report_layers(&self, response: &Response) {
        if let Some(handler) = &self.on_environment
            && let Some(record) = environment_of(response).transpose()
        {
            handler(record);
        }
    }
}

fn environment_of(response: &Response) -> Result<Option<EnvironmentRecord>, ClientError> {
    let record: Option<EnvironmentRecord> = parse_header(response, ENVIRONMENT_HEADER)?;
    Ok(match parse_header(response, LAYERS_HEADER)? {
        Some(EnvironmentLayers { project, environment, layers }) => {
            Some(EnvironmentRecord { project, environment, layers, ..record.unwrap_or_default() })
        }
        None => record,
    })
}

pub(super) fn parse_header<T: DeserializeOwned>(
    response: &Response,
    name: &str,
) -> Result<Option<T>, ClientError> {
    let parsed = response.headers().get(name).map(|value| serde_json::from_slice(value.as_bytes()));
    parsed.transpose().map_err(|_| ClientError::Unreadable)
}
