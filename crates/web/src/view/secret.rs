//! One secret.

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
    /// How long a version is accepted after the next.
    pub grace: Seconds,
    /// Whether a database is told of each rotation.
    pub has_target: bool,
    /// The newest first.
    pub versions: Vec<Version>,
    /// How many past versions are kept.
    pub past_versions_max: u64,
    pub difference: Option<Difference>,
    pub may: SecretRights,
    /// Who may read it; `None` where that isn't for this person.
    pub readers: Option<Vec<Reader>>,
    pub reads: Later<Reads>,
    /// Where it is deleted and can be brought back.
    pub deletion: Option<Deletion>,
    /// The secret's id, if only its current version is deleted.
    pub deleted_current: Option<String>,
}

/// What the person may do with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretRights {
    pub reveal: Reveal,
    pub update: bool,
    pub rotate: bool,
    pub edit: bool,
    pub history: bool,
    pub delete: bool,
    pub restore: bool,
    /// Its own folder or another.
    pub relocate: bool,
}

/// Whether the person may see what it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reveal {
    Allowed,
    NotGranted,
    /// Nobody at this address may.
    NotFromHere,
}

/// A version that is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    pub number: u64,
    pub made: Made,
    pub made_at: Timestamp,
    /// As the audit log has it.
    pub made_by: String,
    pub state: VersionState,
}

/// How a version came to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Made {
    Created,
    Changed,
    Rotated,
    RolledBack { to: u64 },
    CopiedFrom { name: String },
}

/// What a version is good for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionState {
    Current,
    InGrace { until: Timestamp },
    Past,
    Deleted,
    Destroyed,
}

/// What lets its holders read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reader {
    /// Whoever is at an allowed address: the vault asks readers for no token.
    Anybody,
    Role {
        name: String,
        /// The path of its rule; `None` for a role that may do everything.
        path: Option<String>,
    },
    Policy {
        name: String,
    },
    /// There are more policies than this page looks through.
    Others,
}

/// Who read it, by the audit trail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reads {
    /// The last of each reader, the newest first.
    pub last: Vec<SecretRead>,
    /// How many records there are of this secret.
    pub records: u64,
}

/// One of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretRead {
    pub reader: String,
    pub at: Timestamp,
    pub from: String,
    /// What the secret was called then, if it was renamed since.
    pub former_name: Option<String>,
}

/// That it is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    pub id: String,
    pub at: Timestamp,
    pub by: String,
    /// When it can't be brought back any more.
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

/// `GET /ui/reads/<name>`: what the page of a secret asks for with [`Later::Asked`].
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
