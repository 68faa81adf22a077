//! View model for secret lists, folders and search results.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Timestamp;

use super::frame::{self, Framed, Section};
use super::tree::{self, Branch, Crumb, TreeRow};
use super::{Content, Frame, Later};
use crate::html::{self, Extent, Html, RenderError, Screen};
use crate::{filters, words};

/// `GET /ui/secrets/`, `/ui/secrets/<folder>/` and `/ui/secrets/?q=`, with optional `show` and `after`.
///
/// Forms post to the same URL. `copy=<name>` returns this page with [`Secrets::copied`] set, or the raw value if the
/// request accepts only `text/plain`. `do=download` exports the folder as `.env`, and `undelete=<id>` restores a
/// secret.
#[derive(Template)]
#[template(path = "secrets.html", blocks = ["part"])]
pub struct Secrets {
    pub frame: Frame,
    pub place: Place,
    /// The folder tree. Empty if there are at most 50 secrets.
    pub tree: Vec<Branch>,
    /// Total number of secrets visible to the user.
    pub seen: u64,
    /// The user's recently read secrets, displayed only at the root.
    pub used_last: Later<Vec<SecretRow>>,
    /// Direct subfolders of the current folder.
    pub folders: Vec<Folder>,
    /// `None` if there are no filter tabs, as in search results.
    pub counts: Option<SecretsCounts>,
    /// Secrets with failing rotations come first.
    pub secrets: Vec<SecretRow>,
    /// Replaces `secrets` when the filter is [`SecretFilter::Deleted`].
    pub deleted: Vec<DeletedSecret>,
    /// Number of rows across all pages.
    pub total: u64,
    /// Cursor for the next page.
    pub after: Option<String>,
    pub copied: Option<Copied>,
    pub may_download: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    Everything,
    /// A folder path without a trailing slash.
    Folder(String),
    /// A substring search on secret names.
    Found(String),
}

/// The filter selected by `?show=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretFilter {
    All,
    Failing,
    /// Rotates within seven days.
    Soon,
    /// Changed since midnight.
    Today,
    Deleted,
}

impl SecretFilter {
    /// Each filter and its query value.
    pub const ALL: [(SecretFilter, &'static str); 5] = [
        (SecretFilter::All, ""),
        (SecretFilter::Failing, "failing"),
        (SecretFilter::Soon, "soon"),
        (SecretFilter::Today, "today"),
        (SecretFilter::Deleted, "deleted"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<SecretFilter> {
        SecretFilter::ALL.iter().find(|(_, code)| *code == text).map(|(filter, _)| *filter)
    }
}

/// The selected filter and the number of secrets matching each filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SecretsCounts {
    pub shown: SecretFilter,
    pub all: u64,
    pub failing: u64,
    pub soon: u64,
    pub today: u64,
    pub deleted: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretRow {
    /// Full path of the secret.
    pub name: String,
    pub holds: Holds,
    pub changed_at: Timestamp,
    /// The actor name used in the audit log.
    pub changed_by: String,
    pub rotation: Rotation,
    pub may_copy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holds {
    One,
    Login,
    Pairs,
}

/// A secret's rotation status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rotation {
    ByHand,
    Next { last_at: Timestamp, at: Timestamp },
    Failing { since: Timestamp, reason: String, next_attempt_at: Timestamp },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Folder {
    pub path: String,
    pub changed_at: Timestamp,
    pub secrets: u64,
    pub next_rotation_at: Option<Timestamp>,
    pub failing: u64,
}

/// A deleted secret that is still recoverable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedSecret {
    /// Identifies the secret even if its name has been reused.
    pub id: String,
    pub name: String,
    pub deleted_at: Timestamp,
    pub deleted_by: String,
    pub gone_at: Timestamp,
    pub may_undelete: bool,
}

/// A value displayed for manual copying when JavaScript is unavailable.
pub struct Copied {
    pub name: String,
    pub content: Content,
}

/// `GET /ui/used-last`: the lazily loaded list of recently used secrets.
#[derive(Template)]
#[template(path = "used_last.html")]
pub struct UsedLast {
    pub frame: Frame,
    pub used_last: Vec<SecretRow>,
}

impl SecretRow {
    fn icon(&self) -> &'static str {
        match (&self.rotation, self.holds) {
            (Rotation::Next { .. } | Rotation::Failing { .. }, _) => "turn",
            (_, Holds::One) => "key",
            (_, Holds::Login) => "user",
            (_, Holds::Pairs) => "map",
        }
    }

    fn kind(&self) -> &'static str {
        match (&self.rotation, self.holds) {
            (Rotation::Next { .. } | Rotation::Failing { .. }, _) => "rotates by itself",
            (_, Holds::One) => "one value",
            (_, Holds::Login) => "username and password",
            (_, Holds::Pairs) => "pairs",
        }
    }

    /// Returns the secret's parent path relative to `folder`.
    fn path_below(&self, folder: &str) -> &str {
        let path = words::folder_and_name(&self.name).0;
        path.strip_prefix(folder).map_or(path, |below| below.strip_prefix('/').unwrap_or(below))
    }

    fn own_name(&self) -> &str {
        words::folder_and_name(&self.name).1
    }

    fn author(&self) -> &str {
        words::actor(&self.changed_by)
    }
}

impl Folder {
    fn name(&self) -> &str {
        words::folder_and_name(&self.path).1
    }
}

struct Tab {
    code: &'static str,
    word: &'static str,
    count: u64,
    is_current: bool,
    is_bad: bool,
}

impl SecretsCounts {
    /// Returns the non-empty tabs, plus All and the current tab.
    fn tabs(&self) -> Vec<Tab> {
        let tabs = SecretFilter::ALL.into_iter().map(|(filter, code)| {
            let (word, count) = match filter {
                SecretFilter::All => ("All", self.all),
                SecretFilter::Failing => ("Failing", self.failing),
                SecretFilter::Soon => ("Rotates this week", self.soon),
                SecretFilter::Today => ("Changed today", self.today),
                SecretFilter::Deleted => ("Deleted", self.deleted),
            };
            let is_bad = filter == SecretFilter::Failing && count > 0;
            Tab { code, word, count, is_current: filter == self.shown, is_bad }
        });
        tabs.filter(|tab| tab.count > 0 || tab.is_current || tab.code.is_empty()).collect()
    }
}

impl Secrets {
    fn tree_rows(&self) -> Vec<TreeRow<'_>> {
        tree::rows(&self.tree)
    }

