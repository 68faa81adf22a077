//! Layers in `run` and `secret export`, and the checks that `run` makes before it starts a program.

use std::collections::BTreeSet;
use std::process::Output;

use reqwest::Method;
use serde_json::{Value, json};

use super::{command, expect_code, policy_token, run};
use crate::vault::Vault;

/// Creates a map from an object, or a text secret from a string.
pub(super) async fn create(vault: &Vault, name: &str, value: Value) {
    let field = if value.is_object() { "data" } else { "value" };
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": name, "kind": "manual", field: value}), 201)
        .await;
}

/// Runs the CLI with arguments that contain no spaces.
pub(super) fn cli(vault: &Vault, line: &str) -> Output {
    run(vault, &line.split(' ').collect::<Vec<_>>())
}

pub(super) fn cli_as(vault: &Vault, token: &str, line: &str) -> Output {
    command(vault, &line.split(' ').collect::<Vec<_>>()).env("VAULT_TOKEN", token).output().unwrap()
}

/// Returns the standard output of a successful command.
#[track_caller]
pub(super) fn stdout(output: Output) -> String {
    expect_code(&output, 0, "");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the lines of a table, with single spaces between the columns.
pub(super) fn rows(table: &str) -> Vec<String> {
    table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

/// Creates a token whose role has these rules, such as `read:shop`.
pub(super) fn role_token(vault: &Vault, rules: &[&str]) -> String {
    stdout(cli(vault, &format!("role create limited --allow {}", rules.join(" --allow "))));
    let token = stdout(cli(vault, "token create limited --role limited --json"));
    serde_json::from_str::<Value>(&token).unwrap()["token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn later_layers_win() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create(&vault, "app/base", json!({"HOST": "walnut", "PORT": 1, "DEBUG": true})).await;
    create(&vault, "app/eu", json!({"HOST": "harbour", "PORT": 2})).await;
    create(&vault, "app/prod/host", json!("lantern")).await;
    let token = role_token(&vault, &["read:app/*"]);
    let layered = |before: &str, after: &str| {
        cli_as(&vault, &token, &format!("{before} --layer app/base --layer app/eu {after}"))
    };
    assert_eq!(stdout(layered("run", "--layer app/prod -- printenv HOST PORT DEBUG")), "lantern\n2\ntrue\n");
    assert_eq!(stdout(layered("run --env HOST=app/base#HOST", "-- printenv HOST")), "walnut\n");
    let exported = stdout(layered("secret export", "--layer app/prod --format docker-env"));
    assert_eq!(exported.lines().collect::<BTreeSet<_>>(), ["DEBUG=true", "HOST=lantern", "PORT=2"].into());
    let exported: Value = serde_json::from_str(&stdout(layered("secret export", "--format json"))).unwrap();
    assert_eq!(exported, json!({"HOST": "harbour", "PORT": 2, "DEBUG": true}));
    expect_code(&layered("secret export", "--format k8s-secret"), 0, "name: \"app-eu\"");
    let respelled = stdout(layered("secret export", "--layer app/prod --format json"));
    let respelled: Value = serde_json::from_str(&respelled).unwrap();
    assert_eq!(respelled, json!({"HOST": "lantern", "host": "lantern", "PORT": 2, "DEBUG": true}));
    for command in ["run", "secret export"] {
        let mut sources = rows(&stdout(layered(command, "--layer app/prod --show-sources")));
        sources.sort();
        assert_eq!(
            sources,
            ["DEBUG app/base - -", "HOST app/prod/host app/base, app/eu -", "PORT app/eu app/base -"]
        );
    }

    let clash = cli(&vault, "run --all app/base --all app/eu -- true");
    expect_code(&clash, 1, "app/base#HOST and app/eu#HOST both map to HOST");
    expect_code(&cli(&vault, "run --layer app/ -- true"), 1, "all map to HOST");
    expect_code(&layered("run", "--all app/prod -- true"), 2, "cannot be used with");
    expect_code(&layered("run", "--layer app/typo -- true"), 3, "app/typo: no such secret");

    let policy = r#"path "secret/data/app/*" { capabilities = ["read"] }
        path "secret/metadata/app/prod/" { capabilities = ["list"] }
        path "secret/metadata/app/prod/eu/*" { capabilities = ["deny"] }"#;
    create(&vault, "app/prod/eu/port", json!("3")).await;
    let partial =
        cli_as(&vault, &policy_token(&vault, policy).await, "run --layer app/base --layer app/prod -- true");
    expect_code(&partial, 4, "incomplete, because this token cannot read app/prod/eu/");
}

/// Regression test: importing a map named like a folder silently removed the folder's variables.
#[tokio::test]
async fn refuses_a_name_that_is_secret_and_folder() {
    let vault = Vault::start(&[]);
    create(&vault, "shop/DB_PASSWORD", json!("walnut")).await;
    create(&vault, "shop", json!({"MAIL_KEY": "harbour"})).await;
    for line in [
        "run --all shop -- true",
        "run --layer shop -- true",
        "secret export shop",
        "compose up --from shop secrets",
        "secret diff shop shop/",
    ] {
        expect_code(&cli(&vault, line), 1, "shop: this is both a secret and a folder");
    }
    expect_code(&cli(&vault, "secret cp shop copy"), 0, "only the secret was copied");
    assert_eq!(stdout(cli(&vault, "secret export shop#*")), "MAIL_KEY=harbour\n");
    assert_eq!(stdout(cli(&vault, "secret export shop/")), "DB_PASSWORD=walnut\n");
    for names in ["shop --all shop/", "shop#*", "copy"] {
        let line = &format!("run --all {names} -- printenv MAIL_KEY");
        let output = cli(&vault, line);
        assert_eq!((&output.stdout[..], &output.stderr[..]), (&b"harbour\n"[..], &b""[..]), "{line}");
    }
}

#[tokio::test]
async fn names_variable_that_is_too_long() {
    let vault = Vault::start(&[]);
    let bytes_max = 32 * rustix::param::page_size();
    create(&vault, "app/big", json!("x".repeat(bytes_max - "A=\0".len()))).await;
    expect_code(&cli(&vault, "run --env A=app/big -- true"), 0, "");
    expect_code(&cli(&vault, "run --env AB=app/big -- true"), 126, "AB (from app/big) exceeds");
    expect_code(&cli(&vault, "run --all app -- true"), 126, "BIG (from app/big) exceeds");
    let many: String = ('A'..='Z').chain('a'..='z').map(|name| format!("--env {name}=app/big ")).collect();
    expect_code(
        &cli(&vault, &format!("run {many}-- true")),
        126,
        "in total; the largest is z (from app/big)",
    );
}
