//! Keeps development's values away from tests.
//!
//! A test runner's settings override a `.env` file, but not what `run` sets. Tests therefore need an environment that
//! leaves those variables to the runner.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_formats::test_runners::{read_phpunit, read_pytest};
use hyperion_vault_formats::{Entries, keys};

use super::files::{Files, Layer, Place};
use super::placement::{Contents, Definition, Outcome, place};
use super::repository::text_of;

pub(super) const TEST: &str = "test";
/// In the order in which each runner looks for them.
const RUNNER_FILES: [&str; 7] = [
    "phpunit.xml",
    "phpunit.dist.xml",
    "phpunit.xml.dist",
    "pytest.ini",
    "pyproject.toml",
    "tox.ini",
    "setup.cfg",
];

/// The tests have values of their own for some of development's variables.
pub(super) struct Conflict {
    pub(super) description: String,
    /// The environment that gives the tests their values.
    environment: &'static str,
    /// Its layers, if the files do not define it.
    offer: Option<Vec<Layer>>,
}

impl Conflict {
    /// Also makes the runner's settings the top layer of a test environment that the files define.
    pub(super) fn find(files: &mut Files, contents: &mut Contents) -> anyhow::Result<Option<Conflict>> {
        let defined = files.test_environment();
        let Some(default) = files.default_environment().filter(|name| Some(*name) != defined) else {
            return Ok(None);
        };
        let development = files.with_base(default);
        let mut layers = match (defined, files.framework) {
            (Some(name), _) => files.with_base(name),
            (None, Some(_)) => files.test_mode.clone(),
            (None, None) => {
                development.iter().filter(|layer| layer.place != Place::Personal).cloned().collect()
            }
        };
        if let Some((path, mut settings)) = runner_settings()? {
            // A file that agrees with the runner also serves commands such as `artisan migrate --env testing`.
            for own in place(&layers, files, contents).iter().filter(|_| defined.is_some()) {
                if settings.get(own.key).is_some_and(|entry| entry.text() == own.entry.text()) {
                    settings = keys::without(&settings, own.key);
                }
            }
            layers.push(Layer::new(&path, Place::TestRunner));
            contents.insert(path, settings);
            files.environments.extend(defined.map(|name| (name.to_owned(), layers.clone())));
        }
        let (keys, paths) = differences(&development, &layers, files, contents);
        Ok((!keys.is_empty()).then(|| Conflict {
            description: format!(
                "under a plain `run`, your tests would get {default}'s {keys} instead of the values in {paths}, and \
                 could erase {default}'s data"
            ),
            environment: defined.unwrap_or(TEST),
            offer: defined.is_none().then_some(layers),
        }))
    }

    pub(super) fn has_offer(&self) -> bool {
        self.offer.is_some()
    }

    pub(super) fn accept(&mut self, files: &mut Files) {
        if let Some(layers) = self.offer.take() {
            files.environments.insert(TEST.to_owned(), layers);
            files.has_derived_test = true;
        }
    }

    /// Call this if the vault already has the environment.
    pub(super) fn withdraw_offer(&mut self) {
        self.offer = None;
    }

    pub(super) fn warning(&self) -> String {
        let advice = match self.offer {
            Some(_) => "--with-test adds an environment for them".to_owned(),
            None => {
                format!("start them with `{}`", ShellCommand::program("run").option("-e", self.environment))
            }
        };
        format!("warning: {}; {advice}", self.description)
    }

    pub(super) fn next_step(&self) -> String {
        let run = ShellCommand::new("run").option("-e", self.environment).literal("-- PROGRAM");
        match self.offer {
            Some(_) => {
                "Before you run tests or delete a file, repeat this command with --with-test".to_owned()
            }
            None => format!("Run your tests:      {run}"),
        }
    }
}

/// Returns the values that no environment gets because the runner replaces them. Other commands still need them.
pub(super) fn hidden_by_runner<'a>(
    layers: &'a [Layer],
    files: &Files,
    contents: &'a Contents,
) -> Vec<Definition<'a>> {
    let [below @ .., Layer { place: Place::TestRunner, .. }] = layers else { return Vec::new() };
    let placed: Vec<_> = files.environments.values().flat_map(|each| place(each, files, contents)).collect();
    place(below, files, contents)
        .into_iter()
        .filter(|own| own.outcome != Outcome::Committed)
        .filter(|own| !placed.iter().any(|other| other.key == own.key && other.path == own.path))
        .map(|own| Definition { outcome: Outcome::Stays("it would override the test runner's value"), ..own })
        .collect()
}

/// Lists the variables that `run` would set to other values than the tests' own, and the files that hold those.
fn differences(
    development: &[Layer],
    test: &[Layer],
    files: &Files,
    contents: &Contents,
) -> (String, String) {
    let given = place(development, files, contents);
    let mut keys = BTreeSet::new();
    let mut paths = BTreeSet::new();
    for own in place(test, files, contents) {
        let is_replaced = given
            .iter()
            .any(|other| other.key == own.key && other.moves() && other.entry.text() != own.entry.text());
        if is_replaced && development.iter().all(|layer| layer.path != own.path) {
            keys.insert(own.key);
            paths.insert(own.path.display().to_string());
        }
    }
    (Vec::from_iter(keys).join(", "), Vec::from_iter(paths).join(", "))
}

fn runner_settings() -> anyhow::Result<Option<(PathBuf, Entries)>> {
    for file in RUNNER_FILES {
        let Some(text) = text_of(Path::new(file)) else { continue };
        let is_phpunit = file.starts_with("phpunit");
        let settings = if is_phpunit { read_phpunit(&text) } else { read_pytest(&text) }.context(file)?;
        // Most of pytest's files also serve other tools.
        if is_phpunit || !settings.is_empty() {
            return Ok(Some((file.into(), settings)));
        }
    }
    Ok(None)
}
