//! The pages that manage people, groups, auth methods, mounts, engines and shares. Each change needs the same capabilities
//! as in the APIs. A page is selected by its query, because names may contain any character.

pub(crate) mod auth_entry;
pub(crate) mod auth_method;
mod edits;
pub(crate) mod engine;
pub(crate) mod group;
pub(crate) mod kv_mount;
pub(super) mod links;
mod method_config;
pub(crate) mod password;
pub(crate) mod person;
pub(crate) mod setup;
pub(crate) mod shares;
pub(crate) mod usage;

use axum::http::StatusCode;
use hyperion_vault_pipeline::Call;

use crate::failure::{HandlerError, HandlerResult, Problem};
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{AdminPage, Block, Confirmed, Input, InputForm, Link, Row, Table};
use edits::Edits;

/// Rows per page of a table.
const PAGE_ROWS: usize = 50;

impl AdminPage {
    fn new(user: &User, call: &Call, parent: Link, title: impl Into<String>, address: String) -> AdminPage {
        let (links, actions, blocks) = (Vec::new(), Vec::new(), Vec::new());
        AdminPage {
            frame: user.frame(call),
            parent,
            title: title.into(),
            address,
            problem: None,
            links,
            actions,
            blocks,
        }
    }

    fn add_form(&mut self, title: &'static str, inputs: Vec<Input>, button: (&'static str, &'static str)) {
        self.blocks.push(Block::Form(InputForm { title, inputs, button }));
    }

    fn add_action(&mut self, (name, label): (&'static str, &'static str), consequence: impl Into<String>) {
        let (question, consequence) = (format!("{label} {}?", self.title), consequence.into());
        self.actions.push(Confirmed { label, name, value: String::new(), question, consequence });
    }

    fn respond(&self, call: &Call) -> HandlerResult {
        render_view(StatusCode::OK, self, render_mode(&call.headers))
    }

    /// Shows the page again with the error and the user's input.
    fn reject(mut self, error: HandlerError, edits: Edits<'_>, call: &Call) -> HandlerResult {
        let Problem { status, message } = error.into_problem()?;
        self.problem = Some(message);
        edits.restore(&mut self);
        render_view(status, &self, render_mode(&call.headers))
    }
}

impl Table {
    /// Keeps the page of rows that starts at `from`, and links to the next page of the table at `address`.
    pub(super) fn paged(mut self, from: Option<&str>, address: &str) -> Table {
        let from = from.and_then(|from| from.parse().ok()).unwrap_or(0).min(self.rows.len());
        if self.rows.len() > from + PAGE_ROWS {
            let sign = if address.contains('?') { '&' } else { '?' };
            self.links.insert(0, Link::new("Next page", format!("{address}{sign}from={}", from + PAGE_ROWS)));
        }
        self.rows = self.rows.into_iter().skip(from).take(PAGE_ROWS).collect();
        self
    }
}

impl Row {
    /// A row whose first cell is `name`, and whose other cells are text.
    pub(super) fn new<const N: usize>(name: Link, texts: [String; N]) -> Row {
        let cells = [name].into_iter().chain(texts.map(Link::plain)).map(|link| vec![link]);
        Row { cells: cells.collect(), action: None }
    }
}
