//! The steps of every request, in their order.

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONNECTION, HeaderName, X_CONTENT_TYPE_OPTIONS};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version};
use axum::response::Response;
use futures::FutureExt;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::replica::request::{self, Basis};
use hyperion_vault_audit::{AuditContext, AuditLog, Completion, Outcome};
use hyperion_vault_core::client_address::{ProxyTrust, resolve};
use hyperion_vault_http::serve::Peer;
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::{RequestIds, in_request};
use tokio::time::Instant;
use tracing::Instrument;

use crate::call::Call;
use crate::caller::Guard;
use crate::error::{RequestError, refuse};
use crate::freshness::{Consistency, ResultKind, X_VAULT_INDEX};
use crate::frontend::Frontend;
use crate::route::{Admission, Matched, Route};
use crate::{idempotency, trace};

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// What requests are led through.
pub struct Pipeline {
    pub guard: Arc<Guard>,
    /// Whose `X-Forwarded-For` is believed.
    pub proxies: ProxyTrust,
    pub replica: Arc<Replica>,
    /// Of a read that doesn't say.
    pub read_consistency: Consistency,
    /// Reads fail once this node's state may be older than this.
    pub read_staleness_max: Option<Duration>,
    pub audit_log: Arc<AuditLog>,
    pub metrics: Arc<Metrics>,
    pub request_ids: RequestIds,
}

impl Pipeline {
    /// Answers one request for a frontend. It runs to its end even if the client hangs up, so that nothing is left halfway or
    /// without its record.
    pub async fn answer<F: Frontend>(&self, frontend: &F, request: Request) -> Response {
        let begun = Instant::now();
        let named = frontend.route(request.method().as_str(), request.uri());
        let route = named.as_ref().ok().map(|matched| matched.route);
        let request_id = self.request_ids.next();
        let span = trace::span(&request, route, &request_id);
        let answering = self.answer_named(frontend, named, request.into_parts(), &request_id);
        let mut response = in_request(request_id.clone(), answering).instrument(span.clone()).await;
        trace::answered(&span, response.status());
        self.add_headers(&mut response, &request_id);
        self.metrics.request(route.map(|route| route.name), response.status().as_u16(), begun.elapsed());
        response
    }

    /// The answer to a request beyond those that its connection may have under way.
    pub fn overloaded(&self, frontend: &impl Frontend) -> Response {
        let what = "this connection has too many requests under way, those included that were given up";
        refuse(frontend, &AppError::unavailable(what, "requests of one connection").into())
    }

