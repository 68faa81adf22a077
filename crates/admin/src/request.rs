//! Sends single requests, reports their warnings and classifies their errors.

use hyperion_vault_api::client::{ClientError, PathVerb};
use hyperion_vault_api::error::ErrorCode;
use serde::de::DeserializeOwned;

use crate::error::FORBIDDEN;
use crate::{Admin, AdminError, Body, Response, Result};

pub(crate) type Query<'a> = &'a [(&'a str, &'a str)];

impl Admin {
    /// Returns `None` if the route exists but the record doesn't. The caller reports the warnings.
    pub(crate) async fn send_quietly(
        &self,
        verb: PathVerb,
        path: &str,
        query: Query<'_>,
        body: Option<&Body>,
    ) -> Result<Option<Response>> {
        let error = match self.client.request_path(verb, path, query, body.map(Body::to_bytes)).await {
            Ok(json) => {
                return Response::parse(json).map(Some).ok_or_else(|| unreadable(verb, path));
            }
            Err(error) => error.without_list_format(),
        };
        let path = path.to_owned();
        let is_anonymous = error.status() == Some(FORBIDDEN) && !self.client.has_credentials();
        match error.code() {
            _ if error.is_empty_not_found() => Ok(None),
            Some(ErrorCode::MountNotFound) if path.starts_with("auth/") => {
                Err(AdminError::NoAuthMethod { path })
            }
            code if code == Some(ErrorCode::InvalidToken) || is_anonymous => {
                Err(AdminError::Unauthenticated(error))
            }
            _ => Err(AdminError::Request { verb, path, error }),
        }
    }

    pub(crate) async fn send(
        &self,
        verb: PathVerb,
        path: &str,
        query: Query<'_>,
        body: Option<&Body>,
    ) -> Result<Option<Response>> {
        let response = self.send_quietly(verb, path, query, body).await?;
        response.iter().flat_map(Response::warnings).for_each(|warning| self.warn(warning));
        Ok(response)
    }

    /// Returns the response's `data`, or `None` if the record doesn't exist.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        data(self.send(PathVerb::Read, path, &[], None).await?, PathVerb::Read, path)
    }

    /// Returns the response's `data`, or `None` if it has none or the record doesn't exist.
    pub(crate) async fn post<T: DeserializeOwned>(&self, path: &str, body: &Body) -> Result<Option<T>> {
        data(self.send(PathVerb::Write, path, &[], Some(body)).await?, PathVerb::Write, path)
    }

    /// Like [`Admin::post`], for a write whose response doesn't matter.
    pub(crate) async fn put(&self, path: &str, body: &Body) -> Result<()> {
        self.write(path, body).await.map(drop)
    }
}

pub(crate) fn data<T: DeserializeOwned>(
    response: Option<Response>,
    verb: PathVerb,
    path: &str,
) -> Result<Option<T>> {
    response.map_or(Ok(None), |response| response.data().map_err(|_| unreadable(verb, path)))
}

pub(crate) fn unreadable(verb: PathVerb, path: &str) -> AdminError {
    AdminError::Request { verb, path: path.to_owned(), error: ClientError::Unreadable }
}
