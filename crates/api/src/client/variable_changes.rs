//! Client methods for changes of variables.

use reqwest::Method;
use serde::Serialize;

use super::{ApiRequest, Client, ClientError, Path, path, read_json};
use crate::variable_changes::{
    ChangeHistory, ChangePlan, ChangeRequest, EditOperation, HistoryParameters, REACHES_HEADER, UndoRequest,
    to_wiped_json,
};

const CHANGES: &str = "/v1/batch/changes";

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `POST /v1/batch/changes`.
    pub async fn change_variables(&self, request: &ChangeRequest) -> Result<ChangePlan, ClientError> {
        // A variable that already has its value is not written again.
        let is_repeatable = request.dry_run || request.edits.iter().all(|edit| edit.op == EditOperation::Set);
        read_json(self.execute(post("", request)?.repeatable_if(is_repeatable)).await?).await
    }

    /// `POST /v1/batch/changes/check`. Fails if the token may not make the change, or the change would stop an environment
    /// from starting. It spends no use of the token. Returns the sentence that names what else the change reaches.
    pub async fn check_change(&self, request: &ChangeRequest) -> Result<Option<String>, ClientError> {
        let response = self.execute(post("/check", request)?.repeatable_if(true)).await?;
        let sentence = response.headers().get(REACHES_HEADER);
        Ok(sentence.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()))
    }

    /// `POST /v1/batch/changes/undo`.
    pub async fn undo_change(&self, request: &UndoRequest) -> Result<ChangePlan, ClientError> {
        // Without an ID, a second attempt would undo one more change.
        let is_repeatable = request.dry_run || request.change.is_some();
        read_json(self.execute(post("/undo", request)?.repeatable_if(is_repeatable)).await?).await
    }

    /// `GET /v1/batch/changes`: one page of the changes of a map and its layers.
    pub async fn list_changes(&self, parameters: &HistoryParameters) -> Result<ChangeHistory, ClientError> {
        let HistoryParameters { map, variable, before, limit, values } = parameters;
        let limit = limit.to_string();
        let mut query = vec![("map", map.as_str()), ("limit", limit.as_str())];
        query.extend(variable.as_deref().map(|name| ("variable", name)));
        query.extend(before.as_deref().map(|id| ("before", id)));
        if *values {
            query.push(("values", "true"));
        }
        read_json(self.execute(ApiRequest::read(Path::new(CHANGES).with(&query))).await?).await
    }
}

fn post(action: &'static str, request: &impl Serialize) -> Result<ApiRequest, ClientError> {
    let body = to_wiped_json(request).map_err(|_| path::invalid("value", "must be valid JSON"))?;
    Ok(ApiRequest::once(Method::POST, Path::new(CHANGES).then(action)).with(body))
}
