//! Sends requests to STS and IAM.

use std::fmt::Display;
use std::time::Duration;

use hyperion_vault_outbound::{Client, Route, Settings};
use reqwest::Method;
use reqwest::header::HeaderValue;

use crate::{CallError, Environment, Reply, Request};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The largest response describes a role with its trust policy and tags.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

pub struct Transport(Client);

impl Transport {
    #[must_use]
    pub fn new(environment: &Environment) -> Transport {
        let settings = environment.settings(Some(REQUEST_TIMEOUT));
        Transport(Client::new(Settings { route: Route::EnvironmentIfEncrypted, ..settings }))
    }

    /// Waits for the first lookup of the endpoint's name, for a caller with a deadline of its own.
    pub async fn look_up_host(&self, request: &Request) {
        self.0.look_up(&request.url).await;
    }

    pub async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        let method = Method::from_bytes(request.method.as_bytes()).map_err(unavailable)?;
        let mut builder = self.0.request(method, &request.url).map_err(unavailable)?;
        for (name, value) in &request.headers {
            let mut value = HeaderValue::from_str(value).map_err(unavailable)?;
            value.set_sensitive(true);
            builder = builder.header(name.as_str(), value);
        }
        if request.method != "GET" {
            builder =
                builder.header("content-length", request.body.len()).body(request.body.as_bytes().to_vec());
        }
        let reply = self.0.fetch(builder, RESPONSE_BYTES_MAX).await.map_err(unavailable)?;
        Ok(Reply { status: reply.status, body: reply.body })
    }
}

fn unavailable(cause: impl Display) -> CallError {
    CallError::Unavailable(cause.to_string())
}
