//! Repeated undos, and rollbacks across a rename.

use serde_json::{Value, json};

use super::{Shop, remove, rename, set, start};
use crate::projects::assert_mentions;

/// Regression test: a second undo took back the first, and so repeated the mistake.
#[tokio::test]
async fn each_undo_goes_further_back() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    for value in ["one", "two", "three"] {
        shop.change(&[set("dev", "KEY", value)], 200).await;
    }
    let undo = async |change: &Value, expected: &str| {
        let undone = shop.undo("dev", change, 200).await;
        assert_eq!(shop.stored("dev").await["KEY"], expected);
        undone
    };
    undo(&Value::Null, "two").await;
    let second = undo(&Value::Null, "one").await;
    for _ in 0..2 {
        undo(&second, "two").await;
        undo(&Value::Null, "one").await;
    }
    shop.change(&[set("dev", "KEY", "four")], 200).await;
    undo(&Value::Null, "one").await;
    undo(&Value::Null, "dev-key").await;
}

/// Regression test: a rollback to a version from before a rename removed the variable.
#[tokio::test]
async fn a_rollback_follows_renames_and_removes_nothing() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let rollback =
        |name, version| [json!({"map": "shop/dev", "op": "restore", "name": name, "version": version})];
    shop.change(&[rename("dev", "KEY", "TOKEN")], 200).await;
    shop.change(&[rename("dev", "TOKEN", "API_TOKEN"), set("dev", "NEW", "1")], 200).await;
    shop.change(&[set("dev", "API_TOKEN", "wrong")], 200).await;

    let of_secret = json!({"version": 1, "key": "API_TOKEN"});
    assert_mentions(&shop.0.send("POST secrets/shop/dev/rollback", of_secret, 409).await, "env rollback");
    assert_mentions(
        &shop.change(&rollback("NEW", 1), 400).await,
        "version 1 of shop/dev has no variable NEW",
    );
    shop.change(&rollback("API_TOKEN", 1), 200).await;
    assert_eq!(shop.stored("dev").await, json!({"API_TOKEN": "dev-key", "NEW": "1"}));

    shop.change(&[remove("dev", "NEW"), rename("dev", "API_TOKEN", "NEW")], 200).await;
    assert_mentions(&shop.change(&rollback("NEW", 4), 400).await, "has both NEW and API_TOKEN");
    shop.0.send("POST secret/destroy/shop/dev", json!({"versions": [2]}), 204).await;
    shop.change(&rollback("NEW", 1), 400).await;
    assert_eq!(shop.stored("dev").await, json!({"NEW": "dev-key"}));
}
