//! Runs the processing steps of a request in order.

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONNECTION, HeaderName, X_CONTENT_TYPE_OPTIONS};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use futures::FutureExt;
use hyperion_vault_api::cluster::STALE_HEADER;
use hyperion_vault_app::access::logins::Logins;
use hyperion_vault_app::error::{AppError, Unavailability};
use hyperion_vault_app::limits::memory::{self, MemoryBudget};
use hyperion_vault_app::limits::rate_limits::RateLimits;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_app::state::replica::request::{self, Basis};
use hyperion_vault_audit::{Action, AuditContext, AuditError, AuditLog, Completion, Outcome};
use hyperion_vault_core::client_address::{ProxyTrust, resolve};
use hyperion_vault_http::serve::Peer;
use hyperion_vault_telemetry::metrics::Metrics;
use hyperion_vault_telemetry::request_id::{RequestIds, in_request};
use tokio::time::Instant;
use tracing::Instrument;

use crate::call::Call;
use crate::caller::Guard;
use crate::error::{ErrorOnly, RequestError, error_response};
use crate::freshness::{Consistency, ResultKind, X_VAULT_INDEX};
use crate::frontend::Frontend;
use crate::memory::reserved_until_sent;
use crate::quota::Quota;
use crate::route::{MatchedRoute, Route};
use crate::trace;

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const X_FORWARDED_FOR: &str = "x-forwarded-for";

pub struct Pipeline {
    pub guard: Arc<Guard>,
    pub logins: Arc<Logins>,
    /// The proxies whose `X-Forwarded-For` header is trusted.
    pub proxies: ProxyTrust,
    pub replica: Arc<Replica>,
    pub rate_limits: RateLimits,
    /// The default for reads without `?consistency=`. If `None`, they catch up with the leader if one answers.
    pub read_consistency: Option<Consistency>,
    /// Reads fail once this node's state may be older than this.
    pub read_staleness_max: Option<Duration>,
    pub audit_log: Arc<AuditLog>,
    pub memory: Arc<MemoryBudget>,
    pub metrics: Arc<Metrics>,
    pub request_ids: RequestIds,
}

impl Pipeline {
    /// Handles one request. The future must run to completion even if the client disconnects, so that no operation is
    /// left unfinished or unaudited.
    pub async fn handle<F: Frontend>(&self, frontend: &F, request: Request) -> Response {
        let started = Instant::now();
        let routing = frontend.route(request.method().as_str(), request.uri());
        let route = routing.as_ref().ok().map(|matched| matched.route);
        let request_id = self.request_ids.next();
        let span = trace::span(&request, route, &request_id);
        // Pinned here, so that the large future is not copied into each wrapper.
        let handling = pin!(self.handle_routed(frontend, routing, request.into_parts(), &request_id));
        let mut response = in_request(request_id.clone(), handling).instrument(span.clone()).await;
        trace::record_status(&span, response.status());
        self.add_headers(&mut response, &request_id);
        self.metrics.request(route.map(|route| route.name), response.status().as_u16(), started.elapsed());
        response
    }

    /// Builds the response for a request that exceeds its connection's concurrency limit.
    pub fn overloaded(&self, frontend: &impl Frontend) -> Response {
        let message = "too many requests in progress on this connection, including cancelled ones";
        error_response(
            frontend,
            &AppError::unavailable(message, "per-connection request limit reached").into(),
        )
    }

    /// Builds the response for a request whose connection exceeds a connection limit.
    pub fn too_many_connections(&self, frontend: &impl Frontend) -> Response {
        let message = "too many connections to this node, in total or from this address; reuse connections or try later";
        let error = AppError::unavailable_because(
            Unavailability::ConnectionLimit,
            message,
            "connection limit reached",
        );
        error_response(frontend, &error.into())
    }

