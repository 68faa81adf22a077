//! The editor's unsaved state. Nodes keep none, so it travels in the form.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::VersionTag;

use crate::form::Form;
use crate::view::{Draft, Intent, Place, Plaintext};

pub(super) const CHANGES_MAX: usize = 2_000;

pub(super) type Changes = BTreeMap<Place, Draft>;

#[derive(Default)]
pub(super) struct Drafts {
    pub(super) changes: Changes,
    /// The cells that are revealed but unchanged.
    pub(super) open: BTreeSet<Place>,
}

pub(super) fn malformed() -> AppError {
    AppError::Invalid("the form is malformed: reload the page".to_owned())
}

impl Drafts {
    /// Reads the form, and applies its button if that needs no stored value.
    pub(super) fn parse(form: &Form) -> Result<Drafts, AppError> {
        let fields: BTreeMap<_, _> = form.fields().collect();
        let mut drafts = Drafts::default();
        // A pressed button comes last, and replaces the draft of its cell.
        for code in form.all("draft").chain(form.button("stage").or(form.button("restore"))) {
            let (place, mut draft) = Draft::parse(code).ok_or_else(malformed)?;
            if draft.has_text() {
                let text = fields.get(place.field().as_str()).ok_or_else(malformed)?;
                draft.text = Plaintext::from((*text).to_owned());
            }
            if draft.is_change() {
                drafts.changes.insert(place, draft);
            } else {
                drafts.open.insert(place);
            }
        }
        if let Some(place) = form.button("open").or(form.button("copy")) {
            drafts.open.insert(Place::parse(place).ok_or_else(malformed)?);
        }
        if let Some(place) = form.button("close").or(form.button("drop")).and_then(Place::parse) {
            drafts.changes.remove(&place);
            drafts.open.remove(&place);
        }
        if form.button("conceal").is_some() {
            drafts.open.clear();
        }
        if let Some((place, newer)) = form.button("overwrite").and_then(Draft::parse) {
            drafts.changes.entry(place).and_modify(|draft| draft.seen = newer.seen);
        }
        Ok(drafts)
    }

    /// Gives each copy that has none the version of its source, so that it cannot take a later value unnoticed.
    pub(super) fn bind_copies(&mut self, tag_of: impl Fn(&Place) -> Option<VersionTag>) {
        for (place, draft) in &mut self.changes {
            if let (Intent::Copy(side), None) = (draft.intent, draft.source) {
                draft.source = tag_of(&place.on(side)).map(|tag| tag.number().get());
            }
        }
    }

    /// Returns every cell that a change reads or writes.
    pub(super) fn places(&self) -> Vec<Place> {
        let sources = self.changes.iter().filter_map(|(place, draft)| match draft.intent {
            Intent::Copy(side) => Some(place.on(side)),
            _ => None,
        });
        sources.chain(self.changes.keys().cloned()).collect()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::view::query_string;

    fn parse(fields: &[(&str, &str)]) -> Result<Drafts, AppError> {
        let encode = |text| query_string(&[("", text)]).replace("?=", "");
        let pairs = fields.iter().map(|&(name, value)| format!("{}={}", encode(name), encode(value)));
        Drafts::parse(&Form::parse(&Vec::from_iter(pairs).join("&")).unwrap())
    }

    #[test]
    fn a_revealed_value_is_a_change_only_if_edited() {
        let place = Place::new(1, "a:b", "ü ,%41\r\n");
        let code = Draft::new(Intent::Text, "3", "a\nb".to_owned().into()).unchanged().code(&place);
        let untouched = parse(&[("draft", &code), (&place.field(), "a\r\nb")]).unwrap();
        assert!(untouched.changes.is_empty() && untouched.open.contains(&place));
        let edited = parse(&[("draft", &code), (&place.field(), "c"), ("conceal", "1")]).unwrap();
        assert_eq!(edited.changes.get(&place).unwrap().text.as_input(), "c");
    }

    #[test]
    fn rejects_incomplete_drafts() {
        for code in ["0::A,text,,", "0::A", "x::A,remove,,", "0::%ff,remove,,", "0::A,copy-x,,"] {
            assert!(parse(&[("draft", code)]).is_err(), "{code}");
        }
    }
}
