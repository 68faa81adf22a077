//! Alerts on the Health page.

use askama::Template;
use hyperion_vault_core::time::Timestamp;

use super::Frame;
use crate::filters;
use crate::html::{self, Extent, Html, RenderError, Screen};

/// `GET /ui/attention`, polled by the Health page every 30 seconds. Polling does not extend the session.
#[derive(Template)]
#[template(path = "attention.html")]
pub struct Attention {
    pub frame: Frame,
    /// Failures come before warnings.
    pub concerns: Vec<Concern>,
    pub may_back_up: bool,
}

/// A condition that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concern {
    RotationFails {
        secret: String,
        reason: String,
        since: Timestamp,
        next_attempt_at: Timestamp,
    },
    TokenEnds {
        token: String,
        at: Timestamp,
        used_at: Option<Timestamp>,
    },
    NodeSilent {
        node: u64,
        address: String,
        since: Timestamp,
    },
    /// The cluster cannot lose another voter and still have a quorum.
    NoneToSpare,
    /// Policies exist, but the native API serves reads without a token.
    TokenlessReads,
    ClockOff {
        node: u64,
        skew_ms: i64,
    },
    /// This node's readiness check fails, for example because the KMS is unavailable or the disk is full.
    NotReady {
        reason: String,
    },
    BackupOld {
        last_at: Option<Timestamp>,
    },
    AuditBroken {
        node: u64,
    },
}

impl Concern {
    /// Whether this is a failure rather than a warning.
    pub(super) fn fails(&self) -> bool {
        !matches!(
            self,
            Concern::TokenEnds { .. }
                | Concern::NoneToSpare
                | Concern::TokenlessReads
                | Concern::ClockOff { .. }
                | Concern::BackupOld { .. }
        )
    }
}

pub(super) fn heading(count: usize) -> String {
    match count {
        0 => "Nothing needs attention".to_owned(),
        1 => "1 thing needs attention".to_owned(),
        many => format!("{many} things need attention"),
    }
}

impl Attention {
    fn heading(&self) -> String {
        heading(self.concerns.len())
    }
}

impl Screen for Attention {
    fn render(&self, _: Extent) -> Result<Html, RenderError> {
        html::html(self)
    }
}
