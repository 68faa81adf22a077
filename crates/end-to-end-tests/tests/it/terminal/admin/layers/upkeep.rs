//! Layers and overrides together with plain commands, replaced roles and limited tokens.

use reqwest::Method;
use serde_json::json;

use super::{ADD, Cli, GET, REMOVE, shop, start};

#[tokio::test]
async fn following_a_rename_spends_no_use_of_a_token() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("project create shop -e dev");
    admin.ok("env rename dev local --in shop --yes");
    let personal = vault.home().join("config/hyperion-vault/personal");
    admin.piped("env set OWN --in shop -e local --personal --dry-run", "mine", 0, "");
    assert!(!personal.exists());
    admin.piped("env set OWN --in shop -e local --personal", "mine", 0, "");
    assert!(personal.exists());
    admin.piped("env set KEY --in shop -e local", "ours", 0, "");
    vault.expect(Method::POST, "/v1/admin/projects/shop/rename", json!({"to": "store"}), 200).await;
    let once = || admin.once("secret/data/store/local", "read");
    let token = once();
    assert_eq!(token.ok("run --in store -e local -- printenv KEY OWN"), "ours\nmine\n");
    let spent = vault.request(Method::GET, "/v1/admin/renames/secret/store").bearer_auth(&token.token);
    assert_eq!(spent.send().await.unwrap().status(), 401);
    assert_eq!(once().ok("env get KEY --in store -e local"), "ours");
}

#[test]
fn a_replaced_role_follows_its_layer_and_stays_revocable() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    admin.ok("role edit shop-prod-read --allow read:shop/base");
    ada.ok("project create shop");
    ada.ok("project grant shop ada --read prod");
    for _ in 0..2 {
        ada.ok(ADD);
        assert_eq!(bob.ok(GET), "from-base");
        ada.ok(REMOVE);
        bob.expect("secret get shop/base", 4, "");
    }
    bob.ok("secret get shop/prod");
    ada.ok("project grant shop bob --none prod");
    bob.expect("secret get shop/prod", 4, "");
}

#[test]
fn a_common_layer_stays_below_both_environments() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    admin.piped("env set KEY --in shop -e dev", "from-dev", 0, "");
    ada.ok(ADD);
    ada.ok("project layer shop -e dev --add base --yes");
    assert_eq!(admin.ok("run --layer shop/dev --layer shop/prod -- printenv KEY HOST"), "from-dev\nreal\n");
}

#[test]
fn a_layer_without_its_secret_is_reported() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    ada.ok(ADD);
    admin.ok("secret mv shop/base elsewhere --allow-broken");
    ada.expect("project show shop", 0, "shop/base (missing");
    bob.expect(GET, 3, "--remove shop/base");
    admin.ok("secret mv elsewhere shop/base");
    assert_eq!(bob.ok(GET), "from-base");
    admin.ok("secret delete shop/base --yes --allow-broken");
    bob.expect(GET, 3, "--remove shop/base");
    ada.ok(REMOVE);
    assert_eq!(bob.ok("env get HOST --in shop -e prod"), "real");
}

#[test]
fn a_repeated_deletion_spares_the_secrets_below_a_moved_map() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("project create shop -e dev");
    admin.ok("secret mv shop/dev elsewhere --allow-broken");
    admin.piped("secret put shop/dev/key", "kept", 0, "");
    admin.ok("env delete dev --in shop --yes");
    admin.expect("env delete dev --in shop --yes", 3, "");
    admin.expect("secret get shop/dev/key", 0, "kept");
}
