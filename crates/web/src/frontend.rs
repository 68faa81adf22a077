//! The web UI's `Frontend` implementation: request dispatch and error pages.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures::future::BoxFuture;
use hyperion_vault_app::audit_heads::AuditHeads;
use hyperion_vault_app::audit_trails::AuditTrails;
use hyperion_vault_app::authentication::LockoutGuard;
use hyperion_vault_app::backup::Backups;
use hyperion_vault_app::cluster::Cluster;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::Logins;
use hyperion_vault_app::policies::Policies;
use hyperion_vault_app::readiness::Readiness;
use hyperion_vault_app::rewrap::RewrapPasses;
use hyperion_vault_app::roles::Roles;
use hyperion_vault_app::secrets::Secrets;
use hyperion_vault_app::service_tokens::ServiceTokens;
use hyperion_vault_app::shares::Shares;
use hyperion_vault_app::tokens::Tokens;
use hyperion_vault_audit::AuditLog;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_pipeline::{Call, Frontend, Matched, RequestError, ShownToken};

use crate::answer::{self, extent, screen};
use crate::endpoints::{self, Endpoint};
use crate::failure::{Answered, Failure, kind_of};
use crate::handler::sign_in;
use crate::html::Extent;
use crate::notice::{self, Notice};
use crate::router;
use crate::session;
use crate::view::{Trouble, TroubleAlone};

/// The web UI frontend and the application services that its handlers call.
pub struct Page {
    pub secrets: Arc<Secrets>,
    pub shares: Shares,
    pub roles: Roles,
    pub policies: Policies,
    pub tokens: Tokens,
    pub service_tokens: ServiceTokens,
    pub logins: Arc<Logins>,
    pub cluster: Cluster,
    pub rewrap_passes: RewrapPasses,
    pub backups: Arc<Backups>,
    /// The local node's audit log.
    pub audit_log: Arc<AuditLog>,
    pub audit_trails: AuditTrails,
    pub audit_heads: AuditHeads,
    pub lockouts: Arc<LockoutGuard>,
    pub readiness: Readiness,
    /// Randomness for generated values and OIDC nonces.
    pub entropy: Arc<dyn Entropy>,
    pub node_id: u64,
    /// Whether this process terminates TLS.
    pub has_tls: bool,
    pub failures: Failures,
}

/// Cached failure count for the navigation badge, so that it need not be computed for every page.
#[derive(Debug, Clone, Default)]
pub struct Failures(Arc<AtomicU64>);

impl Failures {
    pub(crate) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn note(&self, count: usize) {
        self.0.store(count as u64, Ordering::Relaxed);
    }
}

impl Page {
    /// Whether `path` belongs to the web UI.
    #[must_use]
    pub fn answers(path: &str) -> bool {
        matches!(path, "/" | "/ui") || path.starts_with("/ui/")
    }

    /// Whether the browser's connection is a safe one, here or at a proxy. Whoever says so falsely keeps nobody's cookie but
    /// their own from being sent.
    pub(crate) fn is_secure(&self, headers: &HeaderMap) -> bool {
        self.has_tls || headers.get("x-forwarded-proto").is_some_and(|proto| proto == "https")
    }

    /// Redirects to `address` with a flash message.
    pub(crate) fn done(&self, call: &Call, notice: &Notice, address: &str) -> Answered {
        let mut response = answer::see(address)?;
        answer::set_cookie(&mut response, &notice.cookie(self.is_secure(&call.headers)))?;
        Ok(response)
    }

    /// Clears the flash cookie so that its message is displayed only once.
    fn without_notice(&self, call: &Call, mut response: Response) -> Answered {
        let was_told = session::cookie(&call.headers, notice::COOKIE).is_some();
        if was_told && response.status().is_success() && !response.headers().contains_key("set-cookie") {
            answer::set_cookie(&mut response, &Notice::gone(self.is_secure(&call.headers)))?;
        }
        Ok(response)
    }

    /// Renders an error page. The pipeline does not see the error afterwards, so failed authentication is counted
    /// towards a lockout here.
    fn trouble(&self, failure: &Failure, call: &mut Call) -> Result<Response, RequestError> {
        let told = match failure {
            Failure::Request(RequestError::App(error @ AppError::Unauthenticated { .. })) => {
                if error.may_be_guess() {
                    call.judge_guess(false)?;
                }
                sign_in::instead(self, call)
            }
            _ => self.in_place(failure, call),
        };
        let response = told.map_err(AppError::internal)?;
        Ok(if let Failure::Request(error) = failure { error.complete(response) } else { response })
    }

    fn in_place(&self, failure: &Failure, call: &mut Call) -> Answered {
        let (status, kind, request_id) =
            (failure.status(), failure.kind(), call.audit.request_id().to_owned());
        match self.visitor(call) {
            Ok(visitor) => screen(
                status,
                &Trouble { frame: visitor.frame(call), kind, request_id },
                extent(&call.headers),
            ),
            Err(_) => screen(status, &TroubleAlone { kind, request_id }, Extent::Page),
        }
    }
}

impl Frontend for Page {
    type Endpoint = Endpoint;

    fn route(&self, method: &str, target: &Uri) -> Result<Matched<Endpoint>, RequestError> {
        router::resolve(method, target.path())
    }

    fn token(&self, headers: &HeaderMap) -> Option<ShownToken> {
        session::token(headers)
    }

    fn answer<'a>(
        &'a self,
        endpoint: Endpoint,
        call: &'a mut Call,
    ) -> BoxFuture<'a, Result<Response, RequestError>> {
        Box::pin(async move {
            let answered = match endpoints::answer(self, endpoint, call).await {
                Ok(response) => self.without_notice(call, response),
                Err(failure) => Err(failure),
            };
            answered.or_else(|failure| self.trouble(&failure, call))
        })
    }

    /// Renders an error raised outside a handler, where no session is available.
    fn error(&self, error: &RequestError) -> Response {
        let request_id = String::new();
        let told = match error {
            RequestError::App(AppError::LockedOut { retry_after }) => sign_in::locked_out(self, *retry_after),
            error => screen(error.status(), &TroubleAlone { kind: kind_of(error), request_id }, Extent::Page),
        };
        told.unwrap_or_else(|_| Response::new("Internal error".into()))
    }
}
