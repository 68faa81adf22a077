//! View model for every page of a secrets engine.

use std::borrow::Cow;

use askama::Template;

use super::frame::{self, Framed, Section};
use super::{DisplayValue, Frame, Link, Plaintext, Row, parts};
use crate::filters;
use crate::html::{Html, RenderError, RenderMode, View};

/// Every form posts to `address`.
#[derive(Template)]
#[template(path = "engine.html")]
pub struct EnginePage {
    pub frame: Frame,
    pub crumbs: Vec<Link>,
    pub title: String,
    /// Whether the title is the name of a mount or item.
    pub is_name: bool,
    pub subtitle: String,
    pub address: String,
    /// Creates an item.
    pub primary: Option<Link>,
    pub buttons: Vec<Link>,
    pub menu: Vec<Link>,
    pub problem: Option<String>,
    pub panes: Vec<Pane>,
    /// Shown beside the panes.
    pub settings: Vec<(String, String)>,
    /// Whether the page shows a secret that can be requested again, and so hides it after a while.
    pub reveals: bool,
}

pub enum Pane {
    Text(String),
    Warning(String),
    Verdict(bool, String),
    /// Each link, after whether it is the current page.
    Tabs(Vec<(bool, Link)>),
    Facts(Vec<(String, String)>),
    /// A result to copy, after its heading.
    Value(String, DisplayValue),
    /// A long setting to copy, after its heading.
    Code(String, String),
    /// A PNG image in base64, after its heading.
    Image(String, Plaintext),
    /// The subject of the page.
    List(Grid),
    /// A table below its title.
    Table(Grid),
    /// Opens `target` with the query parameters `show` and `name`.
    Lookup {
        label: String,
        target: String,
        show: String,
    },
    Search(Search),
    Form(RouteForm),
    /// The name and content of each file.
    Downloads(Vec<(String, Plaintext)>),
    Setup(Vec<SetupStep>),
}

pub struct SetupStep {
    pub title: &'static str,
    pub help: &'static str,
    pub is_done: bool,
    /// Only the next step has any.
    pub links: Vec<Link>,
}

/// Opens `target` with the query parameters `show`, `search` and `order`.
pub struct Search {
    pub target: String,
    pub show: String,
    pub text: String,
    pub hint: &'static str,
    pub order: &'static str,
    pub orders: &'static [&'static str],
}

impl Search {
    fn has(&self, order: &str) -> bool {
        self.order == order
    }
}

#[derive(Default)]
pub struct Grid {
    pub title: String,
    pub columns: Vec<String>,
    pub rows: Vec<Row>,
    /// Shown if there are no rows.
    pub empty: String,
    pub links: Vec<Link>,
}

pub struct RouteForm {
    /// Empty if a tab or the title of the page names the form.
    pub heading: String,
    pub help: &'static str,
    pub controls: Vec<Control>,
    /// Folded away, unless one of them was changed.
    pub advanced: Vec<Control>,
    /// The button's name and label.
    pub button: (&'static str, &'static str),
    pub is_destructive: bool,
    /// Whether to draw the form as a hidden value.
    pub is_sealed: bool,
    pub cancel: Option<String>,
}

pub struct Control {
    pub name: &'static str,
    pub label: String,
    pub hint: &'static str,
    pub placeholder: &'static str,
    pub kind: ControlKind,
    pub value: Plaintext,
    /// The value with which the form started. It is posted as `seen_NAME`.
    pub seen: String,
}

pub enum ControlKind {
    Text,
    /// Never rendered with a value.
    Password,
    Lines,
    /// Lines, and whether the checkbox `base64_NAME` is set.
    Data(bool),
    /// Posts `false`, followed by `true` if it is set.
    Checkbox(bool),
    Select(Vec<&'static str>),
}

impl Control {
    pub(super) fn has(&self, value: &str) -> bool {
        self.value.as_input() == value
    }
}

impl RouteForm {
    fn is_unfolded(&self) -> bool {
        self.advanced.iter().any(|control| !control.has(&control.seen))
    }

    fn button_class(&self) -> &'static str {
        if self.is_destructive { "danger" } else { "go" }
    }
}

impl Framed for EnginePage {
    const SECTION: Section = Section::Engines;

    fn title(&self) -> Cow<'_, str> {
        self.title.as_str().into()
    }
}

impl View for EnginePage {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }

    fn reveals(&self) -> bool {
        self.reveals
    }
}
