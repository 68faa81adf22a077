//! View model for the Audit page.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::urlencoded;

use super::Frame;
use super::frame::{self, Framed, Section};
use crate::html::{Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/audit`, with the fields of [`AuditFilter`] and `before` as query parameters. `GET /ui/audit.jsonl` accepts
/// the same parameters and returns a download.
#[derive(Template)]
#[template(path = "audit.html")]
pub struct Audit {
    pub frame: Frame,
    pub integrity: Integrity,
    pub trails: Vec<Trail>,
    pub filter: AuditFilter,
    /// Sorted newest first.
    pub records: Vec<AuditRecord>,
    /// Unreachable nodes, whose records are missing from the result.
    pub unreachable: Vec<u64>,
    /// Cursor for the next page of older records.
    pub before: Option<String>,
}

/// Integrity status of the audit trail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Integrity {
    /// The hash of record `up_to` is replicated, so tampering with this node's copy is detectable.
    Anchored { up_to: u64, at: Timestamp },
    /// Records of that node are missing or were altered.
    Broken { node: u64 },
    /// No record has been anchored yet.
    Unconfirmed,
}

/// The trail of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trail {
    pub node: u64,
    pub is_this_node: bool,
    pub first: u64,
    pub last: u64,
    /// The time of the oldest record on the node, if the node answered.
    pub since: Option<Timestamp>,
    pub archived_since: Option<Timestamp>,
    pub confirmed_at: Option<Timestamp>,
    /// Abbreviated hash of the latest anchored record.
    pub head: String,
}

/// Filters from the query string. An empty field matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuditFilter {
    /// Part of the name of a secret, role or token, or an address.
    pub name: String,
    /// The full path of exactly one secret.
    pub path: String,
    pub actor: String,
    /// Covers their linked logins and former names.
    pub person: String,
    /// One of [`AuditFilter::ACTIONS`].
    pub action: String,
    /// One of [`AuditFilter::OUTCOMES`].
    pub outcome: String,
    /// One of [`AuditFilter::SPANS`].
    pub since: String,
}

impl AuditFilter {
    /// Query values and their labels.
    pub const ACTIONS: [(&'static str, &'static str); 11] = [
        ("", "any"),
        ("read", "read"),
        ("list", "list"),
        ("change", "change"),
        ("rotate", "rotate"),
        ("delete", "delete"),
        ("engine", "engines"),
        ("lease", "leases"),
        ("sign-in", "sign in"),
        ("rights", "changes of rights"),
        ("admin", "administration"),
    ];
    pub const OUTCOMES: [(&'static str, &'static str); 4] =
        [("", "any"), ("done", "succeeded"), ("refused", "rejected"), ("failed", "failed")];
    pub const SPANS: [(&'static str, &'static str); 5] = [
        ("", "the beginning"),
        ("hour", "an hour ago"),
        ("today", "today, 00:00"),
        ("week", "7 days ago"),
        ("month", "30 days ago"),
    ];

    fn address(&self, before: &str) -> String {
        let AuditFilter { name, path, actor, person, action, outcome, since } = self;
        query_string(&[
            ("name", name),
            ("path", path),
            ("actor", actor),
            ("person", person),
            ("action", action),
            ("outcome", outcome),
            ("since", since),
            ("before", before),
        ])
    }

    fn is_everything(&self) -> bool {
        *self == AuditFilter::default()
    }
}

/// A row of the audit table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditRecord {
    pub at: Timestamp,
    pub actor: String,
    pub action: String,
    pub about: AuditResource,
    /// Who gained or lost what, or whose login failed.
    pub notes: Vec<String>,
    pub outcome: AuditOutcome,
    /// The client's IP address, or empty for background operations.
    pub from: String,
}

/// The resource that an audit record refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuditResource {
    Nothing,
    Secret {
        name: String,
        mount: String,
        version: Option<u64>,
        /// Whether the secret has a page to link to.
        exists: bool,
    },
    /// A role, token, node or address.
    Other {
        name: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuditOutcome {
    Succeeded,
    Rejected { reason: String },
    Failed { reason: String },
}

impl AuditRecord {
    fn author(&self) -> &str {
        display::actor(&self.actor)
    }

    fn action_label(&self) -> String {
        display::action(&self.action)
    }

    fn time(&self) -> String {
        display::clock(self.at).to_string()
    }
}

impl Audit {
    pub(crate) const RECORDS_MAX: usize = 50;

    fn stopped_early(&self) -> bool {
        self.before.is_some() && (1..Audit::RECORDS_MAX).contains(&self.records.len())
    }

    /// On the last page, says from when no node has deleted records.
    fn complete_since(&self) -> Option<String> {
        let since =
            self.trails.iter().filter(|trail| trail.first > 1).filter_map(|trail| trail.since).max()?;
        self.before.is_none().then(|| self.frame.since(&since))
    }

    /// Returns a date heading if `record` is from a different day than the previous row.
    fn new_day(&self, index: &usize, record: &AuditRecord) -> Option<String> {
        let day = display::day_name(record.at, self.frame.now);
        let before = index.checked_sub(1).and_then(|before| self.records.get(before));
        before.is_some_and(|before| display::day_name(before.at, self.frame.now) != day).then_some(day)
    }

    fn is_broken(&self) -> bool {
        matches!(self.integrity, Integrity::Broken { .. })
    }

    fn older_records_url(&self, before: &str) -> String {
        self.filter.address(before)
    }

    fn first_day(&self) -> String {
        self.records
            .first()
            .map_or_else(|| "today".to_owned(), |first| display::day_name(first.at, self.frame.now))
    }

    fn offers_download(&self) -> bool {
        !self.records.is_empty() && self.unreachable.is_empty()
    }
}

impl Framed for Audit {
    const SECTION: Section = Section::Audit;

    fn title(&self) -> Cow<'_, str> {
        "Audit".into()
    }
}

impl View for Audit {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}

/// Builds a query string from the non-empty parameters. Returns `?` if there are none.
pub(crate) fn query_string(parameters: &[(&str, &str)]) -> String {
    let given = Vec::from_iter(parameters.iter().copied().filter(|(_, value)| !value.is_empty()));
    // Slashes keep the names of secrets readable in the address bar.
    format!("?{}", urlencoded::encode(&given).replace("%2F", "/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_string_omits_empty_parameters() {
        assert_eq!(query_string(&[("a", ""), ("b", "x/ü&="), ("c", "1")]), "?b=x/%C3%BC%26%3D&c=1");
        assert_eq!(query_string(&[("a", "")]), "?");
    }
}
