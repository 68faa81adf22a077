//! Verifies process hardening from inside a child process.

use std::process::Command;

use hyperion_vault_fixtures::runner::run_alone;
use hyperion_vault_platform::hardening::harden_process;
use rustix::process::{DumpableBehavior, dumpable_behavior};

const CHILD: &str = "hardening::child_that_hardens_itself";

/// Runs in a child process, so that its limits do not affect other tests.
#[test]
#[ignore = "run as a child process by the test below"]
fn child_that_hardens_itself() {
    harden_process().unwrap();
    assert_eq!(dumpable_behavior().unwrap(), DumpableBehavior::NotDumpable);
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap();
    let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap();
    let values: Vec<_> = core.split_whitespace().skip(4).take(2).collect();
    assert_eq!(values, ["0", "0"], "soft and hard limit in {core:?}");
}

#[test]
fn disables_core_dumps_and_tracing() {
    let executable = std::env::current_exe().unwrap();
    // A new child process briefly holds the file locks of other tests, which then cannot reopen their files.
    run_alone();
    let child = Command::new(executable).args(["--exact", CHILD, "--ignored"]).output().unwrap();
    let stdout = String::from_utf8_lossy(&child.stdout);
    assert!(child.status.success() && stdout.contains("1 passed"), "{stdout}");
}
