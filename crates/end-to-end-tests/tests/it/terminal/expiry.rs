//! `secret set --expires`, and the problems that follow from it.

use reqwest::Method;
use serde_json::{Value, json};

use super::layers::{cli, cli_as, create};
use super::{expect_code, policy_token, run, run_piped};
use crate::vault::Vault;

async fn is_listed(vault: &Vault, subject: &str) -> bool {
    vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await.to_string().contains(subject)
}

#[tokio::test]
async fn expiry_date_follows_its_secret() {
    let vault = Vault::start(&[]);
    let secret =
        json!({"name": "a", "kind": "manual", "data": {"KEY": "v"}, "custom_metadata": {"owner": "shop"}});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"expires": {"": "2030-02-30"}}), 400).await;
    let set = run(&vault, &["secret", "set", "a", "--expires", "KEY=2020-01-01", "--expires", "2999-01-01"]);
    expect_code(&set, 0, "updated the settings");
    assert!(is_listed(&vault, "/secret/a#KEY").await);

    assert!(run(&vault, &["secret", "mv", "a", "b"]).status.success());
    assert!(!is_listed(&vault, "/secret/a#KEY").await);
    assert!(is_listed(&vault, "/secret/b#KEY").await);

    expect_code(
        &run(&vault, &["secret", "set", "/secret/b", "--expires=KEY=never"]),
        0,
        "updated the settings",
    );
    assert!(!is_listed(&vault, "/secret/b").await);
    let metadata = vault.expect(Method::GET, "/v1/secret/metadata/b", Value::Null, 200).await;
    assert_eq!(metadata["data"]["custom_metadata"], json!({"owner": "shop", "vendor_expires": "2999-01-01"}));
}

#[tokio::test]
async fn expiry_date_outlives_new_metadata_and_values() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!({"KEY": "v", "OTHER": "v"})).await;
    expect_code(&cli(&vault, "secret set a --expires KEY=2999-01-01 --metadata old=1"), 0, "updated");
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"custom_metadata": {"owner": "shop"}}), 200).await;
    let put = |key| run_piped(&vault, &["secret", "put", "a", "--field", key], "new");
    expect_code(&put("KEY"), 0, "/secret/a keeps its expiry date (KEY=2999-01-01)");
    assert_eq!(String::from_utf8_lossy(&put("OTHER").stderr), "");
    let metadata = vault.expect(Method::GET, "/v1/secret/metadata/a", Value::Null, 200).await;
    assert_eq!(
        metadata["data"]["custom_metadata"],
        json!({"owner": "shop", "vendor_expires.KEY": "2999-01-01"})
    );

    expect_code(&cli(&vault, "secret put a --remove-field KEY"), 0, "keeps its expiry date");
    expect_code(&cli(&vault, "secret set a --expires KEY=never"), 0, "updated");
}

/// Regression test: `vault kv metadata put` erased the dates, and the mark that keeps the case of a variable.
#[tokio::test]
async fn entries_that_the_vault_relies_on_survive_a_replacement() {
    let vault = Vault::start(&[]);
    create(&vault, "app/apiKey", json!("v")).await;
    let path = "/v1/secret/metadata/app/apiKey";
    let shown = async || {
        let data = vault.expect(Method::GET, path, Value::Null, 200).await["data"].take();
        (data["custom_metadata"].clone(), data["kept_metadata"].clone())
    };
    expect_code(
        &cli(&vault, "secret set app/apiKey --expires 2020-01-01 --metadata variable_case=keep"),
        0,
        "",
    );
    vault.expect(Method::PUT, "/v1/secrets/app/apiKey", json!({"custom_metadata": {"a": "b"}}), 200).await;
    // Terraform must read back exactly what it wrote.
    for (written, kept) in [
        (json!({"owner": "a"}), json!({"variable_case": "keep", "vendor_expires": "2020-01-01"})),
        (json!({"vendor_expires": "2020-01-01"}), json!({"variable_case": "keep"})),
        (json!({"vendor_expires": "2021-01-01"}), json!({"variable_case": "keep"})),
        (json!({"owner": "b"}), json!({"variable_case": "keep", "vendor_expires": "2021-01-01"})),
    ] {
        vault.expect(Method::PUT, path, json!({"custom_metadata": written}), 204).await;
        assert_eq!(shown().await, (written, kept));
        assert!(is_listed(&vault, "/secret/app/apiKey").await);
        assert_eq!(run(&vault, &["secret", "export", "app"]).stdout, b"apiKey=v\n");
    }
    let full: serde_json::Map<_, _> = (0..63).map(|number| (number.to_string(), json!("x"))).collect();
    let refusal = vault.expect(Method::PUT, path, json!({"custom_metadata": full}), 400).await;
    assert!(refusal.to_string().contains("including the expiry dates"), "{refusal}");

    expect_code(&cli(&vault, "secret set app/apiKey --expires never --remove-metadata variable_case"), 0, "");
    assert_eq!(shown().await, (json!({"owner": "b"}), Value::Null));
    assert_eq!(run(&vault, &["secret", "export", "app"]).stdout, b"APIKEY=v\n");
}

