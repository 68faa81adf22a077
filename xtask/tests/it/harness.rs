//! Checks the test attributes, by running sample tests in a child process as `cargo test` does.

use std::process::Command;
use std::time::Duration;

use hyperion_vault_fixtures::prerequisite::{require, require_program};
use hyperion_vault_fixtures::runner::run_alone;
use parking_lot::Mutex;

/// Asserts the totals of the samples whose names start with `prefix`, and returns their output.
fn run_samples(prefix: &str, ci: &str, totals: &str) -> String {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--ignored", "--test-threads=4", &format!("harness::sample_{prefix}")]);
    let output = child.env_clear().env("CI", ci).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(text.contains(totals), "{text}");
    text
}

#[test]
fn missing_prerequisite_skips_visibly_and_fails_in_ci() {
    let text = run_samples("missing", "false", " 2 passed; 0 failed");
    assert!(text.contains("harness::sample_missing_program: needs absent"), "{text}");
    assert!(text.contains("harness::sample_missing_in_task: needs absent"), "{text}");
    assert!(run_samples("missing", "true", " 0 passed; 2 failed").contains("CI does not skip tests"));
}

#[test]
fn failures_and_unskippable_requirements_fail() {
    assert!(run_samples("failing", "false", " 0 passed; 3 failed").contains("could not be skipped"));
}

#[test]
fn exclusive_tests_overlap_with_no_other() {
    run_samples("turn", "false", " 3 passed; 0 failed");
}

#[test]
#[ignore = "a sample"]
fn sample_missing_program() {
    require_program("absent");
    panic!("the test continued");
}

#[tokio::test]
#[ignore = "a sample"]
async fn sample_missing_in_task() {
    tokio::spawn(async { require_program("absent") }).await.unwrap();
}

#[test]
#[ignore = "a sample"]
fn sample_failing() {
    require("something", true);
    panic!("a failure");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "a sample"]
async fn sample_failing_async() {
    panic!("a failure");
}

#[tokio::test]
#[ignore = "a sample"]
async fn sample_failing_on_other_thread() {
    tokio::task::spawn_blocking(|| require("something else", true)).await.unwrap();
}

#[expect(clippy::disallowed_methods, reason = "gives the other samples time to overlap")]
fn take_turn() {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.try_lock().unwrap();
    std::thread::sleep(Duration::from_millis(50));
}

#[test]
#[ignore = "a sample"]
fn sample_turn_ordinary() {
    take_turn();
}

#[test]
#[ignore = "a sample"]
fn sample_turn_exclusive() {
    run_alone();
    take_turn();
}

#[test]
#[ignore = "a sample"]
fn sample_turn_exclusive_twice() {
    run_alone();
    run_alone();
    take_turn();
}
