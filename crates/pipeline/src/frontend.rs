//! What sets the vault's frontends apart from each other.

use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures::future::BoxFuture;

use crate::call::Call;
use crate::error::RequestError;
use crate::route::Matched;
use crate::token::{ShownToken, bearer};

/// One of the vault's APIs: its routes, the way that its requests show a token, and the form of its errors.
pub trait Frontend: Send + Sync + 'static {
    /// Names its endpoints.
    type Endpoint: Copy + Send + Sync + 'static;

    /// The route that a method and the request's target name.
    ///
    /// # Errors
    /// [`RequestError::NoSuchPath`] and [`RequestError::Method`].
    fn route(&self, method: &str, target: &Uri) -> Result<Matched<Self::Endpoint>, RequestError>;

    /// The token that a request shows.
    fn token(&self, headers: &HeaderMap) -> Option<ShownToken> {
        bearer(headers)
    }

    /// Whether a request to this endpoint counts against its token's use limit.
    fn spends_token_use(&self, _endpoint: Self::Endpoint) -> bool {
        true
    }

    /// Whether a request may show an `X-Vault-Index` that no node of this vault gave: a client that changed over keeps that of
    /// its old server.
    fn takes_foreign_index(&self) -> bool {
        false
    }

    /// Has the function of an endpoint answer.
    fn answer<'a>(
        &'a self,
        endpoint: Self::Endpoint,
        call: &'a mut Call,
    ) -> BoxFuture<'a, Result<Response, RequestError>>;

    /// An error in this frontend's words and form. The pipeline adds the headers that say when to ask again.
    fn error(&self, error: &RequestError) -> Response;
}
