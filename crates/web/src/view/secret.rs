//! View model for a secret's page.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::frame::{self, Framed, Section};
use super::timeline::Timeline;
use super::tree::{self, Crumb};
use super::{Content, Difference, Frame, Holds, Later, Part, Rotation};
use crate::html::{self, Extent, Html, RenderError, Screen};
use crate::{filters, words};

/// `GET /ui/secrets/<name>`, with `compare=<version>`.
///
/// Sends to the same address, with `seen=<version>` where it changes something:
/// - `reveal=<key>`, `hide=<key>` (an empty key: the one value), answered by this screen, or by [`super::ValueOf`]
///   for a part;
/// - `copy=<key>`, for `text/plain` alone by the bare value; an empty key stands for what people mostly want: the
///   value, the password, all pairs as a `.env`;
/// - `reveal_both=<version>`: the difference, open;
/// - `rollback=<version>`, `rotate=<version>`, `undelete=<id>`;
/// - `do=download`, a `.env` or a file, and `do=delete`, recoverably.
#[derive(Template)]
#[template(path = "secret.html", blocks = ["part"])]
pub struct Secret {
    pub frame: Frame,
    pub name: String,
    pub description: String,
    pub holds: Holds,
    pub content: Content,
    pub rotation: Rotation,
    /// How long a version remains valid after it is replaced.
    pub grace: Seconds,
    /// Whether rotation also updates a database.
    pub has_target: bool,
    /// Sorted newest first.
    pub versions: Vec<Version>,
    /// How many past versions are kept.
    pub past_versions_max: u64,
    pub difference: Option<Difference>,
    pub may: SecretRights,
    /// Roles and policies with read access, or `None` if the user may not see them.
    pub readers: Option<Vec<Reader>>,
    pub reads: Later<Reads>,
    /// Set if the secret is deleted but recoverable.
    pub deletion: Option<Deletion>,
    /// The secret's id, if only its current version is deleted.
    pub deleted_current: Option<String>,
}

/// The user's permissions on a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretRights {
    pub reveal: Reveal,
    pub update: bool,
    pub rotate: bool,
    pub edit: bool,
    pub history: bool,
    pub delete: bool,
    pub restore: bool,
    /// Whether to offer moving and copying.
    pub relocate: bool,
}

/// Whether the user may reveal the secret's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reveal {
    Allowed,
    NotGranted,
    /// The client's IP address is not on the allowlist.
    NotFromHere,
}

/// An entry in the version history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    pub number: u64,
    pub made: Made,
    pub made_at: Timestamp,
    /// The actor name used in the audit log.
    pub made_by: String,
    pub state: VersionState,
}

/// The operation that created a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Made {
    Created,
    Changed,
    Rotated,
    RolledBack { to: u64 },
    CopiedFrom { name: String },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionState {
    Current,
    InGrace { until: Timestamp },
    Past,
    Deleted,
    Destroyed,
}

/// A source of read access to a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reader {
    /// Any client at an allowed address, because reads do not require a token.
    Anybody,
    Role {
        name: String,
        /// The matching rule's path, or `None` for an admin role.
        path: Option<String>,
    },
    Policy {
        name: String,
    },
    /// Further policies exist but were not evaluated.
    Others,
}

/// Recent reads of a secret, from the audit trail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reads {
    /// Each reader's latest read, newest first.
    pub last: Vec<SecretRead>,
    /// Number of audit records found for the secret.
    pub records: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretRead {
    pub reader: String,
    pub at: Timestamp,
    pub from: String,
    /// The secret's name at the time of the read, if it has since been renamed.
    pub former_name: Option<String>,
}

/// Details of a recoverable deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    pub id: String,
    pub at: Timestamp,
    pub by: String,
    /// End of the recovery window.
    pub gone_at: Timestamp,
}

impl Version {
    fn made_words(&self) -> Cow<'static, str> {
        match &self.made {
            Made::Created => "Created".into(),
            Made::Changed => "Changed".into(),
            Made::Rotated => "Rotated".into(),
            Made::RolledBack { to } => format!("Rolled back to version {to}").into(),
            Made::CopiedFrom { name } => format!("Copied from {name}").into(),
        }
    }

    fn author(&self) -> &str {
        words::actor(&self.made_by)
    }

    fn is_current(&self) -> bool {
        self.state == VersionState::Current
    }

    fn can_be_opened(&self) -> bool {
        matches!(self.state, VersionState::InGrace { .. } | VersionState::Past)
    }
}

impl SecretRights {
    fn read(&self) -> bool {
        self.reveal == Reveal::Allowed
    }

    fn anything_rare(&self) -> bool {
        self.relocate || self.delete || self.read()
    }
}

impl Secret {
    fn crumbs(&self) -> Vec<Crumb<'_>> {
        tree::crumbs(&self.name)
    }

    fn own_name(&self) -> &str {
        words::folder_and_name(&self.name).1
    }

    fn version(&self) -> u64 {
        self.versions.first().map_or(0, |version| version.number)
    }

    fn timeline(&self) -> Option<Timeline> {
        let next = if let Rotation::Next { at, .. } = self.rotation { Some(at) } else { None };
        Timeline::of(&self.versions, next, self.frame.now)
    }

    fn can_be_revealed(&self) -> bool {
        self.may.read() && self.deletion.is_none() && self.deleted_current.is_none()
    }

    fn is_automatic(&self) -> bool {
        self.rotation != Rotation::ByHand
    }

    fn holds_pairs(&self) -> bool {
        self.holds == Holds::Pairs
    }

    fn grace_words(&self) -> Option<String> {
        (self.grace > Seconds::ZERO).then(|| words::span(self.grace))
    }

    fn can_be_rotated(&self) -> bool {
        self.may.rotate && self.is_automatic() && self.deletion.is_none()
    }
}

impl Framed for Secret {
    const SECTION: Section = Section::Secrets;

    fn title(&self) -> Cow<'_, str> {
        self.own_name().into()
    }

    fn folder(&self) -> &str {
        words::folder_and_name(&self.name).0.trim_end_matches('/')
    }
}

impl Screen for Secret {
    fn render(&self, extent: Extent) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), extent)
    }

    fn reveals(&self) -> bool {
        self.content.is_open() || self.difference.as_ref().is_some_and(Difference::is_open)
    }
}

/// `GET /ui/reads/<name>`: the lazily loaded list of recent reads.
#[derive(Template)]
#[template(path = "reads.html")]
pub struct SecretReads {
    pub frame: Frame,
    pub name: String,
    pub reads: Reads,
}

impl Screen for SecretReads {
    fn render(&self, _: Extent) -> Result<Html, RenderError> {
        html::html(self)
    }
}
