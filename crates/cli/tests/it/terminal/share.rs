//! The `secret share` and `secret receive` commands.

use super::{VALUE, expect_code, piped, run, typed};
use crate::vault::Vault;

#[tokio::test]
async fn a_code_opens_once() {
    let vault = Vault::start(&[]);
    let (code, shown) =
        typed(&vault, &["secret", "share", "--expires-in", "1h"], &[(": ", VALUE), ("once more: ", VALUE)]);
    assert!(code == Some(0) && shown.contains("secret receive") && !shown.contains(VALUE), "{shown}");
    let code = shown.trim().lines().last().unwrap().trim().to_owned();
    let (status, shown) = typed(&vault, &["secret", "receive"], &[("Code: ", &code)]);
    assert!(status == Some(0) && shown.contains(VALUE) && !shown.contains(&code), "{shown}");
    assert!(!piped(&vault, &["secret", "receive"], &code).status.success());

    piped(&vault, &["secret", "put", "db", "--username", "app"], "of the app");
    let code = run(&vault, &["secret", "share", "db", "--field", "username"]).stdout;
    expect_code(&piped(&vault, &["secret", "receive"], code), 0, "app");
}
