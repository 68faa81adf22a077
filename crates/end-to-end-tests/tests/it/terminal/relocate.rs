//! The `secret find`, `cp` and `mv` commands.

use super::{expect_code, read_value, run, run_in_pty, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn finds_copies_and_moves() {
    let vault = Vault::start(&[]);
    for (name, value) in [("app/staging/db", "one"), ("app/staging/api-key", "two"), ("shop", "three")] {
        run_piped(&vault, &["secret", "put", name], value);
    }
    let (code, transcript) = run_in_pty(&vault, &["secret", "find", "aging/d"], &[]);
    assert!(
        code == Some(0) && transcript.contains("app/staging/db") && !transcript.contains("api-key"),
        "{transcript}"
    );

    expect_code(&run(&vault, &["secret", "find", "API"]), 0, "app/staging/api-key");
    expect_code(&run(&vault, &["secret", "find", "STRIPE_KEY"]), 0, "map keys are not searched");

    let copy = ["secret", "cp", "app/staging", "app/production"];
    expect_code(&run(&vault, &copy), 0, "copied 2 secrets");
    assert_eq!(read_value(&vault, "app/production/db").await, "one");
    expect_code(&run(&vault, &copy), 1, "already exists");
    run_piped(&vault, &["secret", "put", "app/staging/new"], "four");
    let rest = run(&vault, &["secret", "cp", "--no-clobber", "app/staging", "app/production"]);
    expect_code(&rest, 0, "skipped 2 existing\ncopied 1 secret");
    expect_code(&run(&vault, &["secret", "mv", "shop", "app/"]), 0, "moved shop to app/shop");
    assert_eq!(read_value(&vault, "app/shop").await, "three");
    expect_code(&run(&vault, &["secret", "mv", "no/such", "a"]), 3, "no such secret");
}

/// Concurrent requests moved the later secrets although the first was refused.
#[test]
fn a_refusal_of_the_first_secret_moves_no_other() {
    let vault = Vault::start(&[]);
    for number in 0..5 {
        run_piped(&vault, &["secret", "put", &format!("app/key-{number}")], "value");
    }
    let policy = r#"path "secret/data/app/key-0" { capabilities = ["deny"] }"#;
    expect_code(&run_piped(&vault, &["write", "sys/policies/acl/hidden", "policy=-"], policy), 0, "");
    expect_code(
        &run(&vault, &["secret", "mv", "app/", "moved/", "--allow-tokenless-reads"]),
        1,
        "failed at app/key-0 (0 of 5 done)",
    );
    expect_code(&run(&vault, &["secret", "get", "app/key-4"]), 0, "value");
}

#[test]
fn a_move_into_a_subfolder_can_be_repeated() {
    let vault = Vault::start(&[]);
    for (name, source) in [("app/a", "app/"), ("app/b", "/secret/app/"), ("app/older/c", "app")] {
        run_piped(&vault, &["secret", "put", name], "value");
        expect_code(&run(&vault, &["secret", "mv", source, "app/old/"]), 0, "moved 1 secret");
    }
    for name in ["app/old/a", "app/old/b", "app/old/older/c"] {
        expect_code(&run(&vault, &["secret", "get", name]), 0, "value");
    }
}

#[test]
fn a_copy_of_a_folder_skips_a_deleted_version() {
    let vault = Vault::start(&[]);
    for name in ["app/a", "app/b", "app/c"] {
        run_piped(&vault, &["secret", "put", name], "value");
    }
    expect_code(&run(&vault, &["write", "/secret/delete/app/b", "versions=1"]), 0, "");
    let skipped = "skipped app/b, which has no current value\n";
    let plan = format!("{skipped}copy app/a to copy/a\ncopy app/c to copy/c\n");
    expect_code(&run(&vault, &["secret", "cp", "app/", "copy/", "--dry-run"]), 0, &plan);
    expect_code(&run(&vault, &["secret", "cp", "app/", "copy/"]), 0, &format!("{skipped}copied 2 secrets"));
    expect_code(&run(&vault, &["secret", "cp", "app/", "all/", "--history"]), 0, "copied 3 secrets");
}
