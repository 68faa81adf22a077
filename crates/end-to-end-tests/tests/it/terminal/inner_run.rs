//! A `run` inside another one.

use std::collections::BTreeMap;
use std::fs;
use std::process::Output;

use hyperion_vault_fixtures::executable;
use serde_json::json;

use super::layers::{create, stdout};
use super::{command, expect_code, run_piped};
use crate::vault::{ADMIN, Vault};

async fn start() -> Vault {
    let vault = Vault::start(&[]);
    create(&vault, "shop/dev", json!({"DB": "dev-db", "SKIP_LOGIN": "dev-true", "LEVEL": "dev-debug"})).await;
    create(&vault, "shop/test", json!({"DB": "test-db", "SEED": "test-seed", "LEVEL": "test-debug"})).await;
    create(&vault, "shop/prod", json!({"DB": "live"})).await;
    stdout(run_piped(&vault, &["login"], ADMIN));
    fs::write(vault.home().join(".hyperion-vault.toml"), "project = 'shop'\nenvironment = 'dev'").unwrap();
    vault
}

/// Runs `env` at the end of `line`, in which `@` stands for this program.
fn nested(vault: &Vault, line: &str, own: &[(&str, &str)]) -> Output {
    let words = line.split(' ').map(|word| if word == "@" { executable::path() } else { word });
    command(vault, &Vec::from_iter(words.chain(["--", "env"]))).envs(own.iter().copied()).output().unwrap()
}

fn variables(output: Output) -> BTreeMap<String, String> {
    let printed = stdout(output);
    let pairs = printed.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[tokio::test]
async fn program_gets_what_it_would_get_without_the_outer_run() {
    let vault = start().await;
    let own = [("EDITOR", "ed"), ("DB", "mine")];
    let alone = variables(nested(&vault, "run -e prod", &own));
    assert_eq!(alone["VAULT_RUN_VARIABLES"], "prod@/secret/shop,!DB");
    for outer in [
        "run -e dev --",
        "run -e dev --file KEY=shop/dev#DB --files-dir files --template URL=<${DB}> --",
        "run -e dev -- @ run -e test --",
        "run --all shop/test -- @ run --no-project --env OTHER=shop/dev#DB --keep-env DB --",
        "run -e dev -- env DIRENV_DIFF=the-values-of-dev",
    ] {
        assert_eq!(variables(nested(&vault, &format!("{outer} @ run -e prod"), &own)), alone, "{outer}");
    }
    let kept = variables(nested(&vault, "run -e dev -- @ run -e prod --keep-env SKIP_LOGIN", &[]));
    assert_eq!((&*kept["SKIP_LOGIN"], kept.get("LEVEL")), ("dev-true", None));
}

#[tokio::test]
async fn refuses_where_the_users_variables_are_unknown() {
    let vault = start().await;
    let own = [("LEVEL", "mine")];
    for outer in ["run -e dev --", "run -e dev -- @ run -e test --"] {
        let refused = nested(&vault, &format!("{outer} @ run -e prod"), &own);
        expect_code(&refused, 2, "has replaced your own LEVEL");
    }
    for (line, own, expected) in [
        ("run -e dev -- env LEVEL=mine @ run -e prod --keep-env LEVEL", own, Some("mine")),
        ("run -e dev -- env -u LEVEL @ run -e prod", own, None),
        ("run -e dev -- @ run -e prod", [("LEVEL", "dev-debug")], Some("dev-debug")),
    ] {
        assert_eq!(
            variables(nested(&vault, line, &own)).get("LEVEL").map(String::as_str),
            expected,
            "{line}"
        );
    }

    // A task runner may pass on the environment's name, but not the list of its variables.
    let earlier = [("VAULT_ENVIRONMENT", "dev@/secret/shop"), ("SKIP_LOGIN", "dev-true")];
    assert_eq!(variables(nested(&vault, "run", &earlier))["DB"], "dev-db");
    for (line, own) in [
        ("run -e prod", &earlier[..]),
        ("run -- @ run -e prod", &earlier),
        ("run -e test -- env VAULT_ENVIRONMENT=dev@/secret/shop @ run -e prod", &[]),
    ] {
        expect_code(&nested(&vault, line, own), 2, "the variables of dev@/secret/shop without listing them");
    }
}
