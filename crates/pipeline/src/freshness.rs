//! Keeps requests from acting on stale state: before the token is checked, and again after a handler whose result is not
//! conclusive.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::Response;
use hyperion_vault_app::error::{AppError, Unavailability};
use hyperion_vault_app::state::replica::request::{self, Basis};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::state::table::meta;

use crate::call::Call;
use crate::error::RequestError;
use crate::frontend::Frontend;
use crate::pipeline::Pipeline;
use crate::query::{parse_number, single};
use crate::route::{Freshness, Route};
use crate::strategy::{Strategy, ignores_staleness, is_served_below_floor};

/// In a response, the node's applied log index. In a request, the minimum index required.
pub(crate) const X_VAULT_INDEX: HeaderName = HeaderName::from_static("x-vault-index");

/// How long to wait for the index in [`X_VAULT_INDEX`]. A healthy follower lags by only milliseconds.
const INDEX_WAIT_MAX: Duration = Duration::from_secs(2);

const TOO_STALE: &str = "this node has been out of touch with a quorum for longer than VAULT_READ_STALENESS_MAX_SECS, and \
    may have missed revocations; try another node, restore the quorum, or run `hyperion-vault cluster recover`";

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Consistency {
    /// Reads this node's state, which may be stale.
    #[default]
    Local,
    /// Observes every write that was acknowledged before the read began.
    Linearizable,
}

impl Consistency {
    /// Parses the name used in settings and query strings.
    #[must_use]
    pub fn parse(level: &str) -> Option<Consistency> {
        match level {
            "local" => Some(Consistency::Local),
            "linearizable" => Some(Consistency::Linearizable),
            _ => None,
        }
    }
}

impl Pipeline {
    /// Waits until the local state is as current as the route and the request require.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] or [`AppError::Behind`] on timeout, and [`AppError::Invalid`] for a malformed index or
    /// consistency level.
    pub(crate) async fn ensure_freshness<F: Frontend>(
        &self,
        frontend: &F,
        route: &Route<F::Endpoint>,
        call: &mut Call,
    ) -> Result<(), AppError> {
        let freshness = route.freshness;
        if freshness == Freshness::Unneeded && !call.has_token() {
            request::set_basis(Basis::LocalOnly);
            return Ok(());
        }
        let default = if freshness == Freshness::Latest {
            Some(Consistency::Linearizable)
        } else {
            self.read_consistency
        };
        let requested = call.take_consistency()?;
        let index = match requested_index(&call.headers) {
            Err(_) if frontend.ignores_invalid_index() => None,
            parsed => parsed?,
        };
        self.replica.check_prepared().map_err(|reason| AppError::unavailable(reason.clone(), reason))?;
        self.ensure_floor(route).await?;
        if let Some(index) = index {
            self.replica.wait_applied(index, INDEX_WAIT_MAX).await?;
        }
        let strategy = match Strategy::of(route) {
            Strategy::LocalFirst | Strategy::CatchUp if requested == Some(Consistency::Local) => {
                Strategy::Local
            }
            strategy if self.read_consistency == Some(Consistency::Local) => strategy,
            _ => Strategy::reading_from_leader(route),
        };
        let staleness_max = self.read_staleness_max.filter(|_| !ignores_staleness(route));
        let basis =
            if freshness.takes_consistency() && requested.or(default) == Some(Consistency::Linearizable) {
                self.replica.barrier().await?;
                Basis::Current
            } else {
                self.establish_basis(strategy, staleness_max, call).await?
            };
        request::set_basis(basis);
        call.buffers_body = basis != Basis::Current;
        Ok(())
    }

    /// Refuses most routes while the cluster's feature level, as far as this node has applied it, is below the floor.
    pub(crate) async fn ensure_floor<E>(&self, route: &Route<E>) -> Result<(), AppError> {
        if self.replica.has_floor()? {
            return Ok(());
        }
        // Boxed, to keep the future of other requests small.
        Box::pin(self.replica.wait_for_floor()).await?;
        if is_served_below_floor(route) { Ok(()) } else { self.replica.check_floor() }
    }

