//! Client methods for the layers of environments.

use std::sync::Arc;

use reqwest::{Method, Response};
use serde_json::json;

use super::{ApiRequest, Client, ClientError, read_json, write};
use crate::layers::{EnvironmentLayers, LAYERS_HEADER, LayersRequest, ProjectDetails};
use crate::projects::ProjectChange;

pub(super) type LayersHandler = Arc<dyn Fn(Result<EnvironmentLayers, ClientError>) + Send + Sync>;

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// Like [`Client::read_project`], with layers and shares.
    pub async fn read_project_details(&self, name: &str) -> Result<ProjectDetails, ClientError> {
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

    /// Calls `handler` before returning a single secret whose environment has layers. It takes no further request.
    #[must_use]
    pub fn on_layers(
        self,
        handler: impl Fn(Result<EnvironmentLayers, ClientError>) + Send + Sync + 'static,
    ) -> Client {
        Client { on_layers: Some(Arc::new(handler)), ..self }
    }

    pub(super) fn report_layers(&self, response: &Response) {
        if let Some(handler) = &self.on_layers
            && let Some(value) = response.headers().get(LAYERS_HEADER)
        {
            handler(serde_json::from_slice(value.as_bytes()).map_err(|_| ClientError::Unreadable));
        }
    }
}
