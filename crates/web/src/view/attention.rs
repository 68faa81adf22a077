//! Alerts on the Health page.

use askama::Template;
use hyperion_vault_app::engines::ExpiringIssuer;
use hyperion_vault_core::time::Timestamp;

use super::Frame;
use crate::filters;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// `GET /ui/attention`, polled by the Health page every 30 seconds. Polling does not extend the session.
#[derive(Template)]
#[template(path = "attention.html")]
pub struct Attention {
    pub frame: Frame,
    /// In display order.
    pub alerts: Vec<Alert>,
    pub may_back_up: bool,
}

/// A condition that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Alert {
    RotationFailing {
        /// The path of the secret's mount.
        mount: String,
        secret: String,
        reason: String,
        since: Timestamp,
        next_attempt_at: Timestamp,
    },
    /// Revocations and rotations in databases wait, after a restore into another cluster.
    LeasesPaused {
        may_resume: bool,
    },
    RevocationsOverdue {
        count: u64,
    },
    /// Scheduled work of engines has not finished, such as rotating a key or a static role.
    DeadlinesOverdue {
        count: u64,
    },
    IssuerExpiring(ExpiringIssuer),
    TokenExpiring {
        token: String,
        at: Timestamp,
        used_at: Option<Timestamp>,
    },
    NodeUnreachable {
        node: u64,
        address: String,
        /// `None` if it has not responded since this node started.
        since: Option<Timestamp>,
    },
    /// The cluster cannot lose another voter and still have a quorum.
    QuorumAtRisk,
    CommitsFailing,
    DiskNearlyFull {
        node: u64,
    },
    NodeImpaired {
        node: u64,
        description: &'static str,
    },
    KmsUnusable {
        node: u64,
        is_leader: bool,
    },
    SlowLink {
        node: u64,
        round_trip_ms: u64,
    },
    NodeLagging {
        node: u64,
        entries: u64,
    },
    /// Policies exist, but the native API serves reads without a token.
    TokenlessReads,
    ClockSkew {
        node: u64,
        skew_ms: i64,
    },
    /// This node's readiness check fails, for example because the KMS is unavailable or the disk is full.
    NotReady {
        reason: String,
    },
    /// The KMS refuses to unwrap a stored key for this node.
    KeyUnreadable {
        reason: String,
    },
    BackupStale {
        last_at: Option<Timestamp>,
    },
    AuditBroken {
        node: u64,
    },
}

impl Alert {
    /// Whether this is a failure rather than a warning.
    pub(super) fn is_failing(&self) -> bool {
        !matches!(
            self,
            Alert::TokenExpiring { .. }
                | Alert::IssuerExpiring(_)
                | Alert::QuorumAtRisk
                | Alert::SlowLink { .. }
                | Alert::NodeLagging { .. }
                | Alert::TokenlessReads
                | Alert::ClockSkew { .. }
                | Alert::BackupStale { .. }
        )
    }
}

pub(super) fn heading(count: usize) -> String {
    match count {
        0 => "Nothing needs attention".to_owned(),
        1 => "1 issue needs attention".to_owned(),
        many => format!("{many} issues need attention"),
    }
}

impl Attention {
    fn heading(&self) -> String {
        heading(self.alerts.len())
    }
}

impl View for Attention {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
