//! `cargo xtask lint`: the checks that run no tests.

use std::path::Path;

use super::summary::Summary;
use super::{needs, one_build, python};
use crate::step::Step;
use crate::terminal::print_line;
use crate::tidy;

const FORMAT: Step = Step::cargo(&["fmt", "--all", "--check"]);
const CLIPPY: Step = Step::cargo(&[
    "clippy",
    "--workspace",
    "--all-targets",
    "--locked",
    "--keep-going",
    "--",
    "--deny",
    "warnings",
]);
const DOC: Step =
    Step::cargo(&["doc", "--workspace", "--locked", "--no-deps", "--document-private-items", "--keep-going"])
        .with_env(&[("RUSTDOCFLAGS", "-Dwarnings")]);

const DENY: Step = Step::new(
    "target/tools/cargo-deny/bin/cargo-deny",
    &["--workspace", "--locked", "--log-level=error", "check", "bans", "licenses", "sources"],
);
/// Advisories need access to GitHub and change without a commit, so only a user's own cargo-deny checks them.
const HAS_OWN_DENY: Step = Step::cargo(&["deny", "--version"]);
const ADVISORIES: Step = Step::cargo(&["deny", "--workspace", "check", "advisories"]);

/// Runs every check without modifying source files.
pub(crate) fn lint(root: &Path) -> anyhow::Result<bool> {
    needs::ensure_installed(needs::LINT_NEEDS, root)?;
    let mut summary = Summary::default();
    summary.run(FORMAT, root);
    summary.record("cargo xtask tidy", || tidy::run(root));
    summary.record("one build for all commands", || one_build::check(root));
    summary.run(CLIPPY, root);
    summary.run(DOC, root);
    summary.record("ruff and mypy", || python::lint(root));
    summary.run(DENY, root);
    if HAS_OWN_DENY.succeeds(root) {
        summary.run(ADVISORIES, root);
    } else {
        print_line("advisories were not checked: install cargo-deny on the PATH to enable that");
    }
    Ok(summary.print())
}
