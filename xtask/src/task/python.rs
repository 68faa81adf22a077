//! Runs ruff and mypy on every Python file that is not listed as exempt.

use std::path::Path;

use crate::step::Step;

const EXEMPT: &str = include_str!("../../python-exempt.txt");
const LIST: Step =
    Step::new("git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.py"]);
const RUFF: Step = Step::new("target/tools/linters/bin/ruff", &["check", "--no-cache"]);
const MYPY: Step = Step::new("target/tools/linters/bin/mypy", &["--config-file", ".config/mypy.ini"]);

/// Returns whether both tools accept the files.
pub(super) fn lint(root: &Path) -> anyhow::Result<bool> {
    let listed = String::from_utf8(LIST.output(root)?)?;
    let is_checked = |path: &&str| !EXEMPT.lines().any(|exempt| exempt == *path) && root.join(path).is_file();
    let files: Vec<_> = listed.split_terminator('\0').filter(is_checked).collect();
    // Without arguments, ruff would check the exempt files.
    if files.is_empty() {
        return Ok(true);
    }
    Ok(RUFF.run_with(&files, &[], root)? & MYPY.run_with(&files, &[], root)?)
}
