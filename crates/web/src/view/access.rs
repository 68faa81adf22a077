//! Who may do what.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::time::Timestamp;

use super::Frame;
use super::audit::query_of;
use super::frame::{self, Framed, Section};
use crate::filters;
use crate::html::{Extent, Html, RenderError, Screen};

/// `GET /ui/access?show=<people|machines|roles|policies|tokens|logins>`, with `who`, `action` and `path` for a question, and `after`.
///
/// Sends to the same address `revoke=<name of a token>`, or `revoke_login=<accessor>`.
#[derive(Template)]
#[template(path = "access.html", blocks = ["part"])]
pub struct Access {
    pub frame: Frame,
    pub question: Question,
    pub answer: Option<Answer>,
    pub listing: Listing,
    pub counts: ListingCounts,
    pub after: Option<String>,
}

/// May somebody do something?
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Question {
    /// A role, token, person or machine.
    pub who: String,
    pub action: String,
    pub path: String,
    /// Offered while `who` is typed.
    pub known: Vec<String>,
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

impl Question {
    /// The selected operation. The form selects `read` if the query names none of the choices.
    pub(crate) fn operation(&self) -> Operation {
        ACTIONS
            .iter()
            .find(|(name, _)| *name == self.action)
            .map_or(Operation::Read, |(_, operation)| *operation)
    }
}

/// The answer to a question, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    pub decision: Decision,
    /// In the order in which they were looked at.
    pub reasons: Vec<Reason>,
}

/// What was decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Granted,
    /// By the closest rule.
    Denied,
    NotGranted,
    AddressNotAllowed,
    /// There is nobody of that name.
    NobodyKnown,
}

/// What spoke for it or against it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// The vault asks readers for no token.
    Anybody,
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
    /// Its text says more than a line here could.
    Policy {
        name: String,
        grants: bool,
    },
}

/// What is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listing {
    People(Vec<Person>),
    Machines(Vec<Machine>),
    Roles(Vec<RoleRow>),
    /// By their names.
    Policies(Vec<String>),
    Tokens(Vec<TokenRow>),
    Logins(Vec<LoginRow>),
}

/// How many there are of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ListingCounts {
    pub people: u64,
    pub machines: u64,
    pub roles: u64,
    pub policies: u64,
    pub tokens: u64,
    /// Those that ended lately may be among them.
    pub logins: u64,
}

/// Somebody who signs in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    pub name: String,
    /// The login, and the group or username in it.
    pub signs_in_by: String,
    pub roles: Vec<String>,
    pub last_at: Option<Timestamp>,
}

/// A login of machines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    pub name: String,
    pub login: String,
    /// What it has to be, such as `repository acme/shop, branch main`.
    pub bound_to: String,
    pub roles: Vec<String>,
    pub last_at: Option<Timestamp>,
}

/// A role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleRow {
    pub name: String,
    pub description: String,
    pub is_admin: bool,
    pub rules: u64,
    /// Tokens and logins that have it.
    pub holders: u64,
}

/// A token that the vault issued and didn't revoke.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRow {
    pub name: String,
    pub role: String,
    pub used_at: Option<Timestamp>,
    pub ends_at: Option<Timestamp>,
    /// Addresses it is for; none for all.
    pub from: Vec<String>,
    pub may_revoke: bool,
    /// Whether no admin token is left without it.
    pub is_last_admin: bool,
}

/// A token that a login gave, or that was made with another token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginRow {
    /// What the audit trail calls it.
    pub accessor: String,
    pub holder: String,
    pub roles: Vec<String>,
    pub policies: Vec<String>,
    /// The call that made it, such as `auth/github/login`.
    pub made_by: String,
    pub made_at: Timestamp,
    pub ends_at: Option<Timestamp>,
}

struct Tab {
    code: &'static str,
    word: &'static str,
    count: u64,
    is_current: bool,
}

impl TokenRow {
    /// The addresses that a line has room for.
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

    /// Those with something in them, and the current one.
    fn tabs(&self) -> Vec<Tab> {
        let ListingCounts { people, machines, roles, policies, tokens, logins } = self.counts;
        let current = self.shown();
        let tabs = [
            ("people", "People", people),
            ("machines", "Machines", machines),
            ("roles", "Roles", roles),
            ("policies", "Policies", policies),
            ("tokens", "Tokens", tokens),
            ("logins", "Logins", logins),
        ];
        let tabs = tabs.map(|(code, word, count)| Tab { code, word, count, is_current: code == current });
        tabs.into_iter().filter(|tab| tab.count > 0 || tab.is_current || tab.code == "tokens").collect()
    }

    fn shown(&self) -> &'static str {
        match self.listing {
            Listing::People(_) => "people",
            Listing::Machines(_) => "machines",
            Listing::Roles(_) => "roles",
            Listing::Policies(_) => "policies",
            Listing::Tokens(_) => "tokens",
            Listing::Logins(_) => "logins",
        }
    }

    fn address_of_more(&self, after: &str) -> String {
        query_of(&[("show", self.shown()), ("after", after)])
    }
}

impl Framed for Access {
    const SECTION: Section = Section::Access;

    fn title(&self) -> Cow<'_, str> {
        "Access".into()
    }
}

impl Screen for Access {
    fn render(&self, extent: Extent) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), extent)
    }
}
