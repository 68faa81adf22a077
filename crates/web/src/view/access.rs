//! View model for the Access page.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_app::access_review::ACTIONS;
use hyperion_vault_core::time::Timestamp;

use super::audit::query_string;
use super::frame::{self, Framed, Section};
use super::{Frame, Link, Table};
use crate::filters;
use crate::html::{Html, RenderError, RenderMode, View};

/// `GET /ui/access?show=<tab>`. `who`, `action`, `mount` and `path` run an access check, and `after` or `from` paginates.
///
/// Posts `revoke=<token name>` or `revoke_login=<accessor>` to the same URL.
#[derive(Template)]
#[template(path = "access.html", blocks = ["part"])]
pub struct Access {
    pub frame: Frame,
    pub check: AccessCheck,
    pub result: Option<AccessResult>,
    pub tabs: Vec<Tab>,
    /// The code of the current tab.
    pub tab: &'static str,
    pub listing: Listing,
    /// Whether there are too many entities to list all people.
    pub is_partial: bool,
    pub after: Option<String>,
}

/// Input of the access check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessCheck {
    /// Empty to list everyone who has access.
    pub subject: String,
    pub action: String,
    pub mount: String,
    pub path: String,
    /// Autocomplete suggestions for `who`.
    pub subjects: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessResult {
    /// Whether this lists everyone who has access, rather than the decision for one name.
    pub is_listing: bool,
    pub answers: Vec<Answer>,
    /// Say why answers are missing.
    pub notes: Vec<String>,
}

/// The decision for one subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub subject: Link,
    pub kind: &'static str,
    pub is_allowed: bool,
    pub reasons: Vec<Reason>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reason {
    /// Empty if the reason has no effect.
    pub icon: &'static str,
    /// The kind and name of the role or policy that `text` is about.
    pub grant: Option<(&'static str, Link)>,
    pub text: String,
}

/// The rows of the selected tab.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listing {
    Table(Table),
    Roles(Vec<RoleRow>),
    Tokens(Vec<TokenRow>),
    Logins(Vec<LoginRow>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tab {
    pub code: &'static str,
    pub label: &'static str,
    pub count: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleRow {
    pub name: String,
    pub description: String,
    pub is_admin: bool,
    pub rules: u64,
    /// Number of people, groups, login roles and named tokens with this role.
    pub holders: u64,
}

/// An active named token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRow {
    pub name: String,
    pub role: String,
    pub used_at: Option<Timestamp>,
    pub expires_at: Option<Timestamp>,
    /// Allowed IP ranges. Empty means unrestricted.
    pub from: Vec<String>,
    pub may_revoke: bool,
    /// Whether this is the only remaining admin token.
    pub is_last_admin: bool,
}

/// A login token or child token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginRow {
    pub accessor: String,
    /// The name under which the audit log records the token's requests.
    pub actor: String,
    pub holder: String,
    pub grants: Vec<Link>,
    /// The path that created the token, such as `auth/github/login`.
    pub creation_path: String,
    pub created_at: Timestamp,
    pub expires_at: Option<Timestamp>,
}

impl TokenRow {
    /// Returns the addresses that fit in a table row.
    fn first_addresses(&self) -> &[String] {
        self.from.get(..2).unwrap_or(&self.from)
    }

    fn more_addresses(&self) -> usize {
        self.from.len().saturating_sub(2)
    }
}

impl Access {
    fn actions(&self) -> [&'static str; ACTIONS.len()] {
        ACTIONS.map(|(name, _)| name)
    }

    fn next_page_url(&self, after: &str) -> String {
        query_string(&[("show", self.tab), ("after", after)])
    }
}

impl Framed for Access {
    const SECTION: Section = Section::Access;

    fn title(&self) -> Cow<'_, str> {
        "Access".into()
    }
}

impl View for Access {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), render_mode)
    }
}
