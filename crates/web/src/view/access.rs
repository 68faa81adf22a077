//! View model for the Access page.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::time::Timestamp;

use super::Frame;
use super::audit::query_string;
use super::frame::{self, Framed, Section};
use crate::filters;
use crate::html::{Html, RenderError, RenderMode, View};

/// `GET /ui/access?show=<people|machines|roles|policies|tokens|logins>`. `who`, `action` and `path` run an access
/// check, and `after` paginates.
///
/// Posts `revoke=<token name>` or `revoke_login=<accessor>` to the same URL.
#[derive(Template)]
#[template(path = "access.html", blocks = ["part"])]
pub struct Access {
    pub frame: Frame,
    pub check: AccessCheck,
    pub result: Option<AccessResult>,
    pub listing: Listing,
    pub counts: ListingCounts,
    pub after: Option<String>,
}

/// Input of the access check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessCheck {
    /// Name of a role, token or policy.
    pub subject: String,
    pub action: String,
    pub path: String,
    /// Autocomplete suggestions for `who`.
    pub subjects: Vec<String>,
}

/// The choices of the access check, by their name in the query.
const ACTIONS: [(&str, Operation); 12] = [
    ("read", Operation::Read),
    ("list", Operation::List),
    ("create", Operation::Create),
    ("update", Operation::Update),
    ("patch", Operation::Patch),
    ("rotate", Operation::Rotate),
    ("delete", Operation::DeleteRecoverably),
    ("undelete", Operation::Restore),
    ("destroy", Operation::DestroyVersions),
    ("purge", Operation::Delete),
    ("read-metadata", Operation::ReadMetadata),
    ("update-metadata", Operation::UpdateMetadata),
];

impl AccessCheck {
    /// The selected operation. The form selects `read` if the query names none of the choices.
    pub(crate) fn operation(&self) -> Operation {
        ACTIONS
            .iter()
            .find(|(name, _)| *name == self.action)
            .map_or(Operation::Read, |(_, operation)| *operation)
    }
}

/// The decision of an access check and the reasons for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessResult {
    pub decision: Decision,
    /// In evaluation order.
    pub reasons: Vec<Reason>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Granted,
    /// The most specific matching rule denies access.
    Denied,
    NotGranted,
    AddressNotAllowed,
    /// No role, token or policy has this name.
    UnknownSubject,
}

/// One factor in an access decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// Reads do not require a token.
    Tokenless,
    Addresses {
        are_allowed: bool,
        ranges: String,
    },
    Admin {
        role: String,
    },
    Rule {
        role: String,
        grants: bool,
        action: String,
        path: String,
        decides: bool,
    },
    /// The result of a whole policy. Its individual rules are not listed.
    Policy {
        name: String,
        grants: bool,
    },
}

/// The rows of the selected tab.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listing {
    People(Vec<Person>),
    Machines(Vec<Machine>),
    Roles(Vec<RoleRow>),
    Policies(Vec<String>),
    Tokens(Vec<TokenRow>),
    Logins(Vec<LoginRow>),
}

/// The number of entries in each tab.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ListingCounts {
    pub people: u64,
    pub machines: u64,
    pub roles: u64,
    pub policies: u64,
    pub tokens: u64,
    /// May include recently expired tokens.
    pub logins: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    pub name: String,
    /// The auth method, with the group or username.
    pub auth_method: String,
    pub roles: Vec<String>,
    pub last_at: Option<Timestamp>,
}

/// A machine identity in an auth method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    pub name: String,
    pub login: String,
    /// Login constraints, such as `repository acme/shop, branch main`.
    pub bound_to: String,
    pub roles: Vec<String>,
    pub last_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleRow {
    pub name: String,
    pub description: String,
    pub is_admin: bool,
    pub rules: u64,
    /// Number of active named tokens with this role.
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
    /// Identifies the token in the audit trail.
    pub accessor: String,
    pub holder: String,
    pub roles: Vec<String>,
    pub policies: Vec<String>,
    /// The path that created the token, such as `auth/github/login`.
    pub creation_path: String,
    pub created_at: Timestamp,
    pub expires_at: Option<Timestamp>,
}

struct Tab {
    code: &'static str,
    label: &'static str,
    count: u64,
    is_current: bool,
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

    /// Returns the non-empty tabs, plus the current tab and Tokens.
    fn tabs(&self) -> Vec<Tab> {
        let ListingCounts { people, machines, roles, policies, tokens, logins } = self.counts;
        let current = self.current_tab();
        let tabs = [
            ("people", "People", people),
            ("machines", "Machines", machines),
            ("roles", "Roles", roles),
            ("policies", "Policies", policies),
            ("tokens", "Tokens", tokens),
            ("logins", "Logins", logins),
        ];
        let tabs = tabs.map(|(code, label, count)| Tab { code, label, count, is_current: code == current });
        tabs.into_iter().filter(|tab| tab.count > 0 || tab.is_current || tab.code == "tokens").collect()
    }

    fn current_tab(&self) -> &'static str {
        match self.listing {
            Listing::People(_) => "people",
            Listing::Machines(_) => "machines",
            Listing::Roles(_) => "roles",
            Listing::Policies(_) => "policies",
            Listing::Tokens(_) => "tokens",
            Listing::Logins(_) => "logins",
        }
    }

    fn next_page_url(&self, after: &str) -> String {
        query_string(&[("show", self.current_tab()), ("after", after)])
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
