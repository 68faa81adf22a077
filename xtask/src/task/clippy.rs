//! Runs clippy on every target of the workspace, and fails on any warning.
//!
//! If `RUSTC_WORKSPACE_WRAPPER` names `xtask/clippy.sh`, as in CI, every build runs clippy. Cargo keeps the warnings of
//! each target and repeats them, so this check then builds only what the tests did not need.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use super::background::Background;
use crate::step::Step;
use crate::terminal::print_line;

const WRAPPER: &str = "xtask/clippy.sh";
const OPTIONS: [&str; 6] =
    ["--workspace", "--all-targets", "--locked", "--keep-going", "--quiet", "--message-format=json"];

/// A line of Cargo's JSON output.
#[derive(Deserialize)]
struct Event {
    message: Option<Diagnostic>,
}

#[derive(Deserialize)]
struct Diagnostic {
    rendered: String,
}

pub(super) struct Clippy {
    step: Step,
    process: Background,
}

impl Clippy {
    pub(super) fn start(root: &Path) -> anyhow::Result<Clippy> {
        let step = Step::cargo(if builds_run_clippy() { &["build"] } else { &["clippy"] });
        let mut command = step.command(root);
        command.args(OPTIONS);
        Ok(Clippy { step, process: Background::start(command, "clippy", root)? })
    }

    /// Waits for the result, prints the findings and returns whether there were none.
    pub(super) fn finish(self) -> anyhow::Result<bool> {
        print_line(&format!("\n$ {} {}", self.step.command_line(), OPTIONS.join(" ")));
        let (succeeded, output) = self.process.finish()?;
        let (diagnostics, cargo_messages) = parse_output(&output);
        for text in diagnostics.iter().map(String::as_str).chain(cargo_messages) {
            print_line(text);
        }
        Ok(succeeded && diagnostics.is_empty())
    }
}

#[expect(clippy::disallowed_methods, reason = "this is how Cargo is told to use the wrapper")]
fn builds_run_clippy() -> bool {
    std::env::var_os("RUSTC_WORKSPACE_WRAPPER").is_some_and(|wrapper| Path::new(&wrapper).ends_with(WRAPPER))
}

/// Returns the compiler's diagnostics and Cargo's own messages. A library and its unit tests report the same diagnostics.
fn parse_output(output: &str) -> (BTreeSet<String>, Vec<&str>) {
    let mut diagnostics = BTreeSet::new();
    let mut cargo_messages = Vec::new();
    for line in output.lines() {
        match serde_json::from_str::<Event>(line) {
            Ok(event) => diagnostics.extend(event.message.map(|message| message.rendered)),
            // A diagnostic that can't be read must still fail the check.
            Err(_) if line.contains("compiler-message") => diagnostics.extend([line.to_owned()]),
            Err(_) => cargo_messages.push(line),
        }
    }
    (diagnostics, cargo_messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_each_warning_of_a_successful_build_once() {
        let output = r#"{"reason":"compiler-artifact","fresh":true}
{"reason":"compiler-message","message":{"rendered":"warning: used `unwrap()`"}}
{"reason":"compiler-message","message":{"rendered":"warning: used `unwrap()`"}}
{"reason":"compiler-message","message":{"rendered":null}}
Blocking waiting for file lock
{"reason":"build-finished","success":true}"#;
        let (diagnostics, cargo_messages) = parse_output(output);
        assert_eq!(diagnostics.len(), 2);
        assert!(diagnostics.contains("warning: used `unwrap()`"));
        assert_eq!(cargo_messages, ["Blocking waiting for file lock"]);
    }
}
