//! View model for a secret's page.

use std::borrow::Cow;
use std::collections::BTreeMap;

use askama::Template;
use hyperion_vault_app::secrets::expiring::NOTICE_MS;
use hyperion_vault_core::limits::PAST_VERSIONS_MAX;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::vendor_expiry::parse_date;

use super::frame::{self, Framed, Section};
use super::timeline::Timeline;
use super::tree::{self, Crumb};
use super::{Change, Content, Difference, Frame, HunkKind, Lazy, Link, Rotation, ValueFormat, parts};
use crate::html::{self, Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/secrets/<name>`, with `compare=<version>`, or `destroy=<version>` to open its confirmation.
///
/// Forms post to the same URL, with `seen=<tag>` for check-and-set:
/// - `reveal=<key>` and `hide=<key>` show or mask a value. An htmx request receives [`super::ValueFragment`].
/// - `copy=<key>` returns the raw value if the request accepts only `text/plain`. An empty key selects the opaque
///   value, the password, or the whole map.
/// - `reveal_both=<version>` shows the diff with its values.
/// - `rollback=<version>`, `rotate=<version>`, `destroy=<version>` and `undelete=<id>` modify the secret.
/// - `key=<key>` limits a rollback to one key of a map.
/// - `do=download` downloads the secret, and `do=download_stored` does so without an environment's layers and references.
/// - `do=delete` deletes it recoverably.
#[derive(Template)]
#[template(path = "secret.html")]
pub struct Secret {
    pub frame: Frame,
    /// Further buttons next to the title.
    pub links: Vec<Link>,
    pub name: String,
    /// Identifies the current version.
    pub tag: String,
    /// Why the last action failed.
    pub problem: Option<String>,
    /// Whether there is a current version to read.
    pub is_readable: bool,
    /// The version whose destruction awaits confirmation.
    pub destroying: Option<u64>,
    /// The secrets whose rotation logs in with this one, while its deletion awaits confirmation.
    pub dependents: Vec<String>,
    /// Set if the change would take a layer or a referenced secret from an environment.
    pub layer_warning: Option<String>,
    /// Whether it is an environment with layers or references, so that its values differ from the stored map.
    pub needs_resolving: bool,
    /// The environment with layers or references that it is, or is a part of.
    pub environment: Option<Link>,
    pub description: String,
    /// Keys with the dates on which their vendors expire them. The empty key stands for the whole secret.
    pub expiry_dates: Vec<(String, String)>,
    pub value_format: ValueFormat,
    pub content: Content,
    pub rotation: Rotation,
    /// How long a version remains valid after it is replaced.
    pub grace: Seconds,
    /// Whether rotation also updates a database.
    pub has_target: bool,
    /// Whether each rotation switches to the other of two database roles.
    pub alternates_roles: bool,
    /// Sorted newest first.
    pub versions: Vec<Version>,
    /// How many past versions are kept.
    pub past_versions_max: u64,
    /// How long further past versions are kept.
    pub retention_period: Option<Seconds>,
    /// What each version of a map changed, if the user may read it.
    pub changed_keys: BTreeMap<u64, String>,
    pub difference: Option<Difference>,
    pub may: SecretPermissions,
    /// Roles and policies with read access, or `None` if the user may not see them.
    pub readers: Option<Vec<Reader>>,
    pub reads: Lazy<Reads>,
    /// Set if the secret is deleted but recoverable.
    pub deletion: Option<Deletion>,
    /// The secret's id, if only its current version is deleted.
    pub deleted_current: Option<String>,
}

/// The user's permissions on a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretPermissions {
    pub reveal: Reveal,
    pub update: bool,
    pub rotate: bool,
    pub edit: bool,
    pub history: bool,
    pub delete: bool,
    pub restore: bool,
    /// Whether to offer moving.
    pub relocate: bool,
    pub copy: bool,
    pub set_target: bool,
}

/// Whether the user may reveal the secret's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reveal {
    Allowed,
    NotGranted,
    /// The client's IP address is not on the allowlist.
    AddressNotAllowed(std::net::IpAddr),
}

/// An entry in the version history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    pub number: u64,
    pub origin: VersionOrigin,
    pub created_at: Timestamp,
    /// The actor name used in the audit log.
    pub created_by: String,
    pub state: VersionState,
    pub may_destroy: bool,
}

/// The operation that created a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VersionOrigin {
    Created,
    Changed,
    Rotated,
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
    Tokenless,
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

/// The latest readers of a secret, from the access record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reads {
    /// Each reader's latest read, newest first.
    pub last: Vec<SecretRead>,
    /// Why reads may be missing.
    pub gaps: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretRead {
    pub reader: String,
    pub at: Timestamp,
    /// The newest version that they have, unless it is the current one.
    pub old_version: Option<u64>,
}

/// Details of a recoverable deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    pub id: String,
    pub at: Timestamp,
    pub by: String,
    /// End of the recovery window.
    pub purge_at: Timestamp,
}

impl Version {
    fn origin_label(&self) -> &'static str {
        match self.origin {
            VersionOrigin::Created => "Created",
            VersionOrigin::Changed => "Changed",
            VersionOrigin::Rotated => "Rotated",
        }
    }

    fn author(&self) -> &str {
        display::actor(&self.created_by)
    }

    fn is_current(&self) -> bool {
        self.state == VersionState::Current
    }

    fn can_be_opened(&self) -> bool {
        matches!(self.state, VersionState::InGrace { .. } | VersionState::Past)
    }
}

impl SecretPermissions {
    fn read(&self) -> bool {
        self.reveal == Reveal::Allowed
    }
}

impl Secret {
    fn crumbs(&self) -> Vec<Crumb<'_>> {
        tree::crumbs(&self.name)
    }

    fn base_name(&self) -> &str {
        display::folder_and_name(&self.name).1
    }

    fn version(&self) -> u64 {
        self.versions.first().map_or(0, |version| version.number)
    }

    fn timeline(&self) -> Option<Timeline> {
        let next = if let Rotation::Next { at, .. } = self.rotation { Some(at) } else { None };
        // A database does not honor the grace period, so omit the previous version.
        let count = if self.has_target { 1 } else { self.versions.len() };
        Timeline::new(self.versions.get(..count)?, next, self.frame.now)
    }

    /// Returns the CSS class and the sentence for each expiry date.
    fn expiry_notes(&self) -> Vec<(&'static str, String)> {
        let advice = "Store a new value, and change the date.";
        let note = |(key, date): &(String, String)| {
            let subject = if key.is_empty() { "This secret" } else { key.as_str() };
            match parse_date(date) {
                Ok(at) if at <= self.frame.now => {
                    ("note bad", format!("{subject} expired on {date}. {advice}"))
                }
                Ok(at) if at.ms_since(self.frame.now) <= NOTICE_MS => {
                    ("note", format!("{subject} expires on {date}. {advice}"))
                }
                Ok(_) => ("hint", format!("{subject} expires on {date}.")),
                Err(_) => ("note", format!("{subject} has an invalid expiry date. Enter it as YYYY-MM-DD.")),
            }
        };
        self.expiry_dates.iter().filter(|_| self.deletion.is_none()).map(note).collect()
    }

    fn can_be_revealed(&self) -> bool {
        self.may.read() && self.is_readable
    }

    fn has_menu_actions(&self) -> bool {
        let may = self.may;
        may.relocate || may.copy || may.set_target || may.delete || self.can_be_revealed()
    }

    fn is_automatic(&self) -> bool {
        self.rotation != Rotation::Manual
    }

    fn is_map(&self) -> bool {
        self.value_format == ValueFormat::Pairs
    }

    fn grace_label(&self) -> Option<String> {
        (self.grace > Seconds::ZERO).then(|| display::span(self.grace))
    }

    fn can_be_rotated(&self) -> bool {
        self.may.rotate && self.is_automatic() && self.is_readable
    }

    fn can_be_shared(&self) -> bool {
        self.frame.sections.share && self.can_be_revealed()
    }

    fn can_be_rolled_back(&self) -> bool {
        self.may.update && !self.has_target
    }

    fn can_roll_back_keys(&self) -> bool {
        self.is_map() && self.can_be_rolled_back()
    }

    fn keys_of(&self, version: &Version) -> Option<&String> {
        self.changed_keys.get(&version.number)
    }

    /// A write enforces the limit, so more versions can be stored after it was lowered.
    fn retention_note(&self) -> String {
        let max = self.past_versions_max;
        if let Some(period) = self.retention_period {
            let period = display::span(period);
            return format!(
                "Up to {PAST_VERSIONS_MAX} past versions are kept for {period}, and the latest {max} for longer."
            );
        }
        let is_past =
            |version: &&Version| matches!(version.state, VersionState::Past | VersionState::Deleted);
        let stored = self.versions.iter().skip(1).filter(is_past).count() as u64;
        if stored > max {
            let stored = display::pluralize(stored, "past version");
            let counted = match self.rotation {
                Rotation::Manual => "",
                _ if self.has_target => "",
                _ => " Values that someone entered are counted apart from those that rotation generated.",
            };
            return format!(
                "The vault still has {stored}. The next write permanently deletes those over the limit of {max}.{counted}"
            );
        }
        match max {
            0 => "Past versions aren’t kept.".to_owned(),
            1 => "1 past version is kept. A write permanently deletes older ones.".to_owned(),
            _ => format!("{max} past versions are kept. A write permanently deletes older ones."),
        }
    }

    fn has_aside(&self) -> bool {
        self.readers.is_some() || self.reads != Lazy::Hidden
    }
}

impl Framed for Secret {
    const SECTION: Section = Section::Secrets;

    fn title(&self) -> Cow<'_, str> {
        self.base_name().into()
    }

    fn folder(&self) -> &str {
        display::folder_and_name(&self.name).0.trim_end_matches('/')
    }
}

impl View for Secret {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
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

impl View for SecretReads {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
