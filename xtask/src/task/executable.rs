//! Builds the executable for the end-to-end tests. Each of their processes would otherwise ask Cargo for it.

use std::path::Path;

use anyhow::Context;
use serde_json::Value;

use crate::step::Step;
use crate::terminal::print_line;

/// The package of the tests that run the executable.
pub(super) const END_TO_END_TESTS: &str = "hyperion-vault-end-to-end-tests";

/// Tells those tests the path that [`build`] returned.
pub(super) const VARIABLE: &str = "VAULT_TEST_BUILT_EXECUTABLE";

/// Selects no package, so that the dependencies have the same features as for the tests.
const BUILD: Step = Step::cargo(&["build", "--locked", "--bin", "hyperion-vault"]);

/// Builds the executable with additional `options` for Cargo, and returns its absolute path.
pub(super) fn build(options: &[&str], root: &Path) -> anyhow::Result<String> {
    print_line(format!("\n$ {} {}", BUILD.command_line(), options.join(" ")).trim_end());
    let output =
        BUILD.output_with(&[options, &["--message-format=json-render-diagnostics"]].concat(), root)?;
    let mut messages =
        serde_json::Deserializer::from_slice(&output).into_iter::<Value>().map_while(Result::ok);
    let path = messages.find_map(|message| Some(message.get("executable")?.as_str()?.to_owned()));
    path.context("Cargo did not report the path of the executable")
}
