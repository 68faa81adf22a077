//! View model for comparing two folders or secrets.

use std::borrow::Cow;

use askama::Template;

use super::audit::query_string;
use super::frame::{self, Framed, Section};
use super::{Field, Frame};
use crate::html::{Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/compare?left=&right=`, with `show` and `after`.
///
/// Posting `copy_over=<relative name>` to the same URL copies a secret from the left folder to the right.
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
    pub shown: ComparisonFilter,
    pub only_left: u64,
    pub only_right: u64,
    pub different: u64,
    pub same: u64,
    /// Entries missing on one side come first.
    pub rows: Vec<ComparisonRow>,
    pub after: Option<String>,
    /// Whether the user may create secrets in the right-hand folder.
    pub may_copy: bool,
}

/// The row filter selected by `?show=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ComparisonFilter {
    /// Missing or different entries.
    Unequal,
    OnlyLeft,
    OnlyRight,
    Same,
}

impl ComparisonFilter {
    /// Each filter and its query value.
    pub const ALL: [(ComparisonFilter, &'static str); 4] = [
        (ComparisonFilter::Unequal, ""),
        (ComparisonFilter::OnlyLeft, "left"),
        (ComparisonFilter::OnlyRight, "right"),
        (ComparisonFilter::Same, "same"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<ComparisonFilter> {
        ComparisonFilter::ALL.iter().find(|(_, code)| *code == text).map(|(filter, _)| *filter)
    }
}

/// A secret or key that exists on at least one side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComparisonRow {
    /// Relative to the folder. Empty when comparing two secrets.
    pub name: String,
    /// The compared key, or empty if the row covers the whole secret.
    pub key: String,
    pub compared: DiffStatus,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiffStatus {
    OnlyLeft,
    OnlyRight,
    Different,
    Same,
}

impl Comparison {
    fn is_unequal(&self) -> bool {
        self.shown == ComparisonFilter::Unequal
    }
}

impl ComparisonRow {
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
        self.compared == DiffStatus::OnlyLeft && self.key.is_empty()
    }

    fn exists_on_left(&self) -> bool {
        self.compared != DiffStatus::OnlyRight
    }

    fn exists_on_right(&self) -> bool {
        self.compared != DiffStatus::OnlyLeft
    }

    fn is_different(&self) -> bool {
        self.compared == DiffStatus::Different
    }
}

struct Tab {
    address: String,
    label: String,
    count: u64,
    is_current: bool,
}

impl Compare {
    /// Returns the column headings: the last path segments, or the full paths if those are equal.
    fn sides(&self) -> (&str, &str) {
        let (left, right) = (self.left.value.as_str(), self.right.value.as_str());
        let (short_left, short_right) = (display::folder_and_name(left).1, display::folder_and_name(right).1);
        if short_left == short_right { (left, right) } else { (short_left, short_right) }
    }

    fn tabs(&self, comparison: &Comparison) -> Vec<Tab> {
        let (left, right) = self.sides();
        let tabs = ComparisonFilter::ALL.into_iter().map(|(filter, code)| {
            let (label, count) = match filter {
                ComparisonFilter::Unequal => (
                    "Missing or different".to_owned(),
                    comparison.only_left + comparison.only_right + comparison.different,
                ),
                ComparisonFilter::OnlyLeft => (format!("Not in {right}"), comparison.only_left),
                ComparisonFilter::OnlyRight => (format!("Not in {left}"), comparison.only_right),
                ComparisonFilter::Same => ("Identical".to_owned(), comparison.same),
            };
            Tab { address: self.address(code, ""), label, count, is_current: filter == comparison.shown }
        });
        tabs.collect()
    }

    fn address(&self, show: &str, after: &str) -> String {
        query_string(&[
            ("left", &self.left.value),
            ("right", &self.right.value),
            ("show", show),
            ("after", after),
        ])
    }

    fn next_page_url(&self, comparison: &Comparison, after: &str) -> String {
        let show = ComparisonFilter::ALL.iter().find(|(filter, _)| *filter == comparison.shown);
        self.address(show.map_or("", |(_, code)| code), after)
    }

    /// Returns the full name of the row's secret.
    fn secret_name(&self, row: &ComparisonRow) -> String {
        let side = if row.exists_on_left() { &self.left.value } else { &self.right.value };
        if row.name.is_empty() { side.clone() } else { format!("{side}/{}", row.name) }
    }

    fn swapped_url(&self) -> String {
        query_string(&[("left", &self.right.value), ("right", &self.left.value)])
    }
}

impl Framed for Compare {
    const SECTION: Section = Section::Compare;

    fn title(&self) -> Cow<'_, str> {
        "Compare".into()
    }
}

impl View for Compare {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), render_mode)
    }
}
