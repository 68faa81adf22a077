//! Projects beside the plain commands on secrets and roles, and what a repeat or a rename must not lose.

use serde_json::{Value, json};

use super::{Caller, INSIST, READS_PROD, assert_mentions, column};
use crate::backup::{backup, restore};
use crate::vault::Vault;

fn start() -> Vault {
    Vault::start(&[("VAULT_READ_AUTH", "token")])
}

impl Caller<'_> {
    async fn listed(&self, field: &str) -> Value {
        column(&self.get("@/shop", 200).await, field)
    }

    async fn store(&self, map: &str, value: &str) {
        self.send(&format!("POST secret/data/{map}"), json!({"data": {"KEY": value}}), 200).await;
    }

    async fn remove(&self, path: &str) {
        self.send_with(&[INSIST], &format!("DELETE {path}"), Value::Null, 204).await;
    }

    async fn create_reader(&self, name: &str, paths: &[&str], status: u16) {
        let rules = Vec::from_iter(paths.iter().map(|path| json!({"action": "read", "path": path})));
        self.send("POST roles", json!({"name": name, "permissions": rules}), status).await;
    }
}

#[tokio::test]
async fn lists_follow_the_plain_commands() {
    let vault = start();
    let admin = Caller::admin(&vault);
    admin.create("shop", &["dev", "qa"], 200).await;
    let holder = admin.holder("shop-qa").await;
    admin.remove("secrets/shop/qa?recoverable=true").await;
    assert_eq!(admin.listed("name").await, json!(["dev"]));
    assert_eq!(column(&admin.create("shop", &["dev"], 200).await["project"], "name"), json!(["dev"]));
    admin.send("PUT @/copy", json!({"from": "shop"}), 200).await;
    let refused = admin.send("POST @/shop/rename", json!({"environment": "dev", "to": "qa"}), 409).await;
    assert_mentions(&refused, "env delete --in shop qa");
    admin.send("POST secrets/shop/qa/undelete", json!({}), 200).await;
    assert_eq!(admin.listed("write_role").await, json!(["shop-dev", "shop-qa"]));

    admin.send_with(&[INSIST], "POST secrets/shop/qa/move", json!({"to": "shop/uat"}), 200).await;
    assert_eq!(admin.listed("name").await, json!(["dev", "uat"]));
    holder.get("secret/data/shop/uat", 403).await;
    admin.send("POST @/shop/rename", json!({"environment": "uat", "to": "qa"}), 200).await;
    assert_eq!(holder.value("shop/qa").await, "qa");
    admin.remove("secret/metadata/shop/qa").await;
    assert_eq!(admin.listed("name").await, json!(["dev"]));
}

/// Regression: environments whose secrets were deleted counted towards the limit.
#[tokio::test]
async fn a_full_record_drops_what_is_least_likely_to_return() {
    let vault = start();
    let admin = Caller::admin(&vault);
    let names = Vec::from_iter((0..64).map(|number| format!("p{number}")));
    admin.create("shop", &Vec::from_iter(names.iter().map(String::as_str)), 200).await;
    admin.create("shop", &["new"], 400).await;
    admin.holder("shop-p1").await;
    for path in ["p1", "p2?recoverable=true", "p3"] {
        admin.remove(&format!("secrets/shop/{path}")).await;
    }
    for (new, dropped) in [("a", "p3"), ("b", "p2"), ("c", "p1")] {
        admin.get(&format!("roles/shop-{dropped}-read"), 200).await;
        admin.create("shop", &[new], 200).await;
        admin.get(&format!("roles/shop-{dropped}-read"), 404).await;
    }
    admin.create("shop", &["new"], 400).await;
}

/// Regression: the second deletion took the secrets below the map for an environment.
#[tokio::test]
async fn a_repeated_deletion_removes_nothing_more() {
    let vault = start();
    let admin = Caller::admin(&vault);
    admin.create("shop", &["demo"], 200).await;
    let holder = admin.holder("shop-demo").await;
    admin.store("shop/demo/cert", "below").await;
    for _ in 0..2 {
        for status in [200, 404] {
            admin.send("POST @/shop/delete", json!({"environment": "demo"}), status).await;
        }
        assert_eq!(admin.value("shop/demo/cert").await, "below");
        admin.send("POST secrets/shop/demo/undelete", json!({}), 200).await;
        holder.get("secret/data/shop/demo", 403).await;
    }
}

