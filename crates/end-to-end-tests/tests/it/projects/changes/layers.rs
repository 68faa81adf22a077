//! Changes of layers in the history and their undoing, and the environments that a change in a layer reaches.

use hyperion_vault_core::state::FEATURE_FLOOR;
use serde_json::{Value, json};

use super::{CHANGES, Shop, UNDO, lines, recorded, set, start};
use crate::backup::{backup, restore_whole};
use crate::projects::assert_mentions;
use crate::vault::Vault;

impl Shop<'_> {
    async fn layer(&self, project: &str, request: Value) {
        self.0.send(&format!("POST @/{project}/layers"), request, 200).await;
    }

    async fn layers(&self, project: &str, environment: &str) -> Vec<String> {
        let listed = self.0.get(&format!("@/{project}"), 200).await["layers"][environment].take();
        let layers = listed.as_array().into_iter().flatten();
        layers.map(|layer| layer["path"].as_str().unwrap().to_owned()).collect()
    }

    /// Gives `prod` the layers `base` and then `mail`, which overrides `HOST`.
    async fn add_mail(&self) {
        let variables = json!({"HOST": "relay", "SMTP": "smtp"}).to_string();
        self.0
            .send("PUT @/shop", json!({"environments": [{"name": "mail", "variables": variables}]}), 200)
            .await;
        self.layer("shop", json!({"environments": ["prod"], "add": ["mail"]})).await;
    }
}

/// Regression test: after a layer was removed by mistake, an undo took back an earlier change, and the layer stayed off.
#[tokio::test]
async fn a_removed_layer_is_listed_and_comes_back_in_its_place() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("base", "REGION", "eu")], 200).await;
    shop.add_mail().await;
    shop.change(&[set("prod", "GOOD", "1")], 200).await;
    let before = shop.resolved("prod").await;
    shop.layer("shop", json!({"environments": ["prod"], "remove": ["base"]})).await;
    shop.change(&[set("base", "LATER", "1")], 200).await;

    let developer = shop.holder("shop-prod").await;
    let listed = developer.history("map=shop/prod").await;
    assert_eq!(listed[0]["maps"][0]["layers"], json!([{"layer": "shop/base", "change": "removed"}]));
    assert_eq!(listed[0]["created_by"], "bootstrap-admin");
    assert_eq!(lines(&listed[0]), ["shop/prod removed REGION"]);
    assert_eq!(lines(&listed[2]), ["shop/prod changed HOST", "shop/prod added SMTP"]);
    assert_eq!(developer.history("map=shop/prod&variable=REGION").await[0], listed[0]);
    for change in [&Value::Null, &listed[0]] {
        assert_mentions(
            &developer.undo("prod", change, 403).await,
            "only an owner of the project or an admin",
        );
    }

    let preview = shop.0.send(UNDO, json!({"map": "shop/prod", "dry_run": true}), 200).await;
    assert_eq!(lines(&preview), ["shop/prod added LATER", "shop/prod added REGION"]);
    assert_eq!(shop.layers("shop", "prod").await, ["shop/mail"]);
    let writes = recorded(&vault, "project.write").await.len();
    let undone = shop.0.send(UNDO, json!({"map": "shop/prod", "reason": "a slip"}), 200).await;
    assert_eq!(recorded(&vault, "project.write").await.len(), writes + 1);
    assert_eq!(shop.layers("shop", "prod").await, ["shop/base", "shop/mail"]);
    let mut expected = before;
    expected["LATER"] = json!("1");
    assert_eq!(developer.resolved("prod").await, expected);
    let newest = &shop.history("map=shop/prod").await[0];
    assert_eq!([&newest["id"], &newest["undoes"]], [&undone["id"], &listed[0]["id"]]);
    assert_eq!(newest["reason"], "a slip");
    assert_eq!(shop.undo("prod", &listed[0], 200).await["id"], Value::Null);
    shop.undo("prod", &undone, 200).await;
    assert_eq!(shop.layers("shop", "prod").await, ["shop/mail"]);
}

