//! Suggestions for mistyped commands and flags.

use super::{expect_code, run, run_in_pty};
use crate::vault::Vault;

#[tokio::test]
async fn suggests_similar_command() {
    let vault = Vault::start(&[]);
    let (code, transcript) = run_in_pty(&vault, &["secrte", "list"], &[]);
    assert!(code == Some(2) && transcript.contains("secret"), "{transcript}");
    expect_code(&run(&vault, &["secret", "histroy", "a"]), 2, "'history'");
    expect_code(&run(&vault, &["get", "a"]), 2, "'secret get'");
    expect_code(&run(&vault, &["ls"]), 2, "'secret list'");
    expect_code(&run(&vault, &["secret", "ls"]), 0, "NAME");
    expect_code(&run(&vault, &["secret", "get", "a", "--reveil"]), 2, "'--reveal'");
}
