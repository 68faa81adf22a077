//! References between values, which `--expand` resolves.

use std::fs::{self, File};

use reqwest::Method;
use serde_json::{Map, Value, json};

use super::layers::{cli, cli_as, create, role_token, rows, stdout};
use super::program::{signal, wait_for_text};
use super::{command, expect_code};
use crate::vault::Vault;

const URL: &str = "postgres://${db/shop#username}:${db/shop|url}@${HOST}/shop";

#[tokio::test]
async fn expands_within_named_sources() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let login = json!({"name": "db/shop", "kind": "manual", "username": "shop", "password": "p@\"/${HOST}"});
    vault.expect(Method::POST, "/v1/secrets", login, 201).await;
    let base = json!({"URL": URL, "HOST": "${UNUSED}", "OPTS": "-a $$ $${x}", "NESTED": {"pw": "${db/shop}", "n": 1}});
    create(&vault, "app/base", base).await;
    create(&vault, "app/prod/host", json!("prod")).await;
    create(&vault, "app/prod/OPTS", json!("${app/base#OPTS} -b")).await;
    let token = role_token(&vault, &["read:app/*", "read:db/shop"]);
    let layered = |before: &str, after: &str| {
        cli_as(&vault, &token, &format!("{before} --layer app/base --layer app/prod {after}"))
    };
    let url = "postgres://shop:p%40%22%2F%24%7BHOST%7D@prod/shop";
    assert_eq!(stdout(layered("run", "-- printenv URL")), format!("{URL}\n"));
    for allowed in
        ["--expand-from db/shop", "--expand-from db", "--expand-from db/", "--expand --env PW=db/shop"]
    {
        let printed = stdout(layered("run", &format!("{allowed} -- printenv URL OPTS")));
        assert_eq!(printed, format!("{url}\n-a $$ ${{x}} -b\n"), "{allowed}");
    }
    assert!(!stdout(layered("run", "--expand-from db/shop -- env")).contains("SHOP_PASSWORD"));
    for other in ["--expand", "--expand-from d", "--expand-from db/sho", "--expand --env U=db/shop#username"]
    {
        expect_code(&layered("run", &format!("{other} -- true")), 1, "db/shop is not among the sources");
    }
    let sources = rows(&stdout(layered("run", "--expand-from db --show-sources")));
    assert!(sources.contains(&"URL app/base - db/shop#username, db/shop, HOST".to_owned()), "{sources:?}");
    expect_code(
        &layered("secret export", "--expand-from db --format docker-env"),
        0,
        &format!("URL={url}\n"),
    );

    // `${HOST}` also refers to the key `host`, which overrides the variable but not the key `HOST`.
    create(&vault, "app/plain", json!({"HOST": "plain"})).await;
    let line =
        "secret export --layer app/base --layer app/plain --layer app/prod --expand-from db --format json";
    expect_code(&cli_as(&vault, &token, line), 0, url);
    create(&vault, "app/json", json!({"HOST": "json"})).await;
    let exported = stdout(layered("secret export", "--layer app/json --expand-from db --format json"));
    let exported: Value = serde_json::from_str(&exported).unwrap();
    assert_eq!(exported["URL"], url.replace("@prod", "@json"));
    assert_eq!(exported["NESTED"], json!({"pw": "p@\"/${HOST}", "n": 1}));

    create(&vault, "db/admin", json!("walnut")).await;
    create(&vault, "app/greedy", json!({"A": "${db/admin}"})).await;
    let denied = cli_as(&vault, &token, "run --all app/greedy --expand-from db -- true");
    expect_code(&denied, 4, "cannot expand A (from app/greedy) -> db/admin: ");
}

/// Returns a map in which each key consists of `copies` references to the next.
fn chain(length: usize, copies: usize, last: &str) -> Value {
    let links = (0..length).map(|at| (format!("K{at}"), json!(format!("${{K{}}}", at + 1).repeat(copies))));
    Value::Object(links.chain([(format!("K{length}"), json!(last))]).collect())
}

