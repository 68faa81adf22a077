//! View model for comparing two folders or secrets.

use std::borrow::Cow;

use askama::Template;

use super::audit::query_of;
use super::frame::{self, Framed, Section};
use super::{Field, Frame};
use crate::html::{Extent, Html, RenderError, Screen};
use crate::{filters, words};

/// `GET /ui/compare?left=&right=`, with `show` and `after`.
///
/// Sends to the same address `copy_over=<name within the folder>`: from the left to the right, done at once, with the
/// way back in a toast.
#[derive(Template)]
#[template(path = "compare.html", blocks = ["part"])]
pub struct Compare {
    pub frame: Frame,
    pub left: Field,
    pub right: Field,
    /// Autocomplete suggestions.
    pub folders: Vec<String>,
    /// `None` until both sides are specified.
    pub comparison: Option<Comparison>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    pub shown: ComparedFilter,
    pub only_left: u64,
    pub only_right: u64,
    pub different: u64,
    pub same: u64,
    /// Entries missing on one side come first.
    pub rows: Vec<ComparedRow>,
    pub after: Option<String>,
    /// Whether the user may create secrets in the right-hand folder.
    pub may_copy: bool,
}

/// The row filter selected by `?show=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ComparedFilter {
    /// Missing or different entries.
    Unequal,
    OnlyLeft,
    OnlyRight,
    Same,
}

impl ComparedFilter {
    /// Each filter and its query value.
    pub const ALL: [(ComparedFilter, &'static str); 4] = [
        (ComparedFilter::Unequal, ""),
        (ComparedFilter::OnlyLeft, "left"),
        (ComparedFilter::OnlyRight, "right"),
        (ComparedFilter::Same, "same"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<ComparedFilter> {
        ComparedFilter::ALL.iter().find(|(_, code)| *code == text).map(|(filter, _)| *filter)
    }
}

/// A secret or key that exists on at least one side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComparedRow {
    /// Relative to the folder. Empty when comparing two secrets.
    pub name: String,
    /// The compared key, or empty if the row covers the whole secret.
    pub key: String,
    pub compared: Compared,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compared {
    OnlyLeft,
    OnlyRight,
    Different,
    Same,
}

impl Comparison {
    fn is_unequal(&self) -> bool {
        self.shown == ComparedFilter::Unequal
    }
}

impl ComparedRow {
    fn label(&self) -> Cow<'_, str> {
        match (self.name.as_str(), self.key.as_str()) {
            ("", "") => "value".into(),
            ("", key) => key.into(),
            (name, "") => name.into(),
            (name, key) => format!("{name}#{key}").into(),
        }
    }

    /// Only whole secrets can be copied, not individual keys.
    fn can_be_copied(&self) -> bool {
        self.compared == Compared::OnlyLeft && self.key.is_empty()
    }

    fn is_at_left(&self) -> bool {
        self.compared != Compared::OnlyRight
    }

    fn is_at_right(&self) -> bool {
        self.compared != Compared::OnlyLeft
    }

    fn is_different(&self) -> bool {
        self.compared == Compared::Different
    }
}

struct Tab {
    address: String,
    word: String,
    count: u64,
    is_current: bool,
}

impl Compare {
    /// Returns the column headings: the last path segments, or the full paths if those are equal.
    fn sides(&self) -> (&str, &str) {
        let (left, right) = (self.left.value.as_str(), self.right.value.as_str());
        let (short_left, short_right) = (words::folder_and_name(left).1, words::folder_and_name(right).1);
        if short_left == short_right { (left, right) } else { (short_left, short_right) }
    }

    fn tabs(&self, comparison: &Comparison) -> Vec<Tab> {
        let (left, right) = self.sides();
        let tabs = ComparedFilter::ALL.into_iter().map(|(filter, code)| {
            let (word, count) = match filter {
                ComparedFilter::Unequal => (
                    "Missing or different".to_owned(),
                    comparison.only_left + comparison.only_right + comparison.different,
                ),
                ComparedFilter::OnlyLeft => (format!("Not in {right}"), comparison.only_left),
                ComparedFilter::OnlyRight => (format!("Not in {left}"), comparison.only_right),
                ComparedFilter::Same => ("The same".to_owned(), comparison.same),
            };
            Tab { address: self.address(code, ""), word, count, is_current: filter == comparison.shown }
        });
        tabs.collect()
    }

    fn address(&self, show: &str, after: &str) -> String {
        query_of(&[
            ("left", &self.left.value),
            ("right", &self.right.value),
            ("show", show),
            ("after", after),
        ])
    }

    fn address_of_more(&self, comparison: &Comparison, after: &str) -> String {
        let show = ComparedFilter::ALL.iter().find(|(filter, _)| *filter == comparison.shown);
        self.address(show.map_or("", |(_, code)| code), after)
    }

    /// Returns the full name of the row's secret.
    fn secret_of(&self, row: &ComparedRow) -> String {
        let side = if row.is_at_left() { &self.left.value } else { &self.right.value };
        if row.name.is_empty() { side.clone() } else { format!("{side}/{}", row.name) }
    }

    fn address_swapped(&self) -> String {
        query_of(&[("left", &self.right.value), ("right", &self.left.value)])
    }
}

impl Framed for Compare {
    const SECTION: Section = Section::Compare;

    fn title(&self) -> Cow<'_, str> {
        "Compare".into()
    }
}

impl Screen for Compare {
    fn render(&self, extent: Extent) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), extent)
    }
}