    fn crumbs(&self) -> Vec<Crumb<'_>> {
        tree::crumbs(self.folder())
    }

    /// Returns the last segment of the current folder's path.
    fn own_name(&self) -> &str {
        words::folder_and_name(self.folder()).1
    }

    /// Whether to display the empty state instead of a list.
    fn is_all_empty(&self) -> bool {
        let has_deleted = self.counts.is_some_and(|counts| counts.deleted > 0);
        self.is_everything() && self.seen == 0 && !has_deleted
    }

    fn is_everything(&self) -> bool {
        self.place == Place::Everything
    }

    fn seen_words(&self) -> String {
        words::counted(self.seen, "secret")
    }

    fn shows_all(&self) -> bool {
        self.counts.is_none_or(|counts| counts.shown == SecretFilter::All)
    }

    fn heading_of_found(&self) -> String {
        match self.total {
            0 => "No name contains".to_owned(),
            1 => "1 name contains".to_owned(),
            many => format!("{} names contain", words::grouped(&many.to_string())),
        }
    }

    fn shown(&self) -> usize {
        self.secrets.len() + self.deleted.len()
    }

    fn address_of_more(&self, after: &str) -> String {
        let show = self.counts.and_then(|counts| {
            SecretFilter::ALL.iter().find(|(filter, _)| *filter == counts.shown).map(|(_, code)| *code)
        });
        let parameters = [("q", self.query()), ("show", show.unwrap_or("")), ("after", after)];
        super::audit::query_of(&parameters)
    }
}

impl Framed for Secrets {
    const SECTION: Section = Section::Secrets;
    const FOLLOWS_SEARCH: bool = true;

    fn title(&self) -> Cow<'_, str> {
        match &self.place {
            Place::Everything => "Secrets".into(),
            Place::Folder(path) => path.into(),
            Place::Found(query) => format!("“{query}”").into(),
        }
    }

    fn query(&self) -> &str {
        if let Place::Found(query) = &self.place { query } else { "" }
    }

    fn folder(&self) -> &str {
        if let Place::Folder(path) = &self.place { path } else { "" }
    }
}

impl Screen for Secrets {
    fn render(&self, extent: Extent) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), extent)
    }

    fn reveals(&self) -> bool {
        self.copied.is_some()
    }
}

impl Screen for UsedLast {
    fn render(&self, _: Extent) -> Result<Html, RenderError> {
        html::html(self)
    }
}
