//! Errors in the form that ACME clients expect (RFC 8555, section 6.7).

use hyperion_vault_engine::{EngineError, Header, MediaType, Response, Status};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::jws::ALGORITHMS;

/// Limits what the failure of a challenge adds to its order.
const DETAIL_CHARS_MAX: usize = 512;
const RETRY_AFTER_SECS: &str = "60";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Kind {
    AccountDoesNotExist,
    AlreadyRevoked,
    #[serde(rename = "badCSR")]
    BadCsr,
    BadNonce,
    BadPublicKey,
    BadRevocationReason,
    BadSignatureAlgorithm,
    Connection,
    Dns,
    ExternalAccountRequired,
    IncorrectResponse,
    InvalidContact,
    Malformed,
    OrderNotReady,
    RateLimited,
    RejectedIdentifier,
    ServerInternal,
    Unauthorized,
    UnsupportedContact,
    UnsupportedIdentifier,
}

impl Kind {
    pub(super) fn problem(self, detail: impl AsRef<str>) -> Problem {
        Problem { kind: self, detail: detail.as_ref().chars().take(DETAIL_CHARS_MAX).collect() }
    }

    pub(super) fn because(self, detail: impl AsRef<str>) -> Failure {
        Failure::Problem(self.problem(detail))
    }

    /// Gives this kind to a refusal by the rest of the engine.
    pub(super) fn if_refused(self, error: EngineError) -> Failure {
        match error {
            EngineError::Invalid(message) | EngineError::Rejected(_, message) => self.because(message),
            other => Failure::Host(other),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Problem {
    kind: Kind,
    detail: String,
}

impl Problem {
    pub(super) fn describe(&self) -> Value {
        let name = json!(self.kind);
        json!({
            "type": format!("urn:ietf:params:acme:error:{}", name.as_str().unwrap_or_default()),
            "detail": self.detail,
            "algorithms": (self.kind == Kind::BadSignatureAlgorithm).then_some(ALGORITHMS),
        })
    }

    pub(super) fn response(&self) -> Response {
        let response = Response { media_type: Some(MediaType::Problem), ..document(self.describe()) };
        match self.kind {
            Kind::Unauthorized | Kind::OrderNotReady => response.with_status(Status::Forbidden),
            Kind::RateLimited => {
                response.with_status(Status::RateLimited).with_header(Header::RetryAfter, RETRY_AFTER_SECS)
            }
            Kind::ServerInternal => response.with_status(Status::Unavailable),
            _ => response.with_status(Status::Invalid),
        }
    }
}

#[derive(Debug)]
pub(super) enum Failure {
    Problem(Problem),
    Host(EngineError),
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Host(error)
    }
}

impl Failure {
    /// Leaves internal errors to the host, which logs them.
    pub(super) fn into_response(self) -> Result<Response, EngineError> {
        Ok(match self {
            Failure::Problem(problem) => problem.response(),
            Failure::Host(error @ EngineError::Internal(_)) => return Err(error),
            Failure::Host(EngineError::NotFound) => Kind::Malformed
                .problem("the resource does not exist or has expired")
                .response()
                .with_status(Status::NotFound),
            Failure::Host(EngineError::Invalid(message) | EngineError::Rejected(_, message)) => {
                Kind::Malformed.problem(message).response()
            }
            Failure::Host(error) => Kind::ServerInternal.problem(error.to_string()).response(),
        })
    }
}

/// Returns a response without the fields that are `null`, which ACME omits.
pub(super) fn document(mut value: Value) -> Response {
    remove_nulls(&mut value);
    Response::raw(MediaType::Json, value.to_string().into_bytes())
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