    async fn establish_basis(
        &self,
        strategy: Strategy,
        staleness_max: Option<Duration>,
        call: &mut Call,
    ) -> Result<Basis, AppError> {
        if self.replica.is_single_node() {
            return Ok(Basis::Current);
        }
        let client = call.client;
        let allows_chosen = || self.guard.lockouts.allows_bootstrap_token(client);
        let token_needs_current =
            self.guard.access.needs_current_state(call.token.as_ref(), allows_chosen)?;
        match strategy {
            Strategy::Optimistic if !token_needs_current => {
                Ok(Basis::Optimistic { settings_revision: meta::settings_revision(&*self.replica.view())? })
            }
            Strategy::Optimistic | Strategy::Barrier => self.replica.barrier().await.map(|()| Basis::Current),
            _ => self.read_basis(strategy, staleness_max, token_needs_current, call).await,
        }
    }

    async fn read_basis(
        &self,
        strategy: Strategy,
        staleness_max: Option<Duration>,
        token_needs_current: bool,
        call: &mut Call,
    ) -> Result<Basis, AppError> {
        let is_too_stale = || staleness_max.is_some_and(|limit| self.replica.staleness() > limit);
        let catches_up = matches!(strategy, Strategy::CatchUp | Strategy::FollowLeader);
        if !catches_up && !token_needs_current && !is_too_stale() {
            return Ok(if strategy == Strategy::LocalFirst { Basis::Local } else { Basis::LocalOnly });
        }
        let mut caught_up = self.replica.catch_up().await;
        if strategy == Strategy::FollowLeader && !matches!(caught_up, Ok(true)) {
            match self.replica.retry_catch_up().await {
                Ok(true) => caught_up = Ok(true),
                Err(behind) if !is_too_stale() => return Err(behind),
                _ => {}
            }
        }
        call.is_unconfirmed = strategy != Strategy::Local && !matches!(caught_up, Ok(true));
        match caught_up {
            Ok(true) => Ok(Basis::Current),
            _ if is_too_stale() => Err(AppError::unavailable_because(
                Unavailability::Quorum,
                TOO_STALE,
                "staleness bound exceeded",
            )),
            Err(behind) if token_needs_current => Err(behind),
            Err(_) => Ok(Basis::Local),
            Ok(false) => Ok(Basis::LocalOnly),
        }
    }

    /// Catches up if the handler's result may be due to stale state, and returns whether the handler must run again. That
    /// never happens after a change was applied, which makes the basis current.
    ///
    /// `started_at` is the applied index from before the basis was established.
    pub(crate) async fn must_restart(
        &self,
        result: ResultKind,
        started_at: u64,
        call: &mut Call,
    ) -> Result<bool, AppError> {
        match request::basis() {
            Some(Basis::Rejected) => return self.replica.barrier().await.map(|()| true),
            Some(Basis::Optimistic { .. }) if result != ResultKind::Final => self.replica.barrier().await?,
            Some(Basis::Local) if result == ResultKind::Miss => {
                call.is_unconfirmed = !self.replica.catch_up().await?;
                if call.is_unconfirmed {
                    return Ok(false);
                }
            }
            _ => return Ok(false),
        }
        Ok(self.replica.applied_index() != started_at)
    }
}

/// How a handler's result depends on the state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResultKind {
    /// A malformed request, a token that was never issued, or a server error: newer state would not help.
    Final,
    /// Something was not found or not permitted.
    Miss,
    Other,
}

impl ResultKind {
    pub(crate) fn of(result: &Result<Response, RequestError>, call: &Call) -> ResultKind {
        let status = match result {
            Ok(response) => response.status(),
            Err(RequestError::App(AppError::Unauthenticated { .. })) if !call.has_token() => {
                return ResultKind::Final;
            }
            Err(RequestError::App(AppError::Rejected(ErrorCode::Unresolved, _))) => return ResultKind::Miss,
            Err(error @ RequestError::App(cause)) if !cause.may_be_guess() => error.status(),
            Err(_) => return ResultKind::Final,
        };
        match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => ResultKind::Miss,
            status if status.is_server_error() => ResultKind::Final,
            _ => ResultKind::Other,
        }
    }
}

fn requested_index(headers: &HeaderMap) -> Result<Option<u64>, AppError> {
    if !headers.contains_key(X_VAULT_INDEX) {
        return Ok(None);
    }
    let index = single(headers, &X_VAULT_INDEX)
        .and_then(|value| std::str::from_utf8(value).ok())
        .and_then(|value| parse_number(value.trim()));
    let malformed =
        || AppError::Invalid("X-Vault-Index must be a single number from an earlier response".to_owned());
    index.map(Some).ok_or_else(malformed)
}
