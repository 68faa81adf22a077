//! Collects the tests that `hyperion_vault_fixtures::prerequisite` skipped during a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::needs::{NEEDS, instructions};

/// The file to which skipped tests append a line.
pub(super) struct SkipLog {
    root: PathBuf,
    path: String,
}

impl SkipLog {
    /// Creates an empty log for `task`, replacing that of an earlier run.
    pub(super) fn create(root: &Path, task: &str) -> anyhow::Result<SkipLog> {
        fs::create_dir_all(root.join("target"))?;
        let path = format!("{}/target/{task}-skipped.log", root.display());
        fs::write(&path, "").with_context(|| path.clone())?;
        Ok(SkipLog { root: root.to_owned(), path })
    }

    /// Returns the environment variable that directs tests to this log.
    pub(super) fn variable(&self) -> (&'static str, &str) {
        ("VAULT_TEST_SKIP_LOG", &self.path)
    }

    /// Says how many tests a quick run skipped, since it treats every other program as missing.
    pub(super) fn quick_summary(&self) -> anyhow::Result<String> {
        let log = self.read()?;
        let tests: BTreeSet<_> = entries(&log).map(|(test, _)| test).collect();
        Ok(format!(
            "Tests skipped because they need another program: {}\n\
             The test runner counts them as passed. Their names are in {}.",
            tests.len(),
            self.path
        ))
    }

    fn read(&self) -> anyhow::Result<String> {
        fs::read_to_string(&self.path).with_context(|| self.path.clone())
    }

    /// Lists the skipped tests by prerequisite, and says how to get the prerequisites.
    pub(super) fn summary(&self) -> anyhow::Result<String> {
        let log = self.read()?;
        let mut skipped = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (test, prerequisite) in entries(&log) {
            skipped.entry(prerequisite).or_default().insert(test);
        }
        let count = skipped.values().flatten().collect::<BTreeSet<_>>().len();
        let mut lines = vec![format!("Tests skipped for a missing prerequisite: {count}")];
        for (prerequisite, tests) in &skipped {
            let modules: BTreeSet<_> = tests.iter().filter_map(|test| test.split("::").next()).collect();
            lines.push(format!(
                "- {prerequisite}: {} in {}",
                tests.len(),
                Vec::from_iter(modules).join(", ")
            ));
        }
        if count > 0 {
            lines.push(format!("The test runner counts them as passed. Their names are in {}.", self.path));
            if skipped.keys().any(|name| name.contains("permission") || name.contains("root")) {
                lines.push("To get the missing permissions, run the tests as root.".to_owned());
            }
            lines.push(instructions(NEEDS, &self.root));
        }
        Ok(lines.join("\n").trim_end().to_owned())
    }
}

/// Returns the test and the prerequisite of each line.
fn entries(log: &str) -> impl Iterator<Item = (&str, &str)> {
    log.lines().filter_map(|line| line.split_once(": needs "))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use hyperion_vault_fixtures::prerequisite::has;

    use super::*;

    #[test]
    fn missing_prerequisite_fails_in_ci_and_is_listed_elsewhere() {
        let root = tempfile::tempdir().unwrap();
        let log = SkipLog::create(root.path(), "test").unwrap();
        let test = "task::skipped::tests::installed_program_is_found";
        let passes_without_programs = |ci: &str| {
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.args(["--exact", test, "--test-threads=2"]).env_remove("NEXTEST_TEST_NAME");
            child
                .envs([("CI", ci), ("PATH", "/nonexistent"), log.variable()])
                .output()
                .unwrap()
                .status
                .success()
        };
        assert!(!passes_without_programs("true"));
        assert!(passes_without_programs("false"));
        assert_eq!(fs::read_to_string(&log.path).unwrap(), format!("{test}: needs true\n"));
        let summary = log.summary().unwrap();
        assert!(summary.contains(": 1\n- true: 1 in task\n") && summary.contains("To install"), "{summary}");
        assert!(SkipLog::create(root.path(), "test").unwrap().summary().unwrap().ends_with(": 0"));
    }

    #[test]
    fn installed_program_is_found() {
        assert_eq!(has("true"), Command::new("true").status().is_ok());
    }
}
