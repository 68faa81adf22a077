//! Moving and deleting a folder.

use std::borrow::Cow;

use askama::Template;

use super::frame::{self, Framed, Section};
use super::tree::{self, Crumb};
use super::{Field, Frame};
use crate::html::{Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/move-folder/<folder>/` and `GET /ui/delete-folder/<folder>/`. Posts `seen`, and `to` for a move, to the same
/// URL.
#[derive(Template)]
#[template(path = "folder.html")]
pub struct FolderChange {
    pub frame: Frame,
    /// Has no trailing slash.
    pub path: String,
    /// The destination of a move, or `None` for a deletion.
    pub to: Option<Field>,
    /// Identifies the listed secrets and their versions.
    pub seen: String,
    pub problem: Option<String>,
    /// Whether to offer the change. If not, `problem` gives the reason.
    pub is_possible: bool,
    /// The first of the affected secrets, relative to the folder.
    pub names: Vec<String>,
    pub total: u64,
    /// Secrets whose rotation target logs in with one of the affected secrets.
    pub dependents: Vec<String>,
    /// Set if the change would take a layer or a referenced secret from an environment.
    pub layer_warning: Option<String>,
    /// Whether the move was refused because a value would stop needing a token, so that the user can now insist.
    pub offers_tokenless_reads: bool,
}

impl FolderChange {
    fn verb(&self) -> &'static str {
        if self.to.is_some() { "Move" } else { "Delete" }
    }

    fn crumbs(&self) -> Vec<Crumb<'_>> {
        tree::crumbs(&self.path)
    }

    fn base_name(&self) -> &str {
        display::folder_and_name(&self.path).1
    }

    fn count_label(&self) -> String {
        display::pluralize(self.total, "secret")
    }

    fn unlisted(&self) -> u64 {
        self.total.saturating_sub(self.names.len() as u64)
    }

    fn button_class(&self) -> &'static str {
        if self.to.is_some() { "go" } else { "danger" }
    }
}

impl Framed for FolderChange {
    const SECTION: Section = Section::Secrets;

    fn title(&self) -> Cow<'_, str> {
        format!("{} the folder {}", self.verb(), self.base_name()).into()
    }
}

impl View for FolderChange {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}
