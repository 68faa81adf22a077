//! Markup that several templates share, or that one uses several times. They call it as `{{ parts::link(it) }}`.
//!
//! Askama compiles a macro or an included file again wherever it is used. Each part is a template of its own, so it is
//! compiled once. A part escapes its own values, which makes it [`Safe`], and writes directly to the page's buffer.

use askama::Template;
use askama::filters::Safe;

use super::{
    Confirmed, Content, Control, ControlKind, DisplayValue, Field, Findings, Frame, Grid, Input, InputKind,
    LABELLED_ROWS_MAX, Link, LinkStyle, Panel, Rotation, Row, SecretRow, Table, parts,
};
use crate::filters;

/// A link in its style.
pub(super) fn link(it: &Link) -> Safe<LinkPart<'_>> {
    Safe(LinkPart { it })
}

#[derive(Template)]
#[template(path = "parts/link.html")]
pub(super) struct LinkPart<'a> {
    it: &'a Link,
}

/// A link without its style.
pub(super) fn anchor(it: &Link) -> Safe<AnchorPart<'_>> {
    Safe(AnchorPart { it })
}

#[derive(Template)]
#[template(path = "parts/anchor.html")]
pub(super) struct AnchorPart<'a> {
    it: &'a Link,
}

/// Links on one line.
pub(super) fn links(all: &[Link]) -> Safe<LinksPart<'_>> {
    Safe(LinksPart { all })
}

#[derive(Template)]
#[template(path = "parts/links.html")]
pub(super) struct LinksPart<'a> {
    all: &'a [Link],
}

/// Links as buttons, except for [`LinkStyle::MoreRows`].
pub(super) fn buttons(all: &[Link]) -> Safe<ButtonsPart<'_>> {
    Safe(ButtonsPart { all })
}

#[derive(Template)]
#[template(path = "parts/buttons.html")]
pub(super) struct ButtonsPart<'a> {
    all: &'a [Link],
}

pub(super) fn panel<'a>(it: &'a Panel, is_first: &bool) -> Safe<PanelPart<'a>> {
    Safe(PanelPart { it, is_first: *is_first })
}

#[derive(Template)]
#[template(path = "parts/panel.html")]
pub(super) struct PanelPart<'a> {
    it: &'a Panel,
    is_first: bool,
}

pub(super) fn facts(all: &[(String, String)]) -> Safe<FactsPart<'_>> {
    Safe(FactsPart { all })
}

#[derive(Template)]
#[template(path = "parts/facts.html")]
pub(super) struct FactsPart<'a> {
    all: &'a [(String, String)],
}

/// A button of the CSS class `class`, and the dialog `id` that it opens, which submits the enclosing form.
pub(super) fn confirmed<'a>(action: &'a Confirmed, id: &'a str, class: &'a str) -> Safe<ConfirmedPart<'a>> {
    Safe(ConfirmedPart { action, id, class })
}

#[derive(Template)]
#[template(path = "parts/confirmed.html")]
pub(super) struct ConfirmedPart<'a> {
    action: &'a Confirmed,
    id: &'a str,
    class: &'a str,
}

/// `id` distinguishes the dialogs of this table from those of other tables. Their forms post to `address`.
pub(super) fn table<'a>(
    frame: &'a Frame,
    it: &'a Table,
    id: &usize,
    address: &'a str,
) -> Safe<TablePart<'a>> {
    let Table { title, columns, rows, empty, links } = it;
    Safe(TablePart { frame, title, columns: columns.to_vec(), rows, empty, links, id: *id, address })
}

/// Like [`table`], for a table of a secrets engine.
pub(super) fn grid<'a>(frame: &'a Frame, it: &'a Grid, id: &usize, address: &'a str) -> Safe<TablePart<'a>> {
    let Grid { title, columns, rows, empty, links } = it;
    let columns = columns.iter().map(String::as_str).collect();
    Safe(TablePart { frame, title, columns, rows, empty, links, id: *id, address })
}

#[derive(Template)]
#[template(path = "parts/table.html")]
pub(super) struct TablePart<'a> {
    frame: &'a Frame,
    title: &'a str,
    columns: Vec<&'a str>,
    rows: &'a [Row],
    empty: &'a str,
    links: &'a [Link],
    id: usize,
    address: &'a str,
}

impl TablePart<'_> {
    fn has_actions(&self) -> bool {
        self.rows.iter().any(|row| row.action.is_some())
    }

    /// The heading that a narrow screen shows in front of a cell.
    fn column(&self, index: &usize) -> &str {
        self.columns.get(*index).copied().unwrap_or_default()
    }
}

/// A table of secrets. Names are displayed relative to `folder`, with matches of `query` highlighted.
pub(super) fn secret_rows<'a>(
    frame: &'a Frame,
    caption: &'a str,
    list: &'a [SecretRow],
    folder: &'a str,
    query: &'a str,
) -> Safe<SecretRowsPart<'a>> {
    Safe(SecretRowsPart { frame, caption, list, folder, query })
}

#[derive(Template)]
#[template(path = "parts/secret_rows.html")]
pub(super) struct SecretRowsPart<'a> {
    frame: &'a Frame,
    caption: &'a str,
    list: &'a [SecretRow],
    folder: &'a str,
    query: &'a str,
}

/// `class`, `list` and `hint` may be empty. Templates call this through `ui::text_field`, where they are optional.
pub(super) fn text_field<'a>(
    id: &'a str,
    label: &'a str,
    it: &'a Field,
    class: &'a str,
    list: &'a str,
    hint: &'a str,
) -> Safe<TextFieldPart<'a>> {
    Safe(TextFieldPart { id, label, it, class, list, hint })
}

#[derive(Template)]
#[template(path = "parts/text_field.html")]
pub(super) struct TextFieldPart<'a> {
    id: &'a str,
    label: &'a str,
    it: &'a Field,
    class: &'a str,
    list: &'a str,
    hint: &'a str,
}

pub(super) fn input(it: &Input) -> Safe<InputPart<'_>> {
    Safe(InputPart { it })
}

#[derive(Template)]
#[template(path = "parts/input.html")]
pub(super) struct InputPart<'a> {
    it: &'a Input,
}

pub(super) fn control(it: &Control) -> Safe<ControlPart<'_>> {
    Safe(ControlPart { it })
}

#[derive(Template)]
#[template(path = "parts/control.html")]
pub(super) struct ControlPart<'a> {
    it: &'a Control,
}

/// A revealed value, or its mask.
pub(super) fn shown(value: &DisplayValue) -> Safe<ShownPart<'_>> {
    Safe(ShownPart { value })
}

#[derive(Template)]
#[template(path = "parts/shown.html")]
pub(super) struct ShownPart<'a> {
    value: &'a DisplayValue,
}

/// A secret's values, with the buttons that reveal, hide and copy them.
pub(super) fn value<'a>(frame: &'a Frame, content: &'a Content) -> Safe<ValuePart<'a>> {
    Safe(ValuePart { frame, content })
}

#[derive(Template)]
#[template(path = "parts/value.html")]
pub(super) struct ValuePart<'a> {
    frame: &'a Frame,
    content: &'a Content,
}

/// The list of problems.
pub(super) fn attention<'a>(frame: &'a Frame, findings: &'a Findings) -> Safe<AttentionPart<'a>> {
    Safe(AttentionPart { frame, findings })
}

#[derive(Template)]
#[template(path = "parts/attention.html")]
pub(super) struct AttentionPart<'a> {
    frame: &'a Frame,
    findings: &'a Findings,
}
