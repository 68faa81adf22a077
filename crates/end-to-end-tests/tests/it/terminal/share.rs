//! The `secret share` and `secret receive` commands.

use super::{VALUE, expect_code, run, run_in_pty, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn code_is_single_use() {
    let vault = Vault::start(&[]);
    let (code, transcript) = run_in_pty(
        &vault,
        &["secret", "share", "--expires-in", "1h"],
        &[(": ", VALUE), ("(again): ", VALUE)],
    );
    assert!(
        code == Some(0) && transcript.contains("secret receive") && !transcript.contains(VALUE),
        "{transcript}"
    );
    let code = transcript.trim().lines().last().unwrap().trim().to_owned();
    let (status, transcript) = run_in_pty(&vault, &["secret", "receive"], &[("Code: ", &code)]);
    assert!(status == Some(0) && transcript.contains(VALUE) && !transcript.contains(&code), "{transcript}");
    assert!(!run_piped(&vault, &["secret", "receive"], &code).status.success());

    run_piped(&vault, &["secret", "put", "db", "--username", "app"], "of the app");
    let code = run(&vault, &["secret", "share", "db", "--field", "username"]).stdout;
    expect_code(&run_piped(&vault, &["secret", "receive"], code), 0, "app");
}