#[tokio::test]
async fn names_each_failure_without_values() {
    let vault = Vault::start(&[]);
    let fields: Map<_, _> = (0..257).map(|at| (format!("k{at}"), json!(""))).collect();
    let all_fields: String = fields.keys().map(|key| format!("${{db/map#{key}}}")).collect();
    create(&vault, "db/map", Value::Object(fields)).await;
    create(&vault, "db/loop", json!("walnut${db/loop}")).await;
    let mut copies: Map<_, _> = (0..9).map(|at| (format!("K{at}"), json!("${PART}".repeat(100)))).collect();
    copies.insert("PART".to_owned(), json!("walnut".repeat(1_600)));
    let cases = [
        (
            json!({"A": "walnut${B}", "B": "${A}"}),
            1,
            "A (from m0) -> B (from m0) -> A (from m0): the references form a cycle",
        ),
        (json!({"A": "${db/loop}"}), 1, "-> db/loop -> db/loop: the references form a cycle"),
        (json!({"A": "walnut${VAULT_TOKEN}"}), 1, "no source defines VAULT_TOKEN"),
        (json!({"A": "walnut${db/gone}"}), 3, "-> db/gone: no such secret"),
        (json!({"A": "walnut${db/map#gone}"}), 1, "-> db/map#gone: no such field"),
        (json!({"A": "${walnut"}), 1, "unclosed reference"),
        (json!({"A": "${walnut!/@}"}), 1, "a referenced secret is not among the sources"),
        (chain(30, 11, &"walnut".repeat(1_500)), 1, "the result is larger than 1048576 bytes"),
        (Value::Object(copies), 1, "bytes in total"),
        (chain(33, 1, "walnut"), 1, "more than 32 levels"),
        (json!({"A": all_fields}), 1, "more than 256 secrets and fields"),
        (chain(32, 10, ""), 0, "K0="),
    ];
    for (number, (map, code, expected)) in cases.into_iter().enumerate() {
        create(&vault, &format!("m{number}"), map).await;
        let output = cli(&vault, &format!("secret export m{number} --expand-from db"));
        expect_code(&output, code, expected);
        assert!(
            !String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains("walnut"),
            "{expected}"
        );
    }
}

#[tokio::test]
async fn url_follows_rotation_and_survives_unusable_versions() {
    let vault = Vault::start(&[]);
    let made = json!({"name": "db/password", "kind": "automatic", "rotation_interval_secs": 86_400});
    let first = vault.expect(Method::POST, "/v1/secrets", made, 201).await;
    create(&vault, "app", json!({"DATABASE_URL": "postgres://app:${db/password}@db"})).await;
    let (out, err) = (vault.home().join("out"), vault.home().join("err"));
    let script = "echo \"has $DATABASE_URL\"; exec sleep 60";
    let options = "run --layer app --expand-from db --on-rotate restart --poll 1h -- sh -c";
    let mut run = command(&vault, &options.split(' ').chain([script]).collect::<Vec<_>>());
    let mut child =
        run.stdout(File::create(&out).unwrap()).stderr(File::create(&err).unwrap()).spawn().unwrap();
    let url = |secret: &Value| format!("has postgres://app:{}@db", secret["value"].as_str().unwrap());
    wait_for_text(&out, &url(&first)).await;
    let second = vault.expect(Method::POST, "/v1/secrets/db/password/rotate", Value::Null, 200).await;
    wait_for_text(&out, &url(&second)).await;
    for (value, expected) in
        [("${TYPO}".to_owned(), "no source defines TYPO"), ("x".repeat(200_000), "exceeds")]
    {
        vault.expect(Method::PUT, "/v1/secrets/app", json!({"data": {"OTHER": value}}), 200).await;
        wait_for_text(&err, expected).await;
    }
    assert!(child.try_wait().unwrap().is_none());
    assert_eq!(fs::read_to_string(&out).unwrap().lines().count(), 2);
    signal(&child, "TERM");
    assert_eq!(child.wait().unwrap().code(), Some(143));
}
