//! Runs the recovery and audit log examples against real nodes.

use super::{document, free_port, has, on_three_nodes, run_in_demo_directory};

#[test]
fn rehearsal_of_failures_works() {
    if has("curl") {
        on_three_nodes("docs/operations/rehearse-failures.md", "");
    }
}

#[test]
fn audit_verification_example_works() {
    if has("curl") {
        let address = format!("127.0.0.1:{}", free_port());
        let variables = [("VAULT_API_LISTEN", address.as_str())];
        run_in_demo_directory(
            &document("docs/operations/audit-log.md"),
            "## Prove that a log is complete",
            &variables,
        );
    }
}
