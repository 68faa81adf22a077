//! Decides where each variable of an environment goes.
//!
//! What `run` sets overrides every file that the program still loads. A value may therefore move only if nothing that
//! stays in a file overrides it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use hyperion_vault_formats::{Entries, Entry, is_restricted};

use super::files::{Files, Layer, Place};

/// A server sets these itself to override the defaults for development.
const MODE_VARIABLES: &str = "APP_DEBUG APP_ENV DEBUG DJANGO_DEBUG DJANGO_ENV DJANGO_SETTINGS_MODULE ENV ENVIRONMENT \
    FLASK_DEBUG FLASK_ENV MIX_ENV NODE_ENV RACK_ENV RAILS_ENV";

pub(super) type Contents = BTreeMap<PathBuf, Entries>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Vault,
    Personal,
    /// Its whole file stays in place.
    Committed,
    /// The test runner sets it.
    TestRunner,
    /// The line must stay in its file, for this reason.
    Stays(&'static str),
}

pub(super) struct Definition<'a> {
    pub(super) key: &'a str,
    pub(super) entry: &'a Entry,
    pub(super) path: &'a Path,
    pub(super) outcome: Outcome,
}

impl Definition<'_> {
    pub(super) fn moves(&self) -> bool {
        matches!(self.outcome, Outcome::Vault | Outcome::Personal)
    }
}

/// Returns the team's definition of each variable, and the personal one that overrides it, in the order of the files.
pub(super) fn place<'a>(layers: &'a [Layer], files: &Files, contents: &'a Contents) -> Vec<Definition<'a>> {
    let mut definitions = Vec::new();
    let mut settled = BTreeSet::new();
    let mut personal = BTreeMap::new();
    for layer in layers.iter().rev() {
        let is_default = files.is_default(&layer.path);
        let entries: Vec<_> = contents.get(&layer.path).into_iter().flat_map(Entries::iter).collect();
        for (key, entry) in entries.into_iter().rev() {
            let is_personal = layer.place == Place::Personal;
            if settled.contains(key) || (is_personal && personal.contains_key(key)) {
                continue;
            }
            let reason = match personal.get(key) {
                Some(Outcome::Stays(_)) => Some("it would override your local file"),
                _ => reason_to_stay(key, entry, is_default, files),
            };
            let outcome = match (layer.place, reason) {
                (Place::Repository, _) => Outcome::Committed,
                (Place::TestRunner, _) => Outcome::TestRunner,
                (_, Some(reason)) => Outcome::Stays(reason),
                (Place::Vault, None) => Outcome::Vault,
                (Place::Personal, None) => Outcome::Personal,
            };
            if is_personal {
                personal.insert(key, outcome);
            } else {
                settled.insert(key);
            }
            definitions.push(Definition { key, entry, path: &layer.path, outcome });
        }
    }
    definitions.reverse();
    definitions
}

fn reason_to_stay(key: &str, entry: &Entry, is_default: bool, files: &Files) -> Option<&'static str> {
    if is_default && MODE_VARIABLES.split(' ').any(|variable| variable == key) {
        return Some("it would override the mode that a server sets");
    }
    let framework = files.framework?;
    if framework.reads_at_startup(key) || is_restricted(key, None) {
        return Some("it would change how the program starts");
    }
    framework.may_rewrite(entry).then_some("the framework may expand or unescape it")
}

/// Returns the names in `$NAME` and `${NAME…}`.
pub(super) fn references(text: &str) -> impl Iterator<Item = &str> {
    let is_end = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    text.split('$').skip(1).filter_map(move |rest| rest.trim_start_matches('{').split(is_end).next())
}
