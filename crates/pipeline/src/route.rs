//! Route metadata used by the pipeline.

use hyperion_vault_audit::Action;
use hyperion_vault_core::mount::Mount;

/// An HTTP method and path, with their access and consistency requirements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route<E> {
    pub endpoint: E,
    /// The label in metrics and traces. It must stay stable, because dashboards and alerts refer to it.
    pub name: &'static str,
    pub method: &'static str,
    /// The path template. Traces use it because actual paths contain secret names.
    pub path: &'static str,
    /// The HTTP status on success.
    pub success: u16,
    pub freshness: Freshness,
    pub admission: Admission,
    /// The action recorded in the audit log.
    pub action: Action,
}

impl<E> Route<E> {
    /// Whether this is a health probe, which is exempt from lockouts and auditing.
    #[must_use]
    pub fn is_probe(&self) -> bool {
        self.admission == Admission::Probe
    }
}

/// The read consistency that an endpoint requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// The state is used only to authenticate a token, if there is one.
    Unneeded,
    /// The endpoint uses the applied state and does not accept `?consistency=`.
    Applied,
    /// Selected by `?consistency=`. Defaults to the server's setting.
    Configurable,
    /// Like `Configurable`, for CA certificates and published keys, which a node serves however long it is cut off.
    Published,
    /// Selected by `?consistency=`. Defaults to linearizable.
    Latest,
    /// Like `Configurable`, for an endpoint that computes its result from the local state whatever its method.
    Local,
}

impl Freshness {
    /// Whether the endpoint takes `?consistency=`.
    #[must_use]
    pub fn takes_consistency(self) -> bool {
        matches!(self, Freshness::Configurable | Freshness::Published | Freshness::Latest | Freshness::Local)
    }
}

/// How a route authenticates callers, which determines how a lockout affects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// An unauthenticated health probe.
    Probe,
    /// Requires a token. Unguessable tokens are accepted even from a locked-out address.
    Token,
    /// The client's address may be sufficient, in which case lockouts do not apply.
    Address,
    /// A login or share with signed or random credentials, which cannot be guessed. Lockouts do not apply.
    Credentials,
    /// The response reveals whether a guess is correct, so locked-out addresses are always rejected.
    Guess,
}

/// The result of routing a request.
pub struct MatchedRoute<E: 'static> {
    pub route: &'static Route<E>,
    /// The path parameter, percent-decoded but not validated. Empty if the route has none.
    pub parameter: String,
    /// The mount that the path selects.
    pub mount: Mount,
}
