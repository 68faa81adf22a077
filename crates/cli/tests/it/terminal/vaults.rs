//! Named vaults saved with `login --as`.

use super::{command, expect_code, fed, piped, typed_line, value_of};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn each_vault_is_spoken_to_by_its_name_with_its_own_token() {
    let (staging, production) = (Vault::start(&[]), Vault::start(&[]));
    piped(&staging, &["secret", "put", "a"], "of staging");
    piped(&production, &["secret", "put", "a"], "of production");
    // The environment points at production.
    let with_environment = |words: &[&str]| {
        let mut command = command(&production, words);
        command.env("VAULT_TOKEN", "hvt_of-another-vault");
        command
    };
    let address = format!("http://{}", staging.address());
    let login = ["login", "--as", "staging", "--address", &address];
    expect_code(&fed(&mut with_environment(&login), ADMIN.as_bytes()), 0, "vaults/staging");
    expect_code(&with_environment(&["vaults"]).output().unwrap(), 0, &address);
    let read = with_environment(&["--vault", "staging", "secret", "get", "a"]).output().unwrap();
    assert_eq!(String::from_utf8(read.stdout).unwrap(), "of staging");
    expect_code(&with_environment(&["role", "list", "--vault", "staging"]).output().unwrap(), 0, "admin");
    expect_code(&with_environment(&["role", "list"]).output().unwrap(), 4, "--as NAME");
    expect_code(
        &with_environment(&["role", "list", "--vault", "test"]).output().unwrap(),
        1,
        "login --as test",
    );
    assert_eq!(value_of(&production, "a").await, "of production");

    let line = format!("{} --vault staging secret get a --reveal", env!("CARGO_BIN_EXE_hyperion-vault"));
    let (code, shown) = typed_line(&production, &line, &[]);
    assert!(code == Some(0) && shown.contains("of staging"), "{shown}");
    expect_code(
        &with_environment(&["login", "--as", "staging", "--forget"]).output().unwrap(),
        0,
        "forgotten",
    );
    expect_code(
        &with_environment(&["secret", "list", "--vault", "staging"]).output().unwrap(),
        1,
        "no vault",
    );
}
