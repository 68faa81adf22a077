//! Every write to an environment or to one of its sources passes one check.

use fastrand::Rng;
use hyperion_vault_fixtures::executable;
use serde_json::{Value, json};

use super::{Caller, INSIST, STORED, assert_mentions};
use crate::backup::{backup, refusal, restore};
use crate::test_env;
use crate::vault::{ADMIN, Vault};

const PROD: &str = "secret/data/shop/prod";
const ROUNDS: u64 = 150;
const MAPS: [&str; 3] = ["shop/base", "shop/prod", "worker/prod"];
const NAMES: [&str; 6] = ["HOST", "PASSWORD", "URL", "A", "host", "PYTHONPATH"];

#[tokio::test]
async fn only_the_stored_form_can_be_written_whole() {
    let vault = Vault::start(&[]);
    let writer = Caller::shop_in(&vault, "secret").await.holder("shop-prod").await;
    let stored = writer.stored("shop/prod").await;
    let whole = json!({"data": writer.variables(PROD).await});
    for line in ["POST secret/data/shop/prod", "PUT secrets/shop/prod"] {
        for headers in [&[][..], &[(STORED.0, "false")], &[INSIST]] {
            let refused = writer.send_with(headers, line, whole.clone(), 400).await;
            assert_mentions(&refused, "would store what it inherits");
        }
        writer.send_with(&[STORED], line, json!({"data": stored}), 200).await;
    }
    assert_eq!(writer.stored("shop/prod").await, stored);
}

#[tokio::test]
async fn a_patch_sets_only_its_keys_and_removes_no_inherited_one() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let patch = format!("PATCH {PROD}");
    let seen = admin.get(PROD, 200).await["data"]["metadata"]["version"].take();
    let conditional = json!({"data": {"HOST": "own"}, "options": {"cas": seen}});
    admin.send(&patch, conditional.clone(), 200).await;
    assert_mentions(&admin.send(&patch, conditional, 400).await, "check-and-set");
    admin.send(&patch, json!({"data": {"HOST": null, "UNKNOWN": null}}), 200).await;
    assert_mentions(&admin.send(&patch, json!({"data": {"HOST": null}}), 400).await, "only inherits HOST");
    assert_mentions(
        &admin.send("PATCH secrets/shop/prod", json!({"HOST": null}), 400).await,
        "only inherits HOST",
    );
    assert_eq!(admin.stored("shop/prod").await.as_object().unwrap().len(), 2);
}

#[tokio::test]
async fn each_way_to_stop_production_is_refused_unless_the_caller_insists() {
    for (line, body, cause) in [
        ("DELETE secrets/shop/base", Value::Null, "it needs shop/base as a layer"),
        ("DELETE secrets/shop/base?recoverable=true", Value::Null, "it needs shop/base as a layer"),
        ("DELETE secret/data/shop/base", Value::Null, "X-Allow-Broken"),
        ("POST secret/destroy/shop/prod", json!({"versions": [1]}), "it would have no variables"),
        ("POST secrets/shop/base/move", json!({"to": "shop/other"}), "it needs shop/base as a layer"),
        ("POST secret/data/shop/base", json!({"data": {"OTHER": "1"}}), "no source defines HOST"),
        ("PATCH secret/data/shop/prod", json!({"data": {"PASSWORD": null}}), "no source defines PASSWORD"),
        ("PATCH secrets/shop/base", json!({"PYTHONPATH": "/tmp"}), "PYTHONPATH can run code"),
        ("PATCH secrets/shop/prod", json!({"a.b": "1", "a-b": "2"}), "both map to A_B"),
    ] {
        let vault = Vault::start(&[]);
        let admin = Caller::shop_in(&vault, "secret").await;
        let before = admin.variables(PROD).await;
        let refused = admin.send(line, body.clone(), 400).await;
        assert_mentions(&refused, "it would break shop/prod");
        assert_mentions(&refused, cause);
        assert_eq!(admin.variables(PROD).await, before);
        assert!(admin.request(&[INSIST], line, &body).send().await.unwrap().status().is_success(), "{line}");
        assert!(!starts(&vault, "shop"), "{line}");
    }
}

#[tokio::test]
async fn a_change_of_the_project_is_checked_too_and_raises_no_alarm() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.send("PATCH secrets/shop/prod", json!({"BY_PATH": "${shop/base#HOST}"}), 200).await;
    for (route, body) in [
        ("layers", json!({"environments": ["prod"], "remove": ["base"]})),
        ("delete", json!({"environment": "base"})),
        ("rename", json!({"environment": "base", "to": "common"})),
    ] {
        assert_mentions(
            &admin.send(&format!("POST @/shop/{route}"), body, 400).await,
            "it would break shop/prod",
        );
    }
    assert!(starts(&vault, "shop"));
    assert!(!vault.log().contains("altered"), "{}", vault.log());
}