#[tokio::test]
async fn an_undo_of_layers_is_checked_like_any_change_of_them() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let added = shop.history("map=shop/prod").await.remove(0);
    assert_mentions(&shop.undo("prod", &added, 400).await, "no source defines HOST");
    shop.add_mail().await;
    assert_mentions(&shop.undo("dev", &added, 409).await, "layers of shop/prod were changed in the meantime");
    assert_eq!(shop.layers("shop", "dev").await, ["shop/base"]);

    shop.0.create("platform", &["common"], 200).await;
    let sharing = |verb: &str| json!({"environments": ["common"], verb: ["shop"]});
    shop.layer("platform", sharing("share_with")).await;
    for verb in ["add", "remove"] {
        shop.layer("shop", json!({"environments": ["dev"], verb: ["platform/common"]})).await;
    }
    shop.layer("platform", sharing("withdraw_from")).await;
    shop.0.send("POST @/platform/rename", json!({"environment": "common", "to": "private"}), 200).await;
    assert_mentions(
        &shop.undo("dev", &Value::Null, 409).await,
        "platform/common is deleted or no longer shared",
    );
    assert!(!json!(shop.history("map=shop/dev").await).to_string().contains("private"));
    shop.layer("platform", json!({"environments": ["private"], "share_with": ["shop"]})).await;
    shop.undo("dev", &Value::Null, 200).await;
    assert_eq!(shop.layers("shop", "dev").await, ["shop/base", "platform/private"]);
}

#[tokio::test]
async fn a_removed_login_comes_back_after_a_rename_and_a_restore() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let login = json!({"name": "db/web", "kind": "manual", "username": "web", "password": "pw"});
    shop.0.send("POST secrets", login, 201).await;
    shop.layer("shop", json!({"environments": ["dev"], "add": ["db/web"], "prefixes": {"db/web": "PG"}}))
        .await;
    shop.layer("shop", json!({"environments": ["dev"], "remove": ["db/web", "base"]})).await;
    for (from, to) in [("dev", "staging"), ("base", "common")] {
        shop.0.send("POST @/shop/rename", json!({"environment": from, "to": to}), 200).await;
    }
    let listed = shop.history("map=shop/staging").await;
    let removed = ["HOST", "PG_PASSWORD", "PG_USERNAME"].map(|name| format!("shop/staging removed {name}"));
    assert_eq!(lines(&listed[0]), removed);

    let file = backup(&vault).await;
    shop.undo("staging", &Value::Null, 200).await;
    restore_whole(&vault, &file).await;
    assert_eq!(shop.history("map=shop/staging").await, listed);
    shop.undo("staging", &Value::Null, 200).await;
    let whole = json!({"HOST": "db", "KEY": "dev-key", "PG_USERNAME": "web", "PG_PASSWORD": "pw"});
    assert_eq!(shop.resolved("staging").await, whole);
}

#[tokio::test]
async fn a_layer_that_came_with_another_is_undone_where_it_was_added() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.0.create("worker", &["prod"], 200).await;
    shop.layer("shop", json!({"environments": ["base"], "share_with": ["worker"]})).await;
    shop.layer("worker", json!({"environments": ["prod"], "add": ["shop/base"]})).await;
    let mail = json!({"name": "mail", "variables": json!({"SMTP": "smtp"}).to_string()});
    shop.0.send("PUT @/shop", json!({"environments": [mail]}), 200).await;
    shop.layer("shop", json!({"environments": ["mail"], "share_with": ["worker"]})).await;
    shop.layer("shop", json!({"environments": ["base"], "add": ["mail"]})).await;

    let listed = shop.history("map=worker/prod").await.remove(0);
    assert_eq!(lines(&listed), ["worker/prod added SMTP"]);
    let request = json!({"map": "worker/prod", "change": listed["id"]});
    assert_mentions(&shop.0.send(UNDO, request, 409).await, "only layers that come with another layer");
    assert_mentions(&shop.undo("prod", &Value::Null, 409).await, listed["id"].as_str().unwrap());
    assert_eq!(shop.undo("base", &Value::Null, 200).await["undoes"], listed["id"]);
    for project in ["shop", "worker"] {
        assert_eq!(shop.layers(project, "prod").await, ["shop/base"]);
    }
    assert_eq!(shop.history("map=worker/prod").await[0]["undoes"], listed["id"]);
}

#[tokio::test]
async fn an_undo_never_passes_over_a_change_of_layers_that_was_dropped() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    let good = shop.change(&[set("prod", "GOOD", "1")], 200).await;
    shop.add_mail().await;
    shop.layer("shop", json!({"environments": ["prod"], "remove": ["mail"]})).await;
    for verb in ["remove", "add"].repeat(8) {
        shop.layer("shop", json!({"environments": ["dev"], verb: ["base"]})).await;
    }
    assert_mentions(&shop.undo("prod", &Value::Null, 409).await, "no longer kept");
    shop.undo("prod", &good, 200).await;
}

