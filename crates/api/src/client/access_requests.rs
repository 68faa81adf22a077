//! Client methods for access requests.

use hyperion_vault_core::time::Timestamp;

use super::owners::post;
use super::{ApiRequest, Client, ClientError, Path, read_json, read_list};
use crate::access_requests::{
    AccessRequest, EndAccessRequest, NewAccessRequest, RequestDecision, RequestRule, RequestRuleChange,
};
use crate::evidence::AccessEvidence;
use crate::projects::ProjectChange;
use crate::temporary::TemporaryAccess;
use crate::time::rfc3339;

const REQUEST_FOLDER: &str = "/v1/admin/access-requests/";

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/admin/projects/{name}/request-rules`. Owners get every environment, and others those for which they can
    /// ask or decide.
    pub async fn request_rules(&self, project: &str) -> Result<Vec<RequestRule>, ClientError> {
        read_list(self.execute(ApiRequest::get(self.project_path(project, "/request-rules")?)).await?).await
    }

    /// `POST /v1/admin/projects/{name}/request-rules`.
    pub async fn set_request_rule(
        &self,
        project: &str,
        change: &RequestRuleChange,
    ) -> Result<ProjectChange, ClientError> {
        read_json(self.execute(post(self.project_path(project, "/request-rules")?, change)).await?).await
    }

    /// `POST /v1/admin/projects/{name}/access-requests`.
    pub async fn request_access(
        &self,
        project: &str,
        request: &NewAccessRequest,
    ) -> Result<AccessRequest, ClientError> {
        read_json(self.execute(post(self.project_path(project, "/access-requests")?, request)).await?).await
    }

    /// `GET /v1/admin/access-requests`. Lists the pending requests, running grants and unacknowledged emergencies that
    /// the caller may see, newest first. `with_finished` adds the others of the last 30 days.
    pub async fn access_requests(
        &self,
        project: Option<&str>,
        with_finished: bool,
    ) -> Result<Vec<AccessRequest>, ClientError> {
        let project = project.map(|name| self.full_project_name(name));
        let project = project.as_deref().map(|name| ("project", name));
        let query = Vec::from_iter(project.into_iter().chain(with_finished.then_some(("all", "true"))));
        read_list(self.execute(ApiRequest::get(Path::new("/v1/admin/access-requests").with(&query))).await?)
            .await
    }

    /// `GET /v1/admin/access-evidence`. Lists the requests and direct grants that began in a period.
    pub async fn access_evidence(
        &self,
        project: Option<&str>,
        from: Timestamp,
        to: Option<Timestamp>,
    ) -> Result<AccessEvidence, ClientError> {
        let project = project.map(|name| self.full_project_name(name));
        let values = [("project", project), ("from", Some(rfc3339(from))), ("to", to.map(rfc3339))];
        let query =
            Vec::from_iter(values.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?))));
        let call = ApiRequest::get(Path::new("/v1/admin/access-evidence").with(&query));
        read_json(self.execute(call.allow_long()).await?).await
    }

    /// `GET /v1/admin/access-requests/{name}`. Every node answers with the latest state.
    pub async fn access_request(&self, id: &str) -> Result<AccessRequest, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::child(REQUEST_FOLDER, id)?)).await?).await
    }

    /// `POST /v1/admin/access-requests/{name}/approve`. The request stays pending if it needs another approval.
    pub async fn approve_request(
        &self,
        id: &str,
        body: &RequestDecision,
    ) -> Result<AccessRequest, ClientError> {
        self.decide_request(id, "/approve", body).await
    }

    /// `POST /v1/admin/access-requests/{name}/deny`. If the request was granted, this ends its grant.
    pub async fn deny_request(&self, id: &str, body: &RequestDecision) -> Result<AccessRequest, ClientError> {
        self.decide_request(id, "/deny", body).await
    }

    /// `POST /v1/admin/access-requests/{name}/withdraw`.
    pub async fn withdraw_request(
        &self,
        id: &str,
        body: &RequestDecision,
    ) -> Result<AccessRequest, ClientError> {
        self.decide_request(id, "/withdraw", body).await
    }

    /// `POST /v1/admin/access-requests/{name}/acknowledge`, for an emergency.
    pub async fn acknowledge_request(
        &self,
        id: &str,
        body: &RequestDecision,
    ) -> Result<AccessRequest, ClientError> {
        self.decide_request(id, "/acknowledge", body).await
    }

    /// `POST /v1/admin/projects/{name}/end-access`. Returns the caller's grants that it ended, which may be none.
    pub async fn end_own_access(
        &self,
        project: &str,
        request: &EndAccessRequest,
    ) -> Result<Vec<TemporaryAccess>, ClientError> {
        read_list(self.execute(post(self.project_path(project, "/end-access")?, request)).await?).await
    }

    async fn decide_request(
        &self,
        id: &str,
        action: &'static str,
        body: &RequestDecision,
    ) -> Result<AccessRequest, ClientError> {
        read_json(self.execute(post(Path::child(REQUEST_FOLDER, id)?.then(action), body)).await?).await
    }
}