    async fn handle_routed<F: Frontend>(
        &self,
        frontend: &F,
        routing: Result<MatchedRoute<F::Endpoint>, RequestError>,
        request: (Parts, Body),
        request_id: &str,
    ) -> Response {
        let Some(Peer(peer)) = request.0.extensions.get::<Peer>().copied() else {
            return error_response(frontend, &AppError::internal("request has no peer address").into());
        };
        let client = client_address(peer.ip(), &request.0.headers, &self.proxies);
        let address = client.as_ref().copied().unwrap_or(peer.ip());
        let audit = AuditContext::for_request(Arc::clone(&self.audit_log), request_id.to_owned(), address);
        let token = frontend.token(&request.0.headers);
        let (owner, may_be_session) = self.guard.access.classify(token.as_ref(), address);
        let memory = self.memory.account(owner);
        let mut call =
            Call::new(Arc::clone(&self.guard), address, audit, token, Arc::clone(&memory), request);
        let route = routing.map(|matched| call.set_route(matched));
        if let Ok(probe) = &route
            && probe.is_probe()
        {
            let result = frontend.handle(probe.endpoint, &mut call).await;
            return result.unwrap_or_else(|error| error_response(frontend, &error));
        }
        let mut quota = Quota::default();
        let result = match quota.begin(self, frontend, route.as_deref().ok(), &mut call).and(client) {
            Ok(_) => {
                let admitted = pin!(self.admit(frontend, route, may_be_session, &mut call));
                Arc::clone(&memory).scope(request::scope(quota.scope(admitted))).await
            }
            Err(error) => Err(error.into()),
        };
        let result = quota.finish(self, &mut call, result);
        let result = result.and_then(|response| call.admit_response(response));
        // An unread body ends an HTTP/1 connection, and the client must not send its next request there.
        let closes = call.is_http1 && !call.drain_body().await;
        let is_unconfirmed = call.is_unconfirmed;
        let mut response = self.record(frontend, call, result).await;
        if is_unconfirmed {
            response.headers_mut().insert(STALE_HEADER, HeaderValue::from_static("true"));
        }
        quota.add_headers(&mut response);
        if closes {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        reserved_until_sent(response, memory).await
    }

    async fn admit<F: Frontend>(
        &self,
        frontend: &F,
        route: Result<&'static Route<F::Endpoint>, RequestError>,
        may_be_session: bool,
        call: &mut Call,
    ) -> Result<Response, RequestError> {
        let route = match route {
            Ok(route) => route,
            Err(error) => {
                call.check_lockout(None)?;
                return Err(error);
            }
        };
        let started_at = self.replica.applied_index();
        match self.ensure_freshness(frontend, route, call).await {
            Err(error) if error.is_unavailability() => {
                return frontend.unavailable(route.endpoint, call, error.into()).await;
            }
            other => other?,
        }
        let route = self.reroute(frontend, route, call).await?;
        if may_be_session {
            self.drop_ended_session(call).await?;
        }
        // Waiting after the check would let queued guesses through a lockout that began meanwhile.
        call.reserve_listing(route).await?;
        call.check_lockout(Some(route.admission))?;
        let mut result = self.run_handler(frontend, route.endpoint, call).await;
        let kind = ResultKind::of(&result, call);
        if self.must_restart(kind, started_at, call).await? {
            request::set_basis(Basis::Current);
            call.audit.restart();
            let route = self.reroute(frontend, route, call).await?;
            call.check_lockout(Some(route.admission))?;
            result = self.run_handler(frontend, route.endpoint, call).await;
        }
        if let Err(RequestError::App(error)) = &result {
            call.record_failure(error)?;
        }
        result.map(crate::notices::attach)
    }

    /// Continues without the token if it is a session that the directory no longer justifies.
    async fn drop_ended_session(&self, call: &mut Call) -> Result<(), AppError> {
        if let Some(login) = self.guard.access.session_login(call.token.as_ref(), call.client)
            && !Box::pin(self.logins.admits_session(&login)).await?
        {
            call.audit.actor(login.identity.as_str());
            call.token = None;
        }
        Ok(())
    }

    /// Returns the route according to the current mount table, with the state as fresh as that route requires.
    async fn reroute<F: Frontend>(
        &self,
        frontend: &F,
        first: &'static Route<F::Endpoint>,
        call: &mut Call,
    ) -> Result<&'static Route<F::Endpoint>, RequestError> {
        let Some(matched) = frontend.reroute(call.method.as_str(), call.target())? else { return Ok(first) };
        let route = call.set_route(matched);
        if !std::ptr::eq(route, first) {
            if request::basis() == Some(Basis::Current) {
                self.ensure_floor(route).await?;
            } else {
                self.ensure_freshness(frontend, route, call).await?;
            }
        }
        Ok(route)
    }

