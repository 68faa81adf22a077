//! What somebody has to see to.

use askama::Template;
use hyperion_vault_core::time::Timestamp;

use super::Frame;
use crate::filters;
use crate::html::{self, Extent, Html, RenderError, Screen};

/// `GET /ui/attention`: the page of the vault's health asks for it each 30 s. Nobody did anything by that, so that it
/// keeps no session alive.
#[derive(Template)]
#[template(path = "attention.html")]
pub struct Attention {
    pub frame: Frame,
    /// What fails first.
    pub concerns: Vec<Concern>,
    pub may_back_up: bool,
}

/// Each comes with the way out.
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
    /// One more silent node, and nothing can be changed.
    NoneToSpare,
    /// Policies exist, but the native API serves reads without a token.
    TokenlessReads,
    ClockOff {
        node: u64,
        skew_ms: i64,
    },
    /// This node: key management doesn't answer, the disk is full, or whatever else serving takes.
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
    /// Whether something fails, or only will.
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
