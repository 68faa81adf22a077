//! The Docker Compose provider protocol.

use serde_json::{Value, json};

use super::{expect_code, run, run_in_pty, run_piped};
use crate::vault::Vault;

fn up(from: &str) -> [&str; 7] {
    ["compose", "--project-name", "shop", "up", "--from", from, "secrets"]
}

#[tokio::test]
async fn provides_variables_to_compose() {
    let vault = Vault::start(&[]);
    run_piped(
        &vault,
        &["secret", "import", "-", "--into", "app", "--yes"],
        "PASSWORD=\"a=\\\"b\\\"\"\nPORT=1\n",
    );
    let output = run(&vault, &up("app"));
    let printed = String::from_utf8(output.stdout).unwrap();
    let messages: Vec<Value> = printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let message = |text: &str| json!({"type": "rawsetenv", "message": text});
    assert_eq!(messages, [message("PASSWORD=a=\"b\""), message("PORT=1")]);
    expect_code(&run(&vault, &["compose", "--project-name", "shop", "down", "--from=app", "secrets"]), 0, "");
    expect_code(&run(&vault, &up("no/such")), 3, "\"type\":\"error\"");
    let (code, transcript) = run_in_pty(&vault, &up("app"), &[]);
    assert!(code == Some(1) && !transcript.contains("rawsetenv"), "{transcript}");
}