#[tokio::test]
async fn an_admin_can_take_the_name_of_a_generated_role_once() {
    let vault = start();
    let admin = Caller::admin(&vault);
    let (ada, _) = admin.ada(READS_PROD).await;
    admin.store("shop/old", "imported").await;
    admin.create("shop", &["dev", "prod", "qa"], 200).await;
    admin.send("PUT @/shop", json!({"adopt": true}), 200).await;
    let grant = |name: &str| json!({"kind": "person", "name": "ada", "access": {name: "read"}});
    admin.send("POST @/shop/access", grant("qa"), 204).await;
    for status in [201, 409] {
        admin.create_reader("shop-prod-read", &["shop/prod"], status).await;
        admin.create_reader("shop-dev-read", &["shop/dev", "shop/old"], status).await;
        admin.create_reader("shop-old", &["shop/old"], status).await;
    }
    admin.create_reader("shop-qa-read", &["*"], 409).await;
    admin.create_reader("shop-prod", &["*"], 409).await;
    let expected = json!(["shop-dev-read-2", "shop-old-read", "shop-prod-read", "shop-qa-read"]);
    assert_eq!(admin.listed("read_role").await, expected);
    admin.send("POST @/shop/access", grant("dev"), 204).await;
    assert_eq!(ada.value("shop/dev").await, "dev");
    ada.get("secret/data/shop/old", 403).await;
    assert_eq!(admin.holder("shop-dev-read").await.value("shop/old").await, "imported");
}

#[tokio::test]
async fn only_an_admin_takes_an_assigned_name_that_no_role_had() {
    let vault = start();
    let admin = Caller::admin(&vault);
    let (ada, _) = admin.ada(READS_PROD).await;
    admin.create("shop", &[], 200).await;
    admin.send("PATCH @/shop", json!({"add_people": ["ada"]}), 200).await;
    let roles = ["shop-a", "shop-b", "shop-c", "shop-d", "shop-e"];
    admin
        .send("POST auth/staff/users/bob", json!({"password": "chosen-by-bob", "token_roles": roles}), 200)
        .await;
    assert_mentions(
        &admin.create("shop", &["a"], 200).await["warnings"],
        "get access to shop/a: user staff/bob",
    );
    ada.create("shop", &["b"], 200).await;
    for name in ["shop-c", "shop-e"] {
        admin.create_reader(name, &["other"], 201).await;
        admin.remove(&format!("roles/{name}")).await;
    }
    admin.store("shop/d", "d").await;
    admin.create("shop", &["c", "d"], 200).await;
    assert!(restore(&vault, "", backup(&vault).await).await.status().is_success());
    admin.create("shop", &["e"], 200).await;
    assert_eq!(
        admin.listed("write_role").await,
        json!(["shop-a", "shop-b-2", "shop-c-2", "shop-d-2", "shop-e-2"])
    );
}

#[tokio::test]
async fn deleted_secrets_and_audit_history_follow_a_rename() {
    let vault = start();
    let admin = Caller::admin(&vault);
    let (ada, _) = admin.ada(READS_PROD).await;
    admin.store("shop/earlier", "another team's").await;
    admin.remove("secrets/shop/earlier").await;
    admin.create("shop", &["dev", "prod"], 200).await;
    for value in ["second", "third"] {
        admin.remove("secrets/shop/dev?recoverable=true").await;
        admin.store("shop/dev", value).await;
    }
    admin.send("PATCH @/shop", json!({"add_people": ["ada"]}), 200).await;
    ada.send("POST @/shop/rename", json!({"environment": "dev", "to": "local"}), 200).await;
    admin.send("POST @/shop/rename", json!({"to": "store"}), 200).await;
    admin.send("POST secrets/shop/dev/undelete", json!({}), 404).await;
    assert_eq!(admin.value("store/local").await, "third");
    for value in ["second", "dev"] {
        admin.remove("secrets/store/local").await;
        admin.send("POST secrets/store/local/undelete", json!({}), 200).await;
        assert_eq!(admin.value("store/local").await, value);
    }

    admin.store("shop/later", "another team's").await;
    let records = ada.get("@/store/audit", 200).await.to_string();
    let seen = ["shop/earlier", "shop/dev", "store/local", "shop/later"].map(|name| records.contains(name));
    assert_eq!(seen, [false, true, true, false], "{records}");
    let shown = admin.holder("shop-prod-read").await.get("admin/renames/secret/store", 200).await;
    assert_eq!(shown.as_array().unwrap().len(), 1, "{shown}");
}
