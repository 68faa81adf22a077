//! View model for the Health page.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Timestamp;

use super::frame::{self, Framed, Section};
use super::{Field, Findings, Frame, parts};
use crate::filters;
use crate::html::{Html, RenderError, RenderMode, View};

/// `GET /ui/health`.
///
/// Posts `retry=<secret>`, `lift=<address>`, `step_down=<node>`, `promote=<node>`, `remove=<node>`, `rewrap`,
/// `resume`, or `add_node` with `id` and `address` to the same URL. Posting to `/ui/backup` downloads a
/// backup. A problem's form posts `silence=<seconds>` or `accept` with `code`, or `unsilence=<code>`, and its `subject`.
#[derive(Template)]
#[template(path = "health.html")]
pub struct Health {
    pub frame: Frame,
    /// Why the last action failed.
    pub problem: Option<String>,
    pub findings: Findings,
    pub nodes: Vec<Node>,
    pub is_committing: bool,
    /// Part of the "Add a node" dialog, which reopens if a field has an error.
    pub new_node_id: Field,
    pub new_node_address: Field,
    pub rotations: Rotations,
    /// `None` if no secrets engine is in use.
    pub leases: Option<u64>,
    /// When a backup last completed.
    pub last_backup: Option<Timestamp>,
    pub keys: KmsStatus,
    pub lockouts: Vec<Lockout>,
}

/// A cluster member. Unknown values are `None`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub id: u64,
    pub address: String,
    pub state: NodeState,
    /// Replication lag in log entries.
    pub behind: Option<u64>,
    /// Measured from the node that serves the page.
    pub round_trip_ms: Option<u64>,
    pub clock_skew_ms: Option<i64>,
    pub version: Option<String>,
    pub last_contact_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    Leader,
    Follower,
    /// Replicates the log but does not vote.
    Learner,
    Unreachable,
}

/// Summary of automatically rotated secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rotations {
    pub secrets: u64,
    pub last: Option<(String, Timestamp)>,
    pub next: Option<(String, Timestamp)>,
}

/// Status of the KMS that wraps the data keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KmsStatus {
    /// Empty if unknown.
    pub master_key: String,
    pub rewrapping: Rewrapping,
    pub recovery: RecoveryKey,
}

/// How much of the vault an offline recovery key covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveryKey {
    None,
    Complete,
    Partial { covered: u64, versions: u64 },
}

/// Progress of rewrapping data keys with the latest master key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rewrapping {
    Off,
    Unknown,
    Done { at: Option<Timestamp> },
    Pending { done: u64, versions: u64, is_running: bool },
}

/// An address locked out after repeated authentication failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lockout {
    pub address: String,
    /// The user or the kind of credential that is blocked.
    pub blocks: String,
    pub until: Timestamp,
}

impl Node {
    /// Formats the clock skew, such as `+2 ms`. Negative values use a Unicode minus sign.
    fn clock(&self) -> Option<String> {
        let skew = self.clock_skew_ms?;
        Some(format!("{}{} ms", if skew < 0 { '−' } else { '+' }, skew.unsigned_abs()))
    }

    fn label(&self) -> &'static str {
        match self.state {
            NodeState::Leader => "leader",
            NodeState::Follower => "follower",
            NodeState::Learner => "learner",
            NodeState::Unreachable => "unreachable",
        }
    }

    fn is_unreachable(&self) -> bool {
        self.state == NodeState::Unreachable
    }
}

impl Health {
    /// Whether leadership can be transferred.
    fn has_follower(&self) -> bool {
        self.nodes.iter().any(|node| node.state == NodeState::Follower)
    }

    fn is_adding(&self) -> bool {
        self.new_node_id.error.is_some() || self.new_node_address.error.is_some()
    }
}

impl Framed for Health {
    const SECTION: Section = Section::Health;

    fn title(&self) -> Cow<'_, str> {
        "Health".into()
    }
}

impl View for Health {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}
