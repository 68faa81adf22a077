//! Runs unmodified Vault clients against the server. The tests are in `vault-client-tests`, and also pass against OpenBao.

use std::process::Command;

use crate::knob;
use crate::validators::{root, said};

fn python() -> Command {
    let mut python = Command::new(root().join("target/tools/vault-clients/bin/python"));
    python.current_dir(root()).env("PYTHONPATH", "vault-client-tests").env("PYTHONDONTWRITEBYTECODE", "1");
    python
}

#[expect(clippy::print_stdout, reason = "a long run reports its statistics")]
fn assert_succeeds(command: &mut Command) {
    let (succeeded, output) = said(command);
    assert!(succeeded, "{output}");
    println!("{output}");
}

fn ask(groups: &[&str]) {
    let mut tests = python();
    tests.args([
        "vault-client-tests/run.py",
        "--target",
        "vault",
        "--program",
        env!("CARGO_BIN_EXE_hyperion-vault"),
    ]);
    tests.args(groups.iter().flat_map(|group| ["--group", group]));
    assert_succeeds(&mut tests);
}

/// Takes half a minute: 250 tests of calls whose answers wait for a disk.
#[test]
fn secrets_tokens_and_policies_are_answered_as_their_clients_expect() {
    ask(&["core"]);
}

#[test]
fn wrapped_answers_and_logins_are_answered_as_their_clients_expect() {
    ask(&["wrapping", "approle", "kubernetes", "jwt", "userpass", "cert"]);
}

/// A fixed sample of `cargo xtask soak differential`: two sequences per area.
#[test]
fn random_operations_get_the_same_responses_as_from_openbao() {
    let mut test = python();
    test.args(["-m", "differential", "--program", env!("CARGO_BIN_EXE_hyperion-vault")]);
    for (option, variable) in [("--seed", "VAULT_TEST_SEED"), ("--operations", "VAULT_TEST_OPERATIONS")] {
        test.args(knob::text(variable).map(|value| format!("{option}={value}")));
    }
    assert_succeeds(&mut test);
}

#[test]
fn the_differential_test_detects_and_shrinks_differences() {
    assert_succeeds(python().args(["-m", "pytest", "-q", "vault-client-tests/differential"]));
}
