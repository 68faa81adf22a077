//! Setting, removing and searching the keys of maps.

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};

use super::layers::{cli, cli_as, create, role_token, rows, stdout};
use super::{command, expect_code, policy_token, run_in_pty};
use crate::vault::Vault;

fn read_map(vault: &Vault, name: &str) -> Value {
    serde_json::from_str(&stdout(cli(vault, &format!("secret get {name}")))).unwrap()
}

#[tokio::test]
async fn changes_several_keys_in_one_version() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create(&vault, "app", json!({"KEPT": 1, "A": {"old": 1}, "X": "x", "Y": "y"})).await;
    create(&vault, "text", json!("walnut")).await;
    fs::write(vault.home().join("v"), "\u{feff}value\r\n").unwrap();
    for (options, code, expected) in [
        ("app --field-file A=v --remove-field TYPO", 1, "app has no key \"TYPO\""),
        ("app --field-file A=v --remove-field A", 1, "given more than once"),
        ("app --field-file A=v --field-file B=missing", 1, "missing: No such file"),
        ("app --field A --field B", 1, "standard input can supply only one key"),
        ("app --field A --field-file B=-", 1, "standard input can supply only one key"),
        ("app --remove-field X --value-file v", 1, "--value-file needs exactly one --field"),
        ("app --remove-field X --if-version 7", 1, "--if-version does not match"),
        ("app --remove-field X --binary", 2, "cannot be used with"),
        ("text --remove-field X", 1, "text is not a map"),
        ("new --field-file A=v --remove-field X", 3, "no such secret"),
    ] {
        expect_code(&cli(&vault, &format!("secret put {options}")), code, expected);
    }
    let token = policy_token(&vault, r#"path "secret/data/app" { capabilities = ["patch"] }"#).await;
    let line = "secret put app --field-file A=v --field B --value-file v --remove-field X --remove-field Y";
    expect_code(&cli_as(&vault, &token, line), 0, "updated app (version 2)");
    assert_eq!(read_map(&vault, "app"), json!({"KEPT": 1, "A": "value", "B": "value"}));

    let words = ["secret", "put", "app", "--field", "A", "--field", "B", "--remove-field", "KEPT"];
    let replies =
        [("A: ", "walnut"), ("A (again): ", "walnut"), ("B: ", "harbour"), ("B (again): ", "harbour")];
    let (code, transcript) = run_in_pty(&vault, &words, &replies);
    assert!(
        code == Some(0) && transcript.contains("version 3") && !transcript.contains("walnut"),
        "{transcript}"
    );
    assert_eq!(read_map(&vault, "app"), json!({"A": "walnut", "B": "harbour"}));
}

#[tokio::test]
async fn concurrent_writers_lose_no_key() {
    let vault = Vault::start(&[]);
    fs::write(vault.home().join("v"), "value").unwrap();
    let writers = (0..4).map(|number| {
        let line = format!("secret put new --field-file A{number}=v --field-file B{number}=v");
        command(&vault, &line.split(' ').collect::<Vec<_>>()).stdout(Stdio::null()).spawn().unwrap()
    });
    for mut writer in writers.collect::<Vec<_>>() {
        assert!(writer.wait().unwrap().success());
    }
    assert_eq!(read_map(&vault, "new").as_object().unwrap().len(), 8);
}

#[tokio::test]
async fn finds_keys_but_not_values() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create(&vault, "app/dev", json!({"STRIPE_KEY": "walnut", "OTHER": "stripe"})).await;
    create(&vault, "app/prod", json!({"stripe_key": "walnut"})).await;
    create(&vault, "shop/stripe", json!("walnut")).await;
    let found = rows(&stdout(cli(&vault, "secret find Stripe --keys")));
    assert_eq!(found, ["app/dev STRIPE_KEY", "app/prod stripe_key", "shop/stripe -"]);
    expect_code(&cli(&vault, "secret find walnut --keys"), 0, "no matching secret names or map keys");

    let token = role_token(&vault, &["read:app/dev", "update:app/prod", "read:shop/*"]);
    let limited = cli_as(&vault, &token, "secret find stripe --keys --prefix app/ --json");
    expect_code(&limited, 0, "did not search the keys of 1 secret");
    assert_eq!(stdout(limited), "[{\"name\":\"app/dev\",\"key\":\"STRIPE_KEY\"}]\n");
}
