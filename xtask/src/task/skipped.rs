//! Collects the tests that `hyperion_vault_fixtures::prerequisite` skipped during a run.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::Context;

/// The file to which skipped tests append a line.
pub(super) struct SkipLog(String);

impl SkipLog {
    /// Creates an empty log for `task`, replacing that of an earlier run.
    pub(super) fn create(root: &Path, task: &str) -> anyhow::Result<SkipLog> {
        fs::create_dir_all(root.join("target"))?;
        let path = format!("{}/target/{task}-skipped.log", root.display());
        fs::write(&path, "").with_context(|| path.clone())?;
        Ok(SkipLog(path))
    }

    /// Returns the environment variable that directs tests to this log.
    pub(super) fn variable(&self) -> (&'static str, &str) {
        ("VAULT_TEST_SKIP_LOG", &self.0)
    }

    pub(super) fn summary(&self) -> anyhow::Result<String> {
        let log = fs::read_to_string(&self.0).with_context(|| self.0.clone())?;
        let lines: BTreeSet<_> = log.lines().map(|line| format!("\n- {line}")).collect();
        Ok(format!("Tests skipped for a missing prerequisite: {}{}", lines.len(), String::from_iter(lines)))
    }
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
        assert!(log.summary().unwrap().ends_with(&format!(": 1\n- {test}: needs true")));
        assert!(SkipLog::create(root.path(), "test").unwrap().summary().unwrap().ends_with(": 0"));
    }

    #[test]
    fn installed_program_is_found() {
        assert_eq!(has("true"), Command::new("true").status().is_ok());
    }
}
