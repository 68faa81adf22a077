//! Named vaults saved with `login --as`.

use hyperion_vault_fixtures::executable;

use super::{command, expect_code, read_value, run_piped, run_with_input, shell_in_pty};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn named_vault_uses_its_own_token() {
    let (staging, production) = (Vault::start(&[]), Vault::start(&[]));
    run_piped(&staging, &["secret", "put", "a"], "of staging");
    run_piped(&production, &["secret", "put", "a"], "of production");
    // The environment points at production.
    let with_environment = |words: &[&str]| {
        let mut command = command(&production, words);
        command.env("VAULT_TOKEN", "hvt_of-another-vault");
        command
    };
    let address = format!("http://{}", staging.address());
    let login = ["login", "--as", "staging", "--address", &address];
    expect_code(&run_with_input(&mut with_environment(&login), ADMIN.as_bytes()), 0, "vaults/staging");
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
    assert_eq!(read_value(&production, "a").await, "of production");

    let line = format!("{} --vault staging secret get a --reveal", executable::path());
    let (code, transcript) = shell_in_pty(&production, &line, &[]);
    assert!(code == Some(0) && transcript.contains("of staging"), "{transcript}");
    expect_code(
        &with_environment(&["login", "--as", "staging", "--forget"]).output().unwrap(),
        0,
        "saved token removed",
    );
    expect_code(
        &with_environment(&["secret", "list", "--vault", "staging"]).output().unwrap(),
        1,
        "no vault",
    );
}