    async fn run_handler<F: Frontend>(
        &self,
        frontend: &F,
        endpoint: F::Endpoint,
        call: &mut Call,
    ) -> Result<Response, RequestError> {
        if call.used_token.is_none() && frontend.spends_token_use(endpoint) {
            call.used_token = self.guard.access.count_use(call.token.as_ref(), call.client).await?;
        }
        let result = AssertUnwindSafe(frontend.handle(endpoint, call)).catch_unwind().await;
        result.unwrap_or_else(|_| Err(AppError::internal("a handler panicked").into()))
    }

    /// Writes the audit record, and withholds the response if that fails.
    async fn record(
        &self,
        frontend: &impl Frontend,
        mut call: Call,
        result: Result<Response, RequestError>,
    ) -> Response {
        // Use the error's own status, because a frontend may map it to a different one.
        let outcome = audit_outcome(result.as_ref().map_or_else(RequestError::status, Response::status));
        let response = result.unwrap_or_else(|error| {
            let mut response = error_response(frontend, &error);
            if let Some((caller, denied)) = call.denial(&error) {
                if self.logins.would_new_login_help(&caller, denied) {
                    crate::notices::advise_login(&mut response);
                } else if let Some(advice) = frontend.advice(&call, &caller, denied) {
                    crate::notices::append(&mut response, &advice);
                }
            }
            response
        });
        let completion = Completion { status: Some(response.status().as_u16()), outcome };
        if call.memory.is_refused() {
            call.audit.detail(memory::EXHAUSTED);
        }
        let recorded = if call.is_refused_by(&response) {
            call.audit.finish_refused(completion).await
        } else {
            call.audit.finish(completion).await
        };
        match recorded {
            Ok(()) => response,
            Err(error) => {
                self.metrics.unrecorded();
                if matches!(error, AuditError::Reserved | AuditError::Leaving | AuditError::DirectoryGone) {
                    return error_response(frontend, &AppError::from(error).into());
                }
                let message = "the audit log can't be written, so the response is withheld";
                error_response(frontend, &AppError::unavailable(message, error).into())
            }
        }
    }

    fn add_headers(&self, response: &mut Response, request_id: &str) {
        let headers = response.headers_mut();
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        // Read after the handler has finished, so that the index covers everything in the response.
        headers.insert(X_VAULT_INDEX, HeaderValue::from(self.replica.applied_index()));
        if let Ok(value) = HeaderValue::from_str(request_id) {
            headers.insert(X_REQUEST_ID, value);
        }
    }
}

impl Call {
    /// Returns whether the request is known to have disclosed nothing and spent no use of a token. The status alone does
    /// not show that: a partly failed Transit batch returns plaintexts with a status of the caller's choice.
    fn is_refused_by(&self, response: &Response) -> bool {
        let status = response.status();
        let is_anonymous = self.audit.is_anonymous();
        // A permitted request that finds nothing was answered, not refused.
        let reads_by_address =
            self.audit.action() == Action::SecretRead && self.guard.access.allows_tokenless_read(self.client);
        let is_miss = status == StatusCode::NOT_FOUND && (!is_anonymous || reads_by_address);
        let is_error_only = response.extensions().get::<ErrorOnly>().is_some();
        self.used_token.is_none() && !is_miss && (is_error_only || (is_anonymous && status.is_client_error()))
    }

    /// Stores the matched route and sets the audit action, so that rejected requests are audited too.
    fn set_route<E: 'static>(
        &mut self,
        MatchedRoute { route, parameter, mount }: MatchedRoute<E>,
    ) -> &'static Route<E> {
        self.audit.set_action(route.action, route.success);
        // The caller is not authenticated yet. Record only printable ASCII, to limit how much it can add to the log.
        if !parameter.is_empty() && parameter.bytes().all(|byte| byte.is_ascii_graphic()) {
            self.audit.set_name(&parameter);
        }
        self.parameter = parameter;
        self.set_mount(mount);
        self.takes_consistency = route.freshness.takes_consistency();
        route
    }
}

fn client_address(peer: IpAddr, headers: &HeaderMap, proxies: &ProxyTrust) -> Result<IpAddr, AppError> {
    let forwarded: Vec<&[u8]> = headers.get_all(X_FORWARDED_FOR).iter().map(HeaderValue::as_bytes).collect();
    resolve(peer, &forwarded, proxies).map_err(|_| AppError::denied("invalid X-Forwarded-For header"))
}

fn audit_outcome(status: StatusCode) -> Outcome {
    match status {
        // Successful form submissions respond with a redirect.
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