/// Regression test: setting one entry erased the others.
#[tokio::test]
async fn metadata_entries_are_set_and_removed_one_by_one() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!({"KEY": "v"})).await;
    let all = json!({"owner": "b", "ticket": "7", "vendor_expires": "2999-01-01"});
    let without_ticket = json!({"owner": "b", "vendor_expires": "2999-01-01"});
    expect_code(&cli(&vault, "secret set a --metadata owner=a --metadata ticket=7"), 0, "updated");
    for (options, code, message, expected) in [
        ("--metadata owner=b --expires 2999-01-01", 0, "updated", &all),
        ("--metadata ticket=8 --remove-metadata ticket", 1, "both", &all),
        ("--remove-metadata ticket", 0, "updated", &without_ticket),
        ("--remove-metadata ticket", 0, "updated", &without_ticket),
    ] {
        expect_code(&cli(&vault, &format!("secret set a {options}")), code, message);
        let metadata = vault.expect(Method::GET, "/v1/secret/metadata/a", Value::Null, 200).await;
        assert_eq!(&metadata["data"]["custom_metadata"], expected, "{options}");
    }
    let many: serde_json::Map<_, _> = (0..63).map(|number| (number.to_string(), json!("x"))).collect();
    for (body, status) in [
        (json!({"data": {}, "merge_metadata": many}), 409),
        (json!({"data": {}, "merge_metadata": {"a": "b"}, "custom_metadata": {}}), 400),
    ] {
        vault.expect(Method::PUT, "/v1/secrets/a", body, status).await;
    }
    assert_eq!(vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 200).await["version"], 1);
}

#[tokio::test]
async fn expiry_date_needs_its_key_but_reveals_none() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create(&vault, "map", json!({"KEY": "v"})).await;
    create(&vault, "text", json!("v")).await;
    for name in ["map", "text"] {
        expect_code(
            &cli(&vault, &format!("secret set {name} --expires TYPO=2999-01-01")),
            1,
            "does not have",
        );
    }
    let replacement = |key: &str| json!({"data": {"NEW": "v"}, "expires": {key: "2999-01-01"}});
    vault.expect(Method::PUT, "/v1/secrets/map", replacement("KEY"), 400).await;
    assert_eq!(vault.expect(Method::PUT, "/v1/secrets/map", replacement("NEW"), 200).await["version"], 2);

    let token = policy_token(&vault, r#"path "secret/metadata/map" { capabilities = ["update"] }"#).await;
    for key in ["NEW", "TYPO"] {
        let line = format!("secret set map --expires {key}=2998-01-01");
        expect_code(&cli_as(&vault, &token, &line), 0, "were not checked");
    }
}

#[tokio::test]
async fn expiry_dates_return_with_a_restore() {
    let vault = Vault::start(&[]);
    for name in ["early", "late"] {
        create(&vault, name, json!("v")).await;
    }
    expect_code(&cli(&vault, "secret set early --expires 2020-01-01"), 0, "updated");
    let file = vault.home().join("backup.jsonl");
    let file = file.to_str().unwrap();
    expect_code(&run(&vault, &["backup", file]), 0, "");
    expect_code(&cli(&vault, "secret set late --expires 2020-01-01"), 0, "updated");
    for selection in [&["--prefix", "early"][..], &[]] {
        expect_code(&cli(&vault, "secret delete early --forever --yes"), 0, "");
        assert!(!is_listed(&vault, "/secret/early").await);
        expect_code(&run(&vault, &[&["restore", file, "--yes"][..], selection].concat()), 0, "restored");
        assert!(is_listed(&vault, "/secret/early").await);
        assert_eq!(is_listed(&vault, "/secret/late").await, !selection.is_empty());
    }
}
