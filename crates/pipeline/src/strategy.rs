//! Chooses how a route is protected from stale state. Anything not known to be a read gets a barrier.

use hyperion_vault_audit::Action;

use crate::route::{Freshness, Route};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Concerns this node, and must respond promptly while the cluster is broken.
    Diagnostic,
    /// Reads the local state, because the client requested `consistency=local`.
    Local,
    /// Reads the local state, and catches up before reporting a miss or a denial.
    LocalFirst,
    /// Catches up first if there is a leader.
    CatchUp,
    /// Like `CatchUp`, but fails instead of reading stale state while the leader is reachable.
    FollowLeader,
    /// Writes without a barrier. The state machine refuses the write if it rests on stale state.
    Optimistic,
    /// Fails unless a barrier succeeds first.
    Barrier,
}

impl Strategy {
    /// Like [`Strategy::of`], but a read sees every acknowledged write, including revocations.
    pub(crate) fn reading_from_leader<E>(route: &Route<E>) -> Strategy {
        match Strategy::of(route) {
            strategy if reports_status(route) => strategy,
            // Encrypting and signing read no stored value, and stay local.
            Strategy::LocalFirst if route.freshness == Freshness::Local && !is_read(route) => {
                Strategy::LocalFirst
            }
            Strategy::LocalFirst | Strategy::CatchUp => Strategy::FollowLeader,
            strategy => strategy,
        }
    }

    pub(crate) fn of<E>(route: &Route<E>) -> Strategy {
        let is_read = is_read(route);
        // Forms of the web UI merge stored values in the handler, which the state machine can't validate.
        let is_api = route.path.starts_with("/v1/");
        match route.action {
            // The method says little about an engine's route: encrypting is a POST, and creating credentials a GET.
            Action::Engine(_) => match route.freshness {
                Freshness::Local => Strategy::LocalFirst,
                Freshness::Configurable | Freshness::Published => Strategy::CatchUp,
                _ => Strategy::Barrier,
            },
            Action::LogIn | Action::SessionBegin => Strategy::Barrier,
            Action::MetricsRead | Action::LockoutList | Action::LockoutLift => Strategy::Diagnostic,
            Action::ClusterRead if is_read => Strategy::Diagnostic,
            Action::SecretRead if is_read => Strategy::LocalFirst,
            Action::SecretBatchRead | Action::SecretVerify | Action::ToolHash | Action::ToolRandom => {
                Strategy::LocalFirst
            }
            Action::SecretCreate | Action::SecretUpdate | Action::SecretPatch if is_api => {
                Strategy::Optimistic
            }
            // Reads that are sent as POST.
            Action::SecretRead
            | Action::IdentityRead
            | Action::LeaseRead
            | Action::MountRead
            | Action::TokenRead
            | Action::TokenCapabilities
            | Action::ResponseLookUp
            | Action::ClusterRead
            | Action::BackupTake => Strategy::CatchUp,
            _ if is_read => Strategy::CatchUp,
            _ => Strategy::Barrier,
        }
    }
}

/// Whether a node answers however long it has been cut off.
pub(crate) fn ignores_staleness<E>(route: &Route<E>) -> bool {
    reports_status(route) || route.freshness == Freshness::Published
}

/// Whether an admin needs the route to log in, to find the members that hold the feature level back, or to remove them.
pub(crate) fn is_served_below_floor<E>(route: &Route<E>) -> bool {
    reports_status(route)
        || matches!(
            route.action,
            Action::LogIn
                | Action::SessionBegin
                | Action::SessionEnd
                | Action::SessionApprove
                | Action::SessionRedeem
                | Action::TokenRead
                | Action::TokenRevoke
                | Action::ClusterAddNode
                | Action::ClusterPromoteNode
                | Action::ClusterRemoveNode
                | Action::ClusterStepDown
        )
}

/// Whether an operator needs the route to find out why a node is behind.
fn reports_status<E>(route: &Route<E>) -> bool {
    route.is_probe() || route.action == Action::ProblemList || Strategy::of(route) == Strategy::Diagnostic
}

fn is_read<E>(route: &Route<E>) -> bool {
    matches!(route.method, "GET" | "HEAD" | "LIST")
}
