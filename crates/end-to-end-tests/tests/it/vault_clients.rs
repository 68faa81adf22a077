//! Runs unmodified Vault clients against the server. The tests are in `vault-client-tests`, and also pass against OpenBao.

use std::collections::BTreeMap;
use std::process::Command;

use hyperion_vault_engine::Verb;
use hyperion_vault_fixtures::{executable, postgres_server, tools};
use hyperion_vault_server::{auth_methods, engines};

use crate::test_env;
use crate::validators::{root, run_captured};

fn python() -> Command {
    let mut python = Command::new(tools::installed("vault-clients").join("bin/python"));
    python.current_dir(root()).env("PYTHONPATH", "vault-client-tests").env("PYTHONDONTWRITEBYTECODE", "1");
    python
}

#[expect(clippy::print_stdout, reason = "a long run reports its statistics")]
fn assert_succeeds(command: &mut Command) {
    let (succeeded, output) = run_captured(command);
    assert!(succeeded, "{output}");
    println!("{output}");
}

fn run_groups(groups: &[&str]) {
    let mut tests = python();
    tests.args(["vault-client-tests/run.py", "--target", "vault", "--program", executable::path()]);
    tests.args(groups.iter().flat_map(|group| ["--group", group]));
    assert_succeeds(&mut tests);
}

/// Takes about 30 seconds, because it runs 250 tests that wait for disk syncs.
#[test]
fn clients_manage_secrets_tokens_and_policies() {
    tools::installed("node-vault");
    run_groups(&["core"]);
}

#[test]
fn clients_use_wrapping_and_logins() {
    tools::installed("node-vault");
    run_groups(&["wrapping", "approle", "kubernetes", "jwt", "userpass", "cert"]);
}

#[test]
fn clients_use_pki() {
    run_groups(&["pki"]);
}

#[test]
fn clients_use_transit_and_databases() {
    postgres_server::require_installed();
    run_groups(&["transit", "database"]);
}

#[test]
#[ignore = "needs large programs from conda-forge: run `cargo xtask soak programs`"]
fn terraform_agent_and_kubernetes_work() {
    run_groups(&["programs"]);
}

/// A fixed sample of `cargo xtask soak differential`: two sequences per area.
#[test]
fn random_operations_get_the_same_responses_as_from_openbao() {
    compare_with("openbao", &[]);
}

#[test]
fn missing_resources_get_the_same_responses_as_from_openbao() {
    compare_with("openbao", &["--sweep"]);
}

#[test]
#[ignore = "needs HashiCorp Vault from conda-forge: run `cargo xtask soak hashicorp`"]
fn missing_resources_get_the_same_responses_as_from_hashicorp_vault() {
    compare_with("hashicorp", &["--sweep"]);
}

#[test]
#[ignore = "needs HashiCorp Vault from conda-forge: run `cargo xtask soak hashicorp`"]
fn aws_and_ldap_get_the_same_responses_as_from_hashicorp_vault() {
    compare_with("hashicorp", &[]);
}

/// A sample of `cargo xtask soak blanks`. It also fails for any operation that the whole would miss.
#[test]
fn blank_fields_of_logins_act_as_in_openbao() {
    compare_blanks("openbao", r"(approle|kubernetes)/role/..$|core.(token|entity$)|transit.key_config");
}

#[test]
#[ignore = "takes minutes, and needs HashiCorp Vault from conda-forge: run `cargo xtask soak blanks`"]
fn all_blank_fields_act_as_in_the_references() {
    compare_blanks("openbao", "");
    compare_blanks("hashicorp", "");
}

fn compare_blanks(reference: &str, operations: &str) {
    let file = tempfile::NamedTempFile::new().unwrap();
    serde_json::to_writer(file.as_file(), &declared_fields()).unwrap();
    compare_with(reference, &["--blanks", file.path().to_str().unwrap(), "--only", operations]);
}

/// Returns the kind of each field that a request body can have, by operation.
fn declared_fields() -> BTreeMap<String, BTreeMap<&'static str, &'static str>> {
    let mut routes = Vec::new();
    for engine in engines() {
        routes
            .extend(engine.routes().iter().map(|route| (route.action.to_owned(), route.verb, route.fields)));
    }
    for method in auth_methods::registered().iter().map(|method| method.declaration()) {
        let (kind, _) = method.types.last().unwrap();
        routes.extend(
            method.routes.iter().map(|route| (format!("{kind}/{}", route.pattern), route.verb, route.fields)),
        );
    }
    routes.retain(|(_, verb, fields)| matches!(verb, Verb::Write | Verb::Patch) && !fields.is_empty());
    let mut declared = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (operation, _, fields) in routes {
        declared
            .entry(operation)
            .or_default()
            .extend(fields.iter().map(|field| (field.name, field.kind.as_str())));
    }
    declared
}

/// Takes about 30 seconds, because it starts moto and waits for a timeout.
#[test]
fn clients_use_aws_logins_and_credentials() {
    tools::installed("kms-emulator");
    run_groups(&["aws"]);
}

fn compare_with(reference: &str, options: &[&str]) {
    postgres_server::require_installed();
    let mut test = python();
    test.args(["-m", "differential", "--reference", reference, "--program", executable::path()]);
    for (option, variable) in [("--seed", "VAULT_TEST_SEED"), ("--operations", "VAULT_TEST_OPERATIONS")] {
        test.args(test_env::text(variable).map(|value| format!("{option}={value}")));
    }
    assert_succeeds(test.args(options));
}

#[test]
fn differential_test_detects_and_shrinks_differences() {
    assert_succeeds(python().args(["-m", "pytest", "-q", "vault-client-tests/differential"]));
}
