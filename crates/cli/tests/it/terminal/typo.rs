//! Suggestions for mistyped commands and flags.

use super::{expect_code, run, typed};
use crate::vault::Vault;

#[tokio::test]
async fn a_typo_is_answered_with_the_nearest_command() {
    let vault = Vault::start(&[]);
    let (code, shown) = typed(&vault, &["secrte", "list"], &[]);
    assert!(code == Some(2) && shown.contains("secret"), "{shown}");
    expect_code(&run(&vault, &["secret", "histroy", "a"]), 2, "'history'");
    expect_code(&run(&vault, &["get", "a"]), 2, "'secret get'");
    expect_code(&run(&vault, &["ls"]), 2, "'secret list'");
    expect_code(&run(&vault, &["secret", "ls"]), 0, "NAME");
    expect_code(&run(&vault, &["secret", "get", "a", "--reveil"]), 2, "'--reveal'");
}
