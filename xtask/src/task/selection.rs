//! Finds the packages that can contain a test, so that a filtered run builds no others.

use std::fs;
use std::path::Path;

use super::executable::END_TO_END_TESTS;
use super::workspace::members;

/// The packages that a quick run leaves out, because their tests run the executable, Cargo or the packaging tools.
pub(super) const NOT_QUICK: [&str; 2] = [END_TO_END_TESTS, "xtask"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    /// The tests that need neither the executable nor another program.
    Quick,
}

/// The tests to run.
pub(super) struct Selection<'a> {
    pub(super) scope: Scope,
    filters: &'a [&'a str],
    packages: Vec<String>,
}

impl<'a> Selection<'a> {
    /// # Errors
    /// If no package can contain a matching test.
    pub(super) fn new(root: &Path, scope: Scope, filters: &'a [&'a str]) -> anyhow::Result<Selection<'a>> {
        let mut selection = Selection { scope, filters, packages: Vec::new() };
        if !selection.is_filtered() {
            return Ok(selection);
        }
        for member in members(root)?.into_iter().filter(|member| member.has_tests()) {
            if scope == Scope::Quick && NOT_QUICK.contains(&member.name.as_str()) {
                continue;
            }
            let sources = member.test_directories().map(rust_sources).collect::<anyhow::Result<String>>()?;
            if filters.iter().any(|filter| may_match(&sources, filter)) {
                selection.packages.push(member.name);
            }
        }
        anyhow::ensure!(!selection.packages.is_empty(), selection.no_match());
        Ok(selection)
    }

    pub(super) fn is_filtered(&self) -> bool {
        !self.filters.is_empty()
    }

    pub(super) fn needs_executable(&self) -> bool {
        self.scope == Scope::All
            && (!self.is_filtered() || self.packages.iter().any(|name| name == END_TO_END_TESTS))
    }

    /// Returns Cargo's arguments for the packages.
    pub(super) fn packages(&self) -> Vec<&str> {
        if self.is_filtered() {
            return self.packages.iter().flat_map(|name| ["-p", name]).collect();
        }
        let mut arguments = vec!["--workspace"];
        if self.scope == Scope::Quick {
            arguments.extend(NOT_QUICK.iter().flat_map(|name| ["--exclude", name]));
        }
        arguments
    }

    /// Returns the arguments of either test runner.
    pub(super) fn arguments(&self) -> Vec<&str> {
        [&self.packages()[..], &["--"], self.filters].concat()
    }

    pub(super) fn no_match(&self) -> String {
        let tests = match self.scope {
            Scope::All => "test outside `cargo xtask soak`",
            Scope::Quick => "test that `--quick` runs",
        };
        format!("no {tests} has a name that contains `{}`", self.filters.join("` or `"))
    }
}

/// A test's name consists of the names of modules and a function.
fn may_match(sources: &str, filter: &str) -> bool {
    // A macro can take such a name from anywhere.
    let has_generated_names = sources.lines().any(|line| line.trim_start().starts_with("fn $"));
    let is_in_name = |(at, _): (usize, &str)| {
        let before = sources.split_at(at).0.trim_end_matches(|c: char| c.is_alphanumeric() || c == '_');
        has_generated_names || before.ends_with("fn ") || before.ends_with("mod ")
    };
    filter.split(':').all(|part| sources.match_indices(part).any(is_in_name))
}

/// Concatenates the Rust files below `directory`.
fn rust_sources(directory: &Path) -> anyhow::Result<String> {
    let mut sources = String::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        let kind = entry.file_type()?;
        if kind.is_dir() {
            sources += &rust_sources(&path)?;
        } else if kind.is_file() && path.extension().is_some_and(|extension| extension == "rs") {
            sources += &fs::read_to_string(path)?;
        }
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_only_the_package_of_a_test() {
        let filter = "selection::tests::selects_only_the_pack";
        let filters = [filter];
        let selection = Selection::new(crate::workspace_root(), Scope::All, &filters).unwrap();
        assert_eq!(selection.arguments(), ["-p", "xtask", "--", filter]);
    }

    #[test]
    fn quick_selection_leaves_out_the_tests_of_the_executable() {
        let root = crate::workspace_root();
        let names: Vec<_> = members(root).unwrap().into_iter().map(|member| member.name).collect();
        assert!(NOT_QUICK.iter().all(|name| names.iter().any(|member| member == name)));
        assert!(Selection::new(root, Scope::All, &[]).unwrap().needs_executable());
        let quick = Selection::new(root, Scope::Quick, &[]).unwrap();
        assert!(!quick.needs_executable());
        assert_eq!(
            quick.packages().join(" "),
            "--workspace --exclude hyperion-vault-end-to-end-tests --exclude xtask"
        );
    }

    #[test]
    fn matches_only_declared_names() {
        let sources = "mod disk_loss; fn wiped_node_rejoins() { lockout() }";
        assert!(may_match(sources, "loss::wiped") && may_match(sources, "disk_loss::"));
        assert!(!may_match(sources, "lockout"));
    }

    #[test]
    fn refuses_filter_that_matches_nothing() {
        let filter = "no_such_test".to_uppercase();
        let error = Selection::new(crate::workspace_root(), Scope::All, &[&filter]).err().unwrap();
        assert_eq!(
            error.to_string(),
            format!("no test outside `cargo xtask soak` has a name that contains `{filter}`")
        );
    }
}