    async fn answer_named<F: Frontend>(
        &self,
        frontend: &F,
        named: Result<Matched<F::Endpoint>, RequestError>,
        request: (Parts, Body),
        request_id: &str,
    ) -> Response {
        let Some(Peer(peer)) = request.0.extensions.get::<Peer>().copied() else {
            return refuse(frontend, &AppError::internal("a request without a peer").into());
        };
        let client = client_address(peer.ip(), &request.0.headers, &self.proxies);
        let known = client.as_ref().copied().unwrap_or(peer.ip());
        let audit = AuditContext::of_request(Arc::clone(&self.audit_log), request_id.to_owned(), known);
        let token = frontend.token(&request.0.headers);
        let is_http1 = request.0.version < Version::HTTP_2;
        let mut call = Call::new(Arc::clone(&self.guard), known, audit, token, request);
        let route = named.map(|matched| call.name(matched));
        if let Ok(probe) = &route
            && probe.is_probe()
        {
            let answered = frontend.answer(probe.endpoint, &mut call).await;
            return answered.unwrap_or_else(|error| refuse(frontend, &error));
        }
        let answered = match client {
            Ok(_) => request::scope(self.admit(frontend, route, &mut call)).await,
            Err(error) => Err(error.into()),
        };
        // An unread body ends an HTTP/1 connection, and the client must not send its next request there.
        let closes = is_http1 && !call.drain_body().await;
        let mut response = self.record(frontend, call, answered).await;
        if closes {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    async fn admit<F: Frontend>(
        &self,
        frontend: &F,
        route: Result<&'static Route<F::Endpoint>, RequestError>,
        call: &mut Call,
    ) -> Result<Response, RequestError> {
        let route = match route {
            Ok(route) => route,
            Err(unrouted) => {
                self.check_lockout(None, call)?;
                return Err(unrouted);
            }
        };
        let started_at = self.replica.applied_index();
        self.make_fresh(route, frontend.takes_foreign_index(), call).await?;
        self.check_lockout(Some(route.admission), call)?;
        let mut answered = self.run_handler(frontend, route.endpoint, call).await;
        let kind = ResultKind::of(&answered, call);
        if self.must_restart(kind, started_at).await? {
            request::set_basis(Basis::Current);
            call.audit.restart();
            answered = self.run_handler(frontend, route.endpoint, call).await;
        }
        if matches!(&answered, Err(RequestError::App(error)) if error.may_be_guess()) {
            self.guard.lockouts.record_failure(call.client);
        }
        answered
    }

    async fn run_handler<F: Frontend>(
        &self,
        frontend: &F,
        endpoint: F::Endpoint,
        call: &mut Call,
    ) -> Result<Response, RequestError> {
        if call.used_token.is_none() && frontend.spends_token_use(endpoint) {
            call.used_token = self.guard.access.count_use(call.token.as_deref(), call.client).await?;
        }
        let answered = AssertUnwindSafe(frontend.answer(endpoint, call)).catch_unwind().await;
        answered.unwrap_or_else(|_| Err(AppError::internal("a handler panicked").into()))
    }

    /// Of a client that is locked out, only what can't be a guess is listened to: many may share its address.
    fn check_lockout(&self, admission: Option<Admission>, call: &Call) -> Result<(), AppError> {
        let Guard { access, lockouts, .. } = &*self.guard;
        let Err(locked_out) = lockouts.check(call.client) else { return Ok(()) };
        let is_served = match admission {
            Some(Admission::Guess) => false,
            Some(Admission::Credentials) => true,
            Some(Admission::Address) if access.reads_by_address(call.client) && call.names_own_host() => true,
            _ => access.is_beyond_guessing(call.token.as_deref(), call.client)?,
        };
        if is_served { Ok(()) } else { Err(locked_out) }
    }

    /// Records how it ended. Without the record nothing leaves.
    async fn record(
        &self,
        frontend: &impl Frontend,
        mut call: Call,
        answered: Result<Response, RequestError>,
    ) -> Response {
        // A frontend may have another status for an error than what it was.
        let outcome = outcome_of(answered.as_ref().map_or_else(RequestError::status, Response::status));
        let response = answered.unwrap_or_else(|error| refuse(frontend, &error));
        let completion = Completion { status: Some(response.status().as_u16()), outcome };
        match call.audit.finish(completion).await {
            Ok(()) => response,
            Err(error) => {
                self.metrics.unrecorded();
                let message = "the audit log can't be written; nothing is revealed";
                refuse(frontend, &AppError::unavailable(message, error).into())
            }
        }
    }

    fn add_headers(&self, response: &mut Response, request_id: &str) {
        let headers = response.headers_mut();
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        // Read now that the answer is made, so that it is never lower than what the answer shows.
        headers.insert(X_VAULT_INDEX, HeaderValue::from(self.replica.applied_index()));
        if self.replica.supports_conditions() == Ok(true) {
            idempotency::advertise(headers);
        }
        if let Ok(value) = HeaderValue::from_str(request_id) {
            headers.insert(X_REQUEST_ID, value);
        }
    }
}

impl Call {
    /// Tells the audit log what is asked for, whether or not it will be let in.
    fn name<E: 'static>(&mut self, Matched { route, parameter }: Matched<E>) -> &'static Route<E> {
        self.audit.asks(route.action, route.success);
        // The caller hasn't shown who it is yet: what no name could be isn't written down, or strangers could fill the log.
        if !parameter.is_empty() && parameter.bytes().all(|byte| byte.is_ascii_graphic()) {
            self.audit.about(&parameter);
        }
        self.parameter = parameter;
        self.takes_consistency = route.freshness.takes_consistency();
        route
    }
}

fn client_address(peer: IpAddr, headers: &HeaderMap, proxies: &ProxyTrust) -> Result<IpAddr, AppError> {
    let forwarded: Vec<&[u8]> = headers.get_all(X_FORWARDED_FOR).iter().map(HeaderValue::as_bytes).collect();
    resolve(peer, &forwarded, proxies)
        .map_err(|_| AppError::Denied { message: "X-Forwarded-For can't be read" })
}

fn outcome_of(status: StatusCode) -> Outcome {
    match status {
        // A form is answered by the way to the page that shows what came of it.
        status if status.is_success() || status.is_redirection() => Outcome::Ok,
        StatusCode::UNAUTHORIZED => Outcome::Unauthenticated,
        StatusCode::FORBIDDEN => Outcome::Denied,
        StatusCode::NOT_FOUND => Outcome::NotFound,
        StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED => Outcome::Conflict,
        StatusCode::PAYLOAD_TOO_LARGE => Outcome::TooLarge,
        StatusCode::TOO_MANY_REQUESTS => Outcome::LockedOut,
        StatusCode::SERVICE_UNAVAILABLE => Outcome::Unavailable,
        status if status.is_server_error() => Outcome::Error,
        _ => Outcome::Invalid,
    }
}
