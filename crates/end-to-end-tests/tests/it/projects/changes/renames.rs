//! A rename reaches every map of the project that needs it.

use serde_json::json;

use super::{Shop, lines, rename, set, start};
use crate::projects::assert_mentions;

/// Regression test: a variable that a layer refers to could be renamed only by breaking the environment.
#[tokio::test]
async fn a_rename_reaches_the_layer_and_the_overrides_from_wherever_it_starts() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let edits =
        [set("base", "DSN", "pg://${HOST}"), set("prod", "HOST", "live"), set("dev", "HOST", "local")];
    shop.change(&edits, 200).await;
    for named in [&["base"][..], &["prod"], &["dev", "prod", "base"]] {
        let edits = Vec::from_iter(named.iter().map(|name| rename(name, "HOST", "PG_HOST")));
        let change = shop.change(&edits, 200).await;
        let prod =
            json!({"DSN": "pg://live", "KEY": "live-key", "PG_HOST": "live", "URL": "https://live/live-key"});
        assert_eq!(shop.resolved("prod").await, prod);
        assert_eq!(
            shop.resolved("dev").await,
            json!({"DSN": "pg://local", "KEY": "dev-key", "PG_HOST": "local"})
        );
        shop.undo("base", &change, 200).await;
    }
}

#[tokio::test]
async fn a_rename_spreads_no_further_than_it_must() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("dev", "HOST", "local")], 200).await;
    let change = shop.change(&[rename("dev", "HOST", "PG_HOST"), rename("dev", "KEY", "TOKEN")], 200).await;
    assert_eq!(lines(&change), ["shop/dev renamed HOST PG_HOST", "shop/dev renamed KEY TOKEN"]);
    assert_mentions(&change["notes"], "HOST in shop/base keeps its name");

    shop.change(&[set("dev", "HOST", "local")], 200).await;
    let refused = shop.change(&[rename("base", "HOST", "PG_HOST")], 400).await;
    assert_mentions(&refused, "shop/dev: PG_HOST already exists");
}

#[tokio::test]
async fn a_refusal_says_who_can_make_the_rename() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("base", "AUTH", "Bearer ${KEY}"), set("base", "PORT", "80")], 200).await;
    let refused = shop.holder("shop-dev").await.change(&[rename("dev", "KEY", "TOKEN")], 400).await;
    assert_mentions(
        &refused,
        "KEY must be renamed in shop/base too, but you may not change it; ask an owner",
    );

    let prod = json!({"name": "prod", "variables": r#"{"PORT": "8080", "KEY": "own"}"#});
    shop.0.send("PUT @/outlet", json!({"environments": [prod]}), 200).await;
    shop.0.send("POST @/shop/layers", json!({"environments": ["base"], "share_with": ["outlet"]}), 200).await;
    shop.0.send("POST @/outlet/layers", json!({"environments": ["prod"], "add": ["shop/base"]}), 200).await;
    let refused = shop.change(&[rename("base", "PORT", "HTTP_PORT")], 400).await;
    assert_mentions(&refused, "PORT must be renamed in outlet/prod too, but it is in another project");
    shop.change(&[json!({"map": "outlet/prod", "op": "set", "name": "HTTP_PORT", "value": "8080"})], 200)
        .await;
    shop.change(&[rename("base", "PORT", "HTTP_PORT")], 200).await;
}

#[tokio::test]
async fn a_rename_does_not_bypass_a_login() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("base", "PG_PASSWORD", "local"), set("base", "DSN", "pg://${PG_PASSWORD}")], 200).await;
    let login = json!({"name": "db/web", "kind": "manual", "username": "web", "password": "live"});
    shop.0.send("POST secrets", login, 201).await;
    let add = json!({"environments": ["prod"], "add": ["db/web"], "prefixes": {"db/web": "PG"}});
    shop.0.send("POST @/shop/layers", add, 200).await;
    let refused = shop.change(&[rename("base", "PG_PASSWORD", "DB_PASSWORD")], 400).await;
    assert_mentions(&refused, "PG_PASSWORD must be renamed in db/web too");
    assert_eq!(shop.resolved("prod").await["DSN"], "pg://live");
}

/// Regression test: the references to one variable silently got the value of the other.
#[tokio::test]
async fn a_rename_onto_a_name_of_another_source_is_refused() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let edits = [set("base", "DB", "db"), set("base", "DSN", "pg://${DB}"), set("prod", "ADDR", "0.0.0.0")];
    shop.change(&edits, 200).await;
    let onto_override = [rename("base", "DB", "ADDR")];
    assert_mentions(&shop.change(&onto_override, 400).await, "shop/prod already has ADDR");
    assert_mentions(&shop.change(&[rename("prod", "ADDR", "DB")], 400).await, "shop/base already has DB");
    assert_eq!(shop.resolved("prod").await["DSN"], "pg://db");

    shop.change(&[set("prod", "DB", "live")], 200).await;
    let writer = shop.holder("shop-base").await;
    assert_mentions(&writer.change(&onto_override, 400).await, "shop/prod already has ADDR");
    shop.change(&[set("prod", "ADDR", "live")], 200).await;
    writer.change(&onto_override, 200).await;
    assert_eq!(shop.resolved("prod").await["DSN"], "pg://live");
}