#[tokio::test]
async fn a_layer_may_lack_only_what_an_inheriting_environment_supplies() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.send("PATCH secrets/shop/base", json!({"LOGIN": "${PASSWORD}"}), 200).await;
    let overridden = admin.send("PATCH secrets/shop/base", json!({"URL": "${TYPO}"}), 400).await;
    assert_mentions(&overridden, "it would break shop/base");
}

#[tokio::test]
async fn an_inherited_reference_never_becomes_text() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.create("worker", &["dev", "prod"], 200).await;
    admin.send("POST @/shop/layers", json!({"environments": ["prod"], "share_with": ["worker"]}), 200).await;
    admin.send("POST @/worker/layers", json!({"environments": ["prod"], "add": ["shop/prod"]}), 200).await;
    for (name, succeeds) in [("URL", false), ("HOST", true)] {
        assert_eq!(cli(&vault, &format!("env copy {name} --in worker --from prod --to dev --yes")), succeeds);
    }
    let outdated = admin.send_with(&[(STORED.0, "2")], "GET secrets/worker/prod", Value::Null, 409).await;
    assert_mentions(&outdated, "upgrade hyperion-vault");
}

#[tokio::test]
async fn the_secrets_of_a_folder_are_checked_as_its_variables() {
    let vault = Vault::start(&[]);
    let admin = Caller::admin(&vault);
    let kept = json!({"variable_case": "keep"});
    for (name, value) in [("port", "1"), ("db/apiKey", "key"), ("db/url", "${apiKey}")] {
        let secret = json!({"name": format!("shop/prod/{name}"), "kind": "manual", "value": value});
        admin.send("POST secrets", secret, 201).await;
    }
    admin.send("PUT secrets/shop/prod/db/apiKey", json!({"custom_metadata": kept}), 200).await;
    admin.send("PUT @/shop", json!({"adopt": true}), 200).await;
    admin.send("POST @/shop/settings", json!({"expand": true}), 200).await;
    let renaming = json!({"value": "other", "custom_metadata": {"variable_case": "upper"}});
    admin.send("PUT secrets/shop/prod/db/apiKey", renaming, 400).await;
    assert_eq!(admin.variables(PROD).await["URL"], "key");

    // The secret that the other one needs comes first in the folder.
    for (line, succeeds) in [
        ("secret delete shop/prod/ --yes", false),
        ("secret cp shop/prod/port shop/prod", false),
        ("secret mv shop/prod/db/ attic/db/ --allow-tokenless-reads", true),
        ("secret cp attic/db/ shop/prod/db/", true),
        ("secret delete shop/prod/db/ --forever --yes", true),
    ] {
        assert_eq!(cli(&vault, line), succeeds, "{line}");
    }
    assert_eq!(admin.variables(PROD).await, json!({"PORT": "1"}));
}

#[tokio::test]
async fn a_refusal_names_no_variable_of_an_environment_that_the_writer_may_not_read() {
    let vault = Vault::start(&[]);
    let writer = Caller::shop_in(&vault, "secret").await.holder("shop-base").await;
    let refused = writer.send("PATCH secrets/shop/base", json!({"HOST": null}), 400).await;
    assert_mentions(&refused, "shop/prod, which you may not read");
    assert!(!refused.to_string().contains("URL"), "{refused}");
}

#[tokio::test]
async fn the_restore_of_a_layer_is_checked_against_todays_environments() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let saved = backup(&vault).await;
    admin.send("PATCH secrets/shop/base", json!({"PORT": "1"}), 200).await;
    admin.send("PATCH secrets/shop/prod", json!({"ADDRESS": "${HOST}:${PORT}"}), 200).await;
    for query in ["?prefix=shop/base&dry_run=true", "?prefix=shop/base"] {
        let refused = refusal(restore(&vault, query, saved.clone()).await, 400).await;
        assert!(refused.contains("no source defines PORT"), "{refused}");
    }
    assert_eq!(admin.variables(PROD).await["ADDRESS"], "one:1");
    assert_eq!(restore(&vault, "?prefix=shop/", saved).await.status(), 204);
    assert_eq!(admin.variables(PROD).await["ADDRESS"], Value::Null);
}

