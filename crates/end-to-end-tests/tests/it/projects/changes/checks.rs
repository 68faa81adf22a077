//! A change that would stop an environment from starting is refused, and the refusal discloses nothing.

use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use serde_json::{Value, json};

use super::{CHANGES, Shop, lines, remove, rename, set, start};
use crate::callers::token_with_permissions;
use crate::projects::{Caller, assert_mentions};

#[tokio::test]
async fn only_a_newly_broken_reference_stops_a_change() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    assert_mentions(&shop.change(&[set("dev", "A", "${TYPO}")], 400).await, "no source defines TYPO");
    let refused = shop.change(&[remove("base", "HOST")], 400).await;
    assert_mentions(&refused, "it would break shop/prod: cannot expand URL");
    let hidden = shop.holder("shop-base").await;
    for edit in [remove("base", "HOST"), rename("base", "HOST", "PG_HOST")] {
        let refused = hidden.change(&[edit], 400).await.to_string();
        assert!(
            refused.contains("shop/prod, which you may not read") && !refused.contains("URL"),
            "{refused}"
        );
    }

    let edits = [set("dev", "A", "${LEASED}${logins/db#password}")];
    let provided = json!({"variables": ["LEASED"], "expand_from": ["logins/"]});
    shop.0.send(CHANGES, json!({"edits": edits, "provided": provided, "dry_run": true}), 200).await;
    shop.0.send(CHANGES, json!({"edits": [remove("base", "HOST")], "allow_broken": true}), 200).await;
    shop.change(&[set("prod", "UNRELATED", "1")], 200).await;

    let added = shop.change(&[set("dev", "REDIS", "cache")], 200).await;
    shop.change(&[set("dev", "REDIS_URL", "redis://${REDIS}")], 200).await;
    assert_mentions(&shop.undo("dev", &added, 400).await, "REDIS_URL");
}

#[tokio::test]
async fn a_long_history_does_not_stop_a_check() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("dev", "BUNDLE", &"x".repeat(700_000))], 200).await;
    for number in 0..25 {
        shop.change(&[set("dev", "RELEASE", &number.to_string())], 200).await;
    }
    let request = json!({"edits": [set("dev", "KEY", "${TYPO}")]});
    assert_mentions(&shop.0.send("POST batch/changes/check", request, 400).await, "no source defines TYPO");
}

#[tokio::test]
async fn a_refusal_quotes_only_what_a_patch_typed() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let token = token_with_permissions(&vault, "contractor", &[("patch", "shop/prod")]).await;
    let contractor = Caller(&vault, token);
    let request = |edit: Value| json!({"edits": [edit], "dry_run": true, "exact_keys": true, "provided": {"expand": true}});
    shop.0
        .send(CHANGES, json!({"edits": [set("prod", "DB_PASS", "a${part}z")], "allow_broken": true}), 200)
        .await;
    shop.change(&[set("base", "DSN", "pg://${KEY}")], 200).await;

    let refused = contractor.send(CHANGES, request(set("prod", "KEY", "${TYPO}")), 400).await.to_string();
    assert!(refused.contains("no source defines TYPO") && !refused.contains("DSN"), "{refused}");
    for reference in ["${shop/prod#DB_PASS}", "${shop/prod}"] {
        let refused = contractor.send(CHANGES, request(set("prod", "A", reference)), 400).await.to_string();
        assert!(refused.contains("which you may not read") && !refused.contains("part"), "{refused}");
    }
    contractor.send(CHANGES, request(remove("prod", "DB.PASS")), 200).await;

    let padded = request(set("prod", "PAD", &"x".repeat(VALUE_BYTES_MAX - 20)));
    assert_mentions(&shop.0.send(CHANGES, padded.clone(), 400).await, "the changed map");
    contractor.send(CHANGES, padded, 200).await;
}

#[tokio::test]
async fn a_patch_alone_learns_nothing_of_the_map() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let token = token_with_permissions(&vault, "contractor", &[("patch", "shop/prod")]).await;
    let contractor = Shop(Caller(&vault, token));
    for (version, name, value) in [(2, "KEY", "live-key"), (3, "KEY", "other"), (4, "NEW", "1")] {
        let plan = contractor.change(&[set("prod", name, value)], 200).await;
        assert_eq!(lines(&plan), [format!("shop/prod written {name}")]);
        assert_eq!(plan["maps"][0]["version"], version);
    }
    assert_eq!(shop.resolved("prod").await["URL"], "https://db/other");

    assert_mentions(&contractor.change(&[set("prod", "A", "${TYPO}")], 400).await, "TYPO");
    assert!(!contractor.change(&[remove("prod", "KEY")], 400).await.to_string().contains("URL"));
    contractor.change(&[rename("prod", "NEW", "OLD")], 403).await;
    contractor.undo("prod", &Value::Null, 403).await;
    for path in ["secret/data/shop/prod", "secret/metadata/shop/prod", "batch/changes?map=shop/prod"] {
        contractor.0.get(path, 403).await;
    }
    contractor.0.send("POST secret/data/shop/prod", json!({"data": {"A": "1"}}), 403).await;
}