#[tokio::test]
async fn layers_change_without_a_record_during_a_rolling_upgrade() {
    let vault = Vault::start(&[("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", &FEATURE_FLOOR.to_string())]);
    let shop = Shop::create(&vault).await;
    assert_eq!(shop.layers("shop", "prod").await, ["shop/base"]);
    assert!(shop.history("map=shop/prod").await.iter().all(|change| change["maps"][0]["layers"].is_null()));
}

#[tokio::test]
async fn a_plan_names_the_environments_that_it_reaches() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.0.create("worker", &["prod"], 200).await;
    shop.layer("shop", json!({"environments": ["base"], "share_with": ["worker"]})).await;
    shop.layer("worker", json!({"environments": ["prod"], "add": ["shop/base"]})).await;
    let dry_run = |environment| json!({"edits": [set(environment, "A", "1")], "dry_run": true});

    let plan = shop.0.send(CHANGES, dry_run("base"), 200).await;
    assert_eq!(plan["reaches"], json!(["shop/dev", "shop/prod", "worker/prod"]));
    assert_mentions(&plan["notes"], "inherit it: shop/dev, shop/prod, worker/prod");
    assert_eq!(shop.0.send(CHANGES, dry_run("prod"), 200).await["notes"], json!([]));
    let plan = shop.holder("shop-base").await.0.send(CHANGES, dry_run("base"), 200).await;
    assert_mentions(&plan["notes"], "inherit it: 3 that you cannot see");
    assert_eq!(plan["reaches"], Value::Null);

    shop.layer("shop", json!({"environments": ["base"], "withdraw_from": ["worker"], "allow_broken": true}))
        .await;
    assert_eq!(shop.0.send(CHANGES, dry_run("base"), 200).await["reaches"], json!(["shop/dev", "shop/prod"]));
}

/// Regression test: after a withdrawal, which no history lists, an undo took back an earlier change.
#[tokio::test]
async fn an_undo_needs_an_id_while_a_layer_is_withdrawn() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.0.create("platform", &["common"], 200).await;
    let sharing = |verb: &str| json!({"environments": ["common"], verb: ["shop"]});
    shop.layer("platform", sharing("share_with")).await;
    shop.layer("shop", json!({"environments": ["prod"], "add": ["platform/common"]})).await;
    let good = shop.change(&[set("prod", "GOOD", "1")], 200).await;
    shop.layer("platform", sharing("withdraw_from")).await;

    let refusal = shop.undo("prod", &Value::Null, 409).await;
    assert_mentions(&refusal, "shop/prod has lost its layer platform/common");
    assert_eq!(shop.stored("prod").await["GOOD"], "1");
    shop.layer("platform", sharing("share_with")).await;
    assert_eq!(shop.undo("prod", &Value::Null, 200).await["undoes"], good["id"]);
}

/// Regression test: the plan listed a former indirect layer, and the names that it had gained since its withdrawal.
#[tokio::test]
async fn the_plan_of_an_undo_has_the_indirect_layers_of_today() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    for project in ["middle", "old", "new"] {
        shop.0.create(project, &["prod"], 200).await;
    }
    let edit = |verb: &str, names: &[&str]| json!({"environments": ["prod"], verb: names});
    for (project, request) in [
        ("old", edit("share_with", &["middle", "shop"])),
        ("new", edit("share_with", &["middle", "shop"])),
        ("middle", edit("add", &["old/prod"])),
        ("middle", edit("share_with", &["shop"])),
        ("shop", edit("add", &["middle/prod"])),
        ("shop", edit("remove", &["middle/prod"])),
        ("middle", edit("remove", &["old/prod"])),
        ("middle", edit("add", &["new/prod"])),
        ("old", edit("withdraw_from", &["middle", "shop"])),
    ] {
        shop.layer(project, request).await;
    }
    for project in ["old", "new"] {
        let mut edit = set("prod", &project.to_uppercase(), "1");
        edit["map"] = json!(format!("{project}/prod"));
        shop.change(&[edit], 200).await;
    }

    for dry_run in [true, false] {
        let plan = shop.0.send(UNDO, json!({"map": "shop/prod", "dry_run": dry_run}), 200).await;
        assert_eq!(lines(&plan), ["shop/prod added NEW"]);
        let added = ["new/prod", "middle/prod"].map(|layer| json!({"layer": layer, "change": "added"}));
        assert_eq!(plan["maps"][0]["layers"], json!(added));
    }
    assert_eq!(shop.layers("shop", "prod").await, ["shop/base", "new/prod", "middle/prod"]);
}