#[tokio::test]
async fn references_cannot_grow_past_the_limit_as_json() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let large = json!({"A": "\u{1}".repeat(1_000), "B": "${A}".repeat(1_000), "C": "${B}"});
    assert_mentions(&admin.send("PATCH secrets/shop/prod", large, 400).await, "bytes in total");

    // Each spelling that a layer has gets a copy of the value.
    let spellings = Value::from_iter("-./:+=,;!?".chars().map(|mark| (format!("A{mark}B"), "1")));
    admin.send_with(&[INSIST], "PATCH secrets/shop/base", spellings, 200).await;
    admin.send_with(&[INSIST], "PATCH secrets/shop/prod", json!({"A_B": "x".repeat(900_000)}), 200).await;
    assert_mentions(&admin.get(PROD, 400).await, "bytes in total");
}

/// Takes some seconds, because it starts a program after every accepted write.
#[tokio::test]
async fn no_accepted_write_stops_an_environment_from_starting() {
    let seed = test_env::seed();
    println!("VAULT_TEST_SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.create("worker", &["prod"], 200).await;
    admin.send("POST @/shop/layers", json!({"environments": ["prod"], "share_with": ["worker"]}), 200).await;
    admin.send("POST @/worker/layers", json!({"environments": ["prod"], "add": ["shop/prod"]}), 200).await;
    let mut saved = backup(&vault).await;
    let mut outcomes = [0, 0];
    for _ in 0..test_env::rounds(ROUNDS) {
        let (line, body) = random_write(&mut rng);
        let response = match line.strip_prefix("restore ") {
            Some(map) => restore(&vault, &format!("?prefix={map}"), saved.clone()).await,
            None => admin.request(&[STORED], &line, &body).send().await.unwrap(),
        };
        let status = response.status();
        assert!(!status.is_server_error(), "{line} {body}: {}", response.text().await.unwrap());
        outcomes[usize::from(status.is_success())] += 1;
        for project in ["shop", "worker"].into_iter().filter(|_| status.is_success()) {
            assert!(starts(&vault, project), "{project}/prod after {line} {body}");
            admin.get(&format!("secret/data/{project}/prod"), 200).await;
        }
        if rng.u8(..10) == 0 {
            saved = backup(&vault).await;
        }
    }
    assert!(outcomes.iter().all(|count| *count > 10), "{outcomes:?}");
}

fn random_write(rng: &mut Rng) -> (String, Value) {
    let map = rng.choice(MAPS).unwrap();
    let name = rng.choice(NAMES).unwrap();
    let other = rng.choice(NAMES).unwrap();
    let value = if rng.bool() { json!(format!("${{{other}}}")) } else { json!("text") };
    let version = rng.u8(1..8);
    let (project, _) = map.split_once('/').unwrap();
    let edit = |edit: Value| ("POST batch/changes".to_owned(), json!({"edits": [edit]}));
    match rng.u8(..17) {
        0 | 1 => (format!("PATCH secret/data/{map}"), json!({"data": {name: value}})),
        2 => (format!("PATCH secrets/{map}"), json!({name: null})),
        3 => (format!("POST secret/data/{map}"), json!({"data": {name: value, other: "text"}})),
        4 => (format!("POST secrets/{map}/rollback"), json!({"version": version})),
        5 => (
            format!("POST secret/{}/{map}", rng.choice(["delete", "destroy"]).unwrap()),
            json!({"versions": [version]}),
        ),
        6 => (format!("DELETE secrets/{map}?recoverable={}", rng.bool()), Value::Null),
        7 => (format!("POST secrets/{map}/move"), json!({"to": format!("{project}/moved/{}", rng.u32(..))})),
        8 => edit(json!({"map": map, "op": "set", "name": name, "value": value})),
        9 => edit(json!({"map": map, "op": "remove", "name": name})),
        10 => edit(json!({"map": map, "op": "rename", "name": name, "to": other})),
        11 => ("POST batch/changes/undo".to_owned(), json!({"map": map})),
        12 | 13 => {
            let change = rng.choice(["add", "add", "remove"]).unwrap();
            (
                format!("POST @/{project}/layers"),
                json!({"environments": ["prod"], change: [rng.choice(MAPS)]}),
            )
        }
        14 => (format!("POST @/{project}/settings"), json!({"expand": rng.u8(..4) > 0})),
        _ => (format!("restore {map}"), Value::Null),
    }
}

/// Whether `run` starts a program with the project's production.
fn starts(vault: &Vault, project: &str) -> bool {
    cli(vault, &format!("run --in {project} -e prod -- /bin/true"))
}

fn cli(vault: &Vault, line: &str) -> bool {
    let mut command = std::process::Command::new(executable::path());
    command.env_clear().current_dir(vault.home()).env("HOME", vault.home());
    command.env("VAULT_ADDR", format!("http://{}", vault.address())).env("VAULT_TOKEN", ADMIN);
    command.args(line.split(' ')).output().unwrap().status.success()
}
