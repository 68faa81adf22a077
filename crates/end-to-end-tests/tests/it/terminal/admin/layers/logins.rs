//! Logins as layers.

use reqwest::Method;
use serde_json::Value;

use super::{Cli, shop, start, token, user};
use crate::backup::{backup, refusal, restore, restore_whole};
use crate::vault::expect;

const ADD: &str = "project layer shop -e prod --add /secret/db/web --as PG --yes";
const REMOVE: &str = "project layer shop -e prod --remove /secret/db/web --yes";
const SHARE: &str = "project share /secret/db/web --with shop --yes";
const WITHDRAW: &str = "project share /secret/db/web --withdraw shop --yes";
const RUN: &str = "run --in shop -e prod -- /usr/bin/printenv PG_USERNAME PG_PASSWORD";
const RESERVED: &str = "is shared with the project shop";

fn create_login(admin: &Cli<'_>, name: &str, password: &str) {
    admin.piped(&format!("secret put {name} --username web"), password, 0, "");
}

/// Asserts that a program does not start, and that the error names `login`.
#[track_caller]
fn assert_lost(reader: &Cli<'_>, login: &str) {
    assert_eq!(reader.expect(RUN, 3, login), "");
    reader.expect("secret get shop/prod", 1, login);
}

#[test]
fn an_owner_needs_the_consent_of_whoever_controls_the_login() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    let web = token(&ada, "web --in shop --read prod");
    let unshared = "no login db/web is shared with shop";
    ada.expect(ADD, 1, unshared);
    create_login(&admin, "db/web", "first");
    admin.ok("role create reader --allow read:db/*");
    admin.ok("user edit ada --add-role reader");
    let ada = admin.log_in("auth/userpass/login/ada password", "password");
    ada.ok("secret get db/web");
    ada.expect(ADD, 1, unshared);
    ada.expect(SHARE, 4, "only an admin, or an owner of the project that contains a login");

    admin.ok(SHARE);
    web.expect("secret get db/web", 4, "");
    ada.expect("project show shop", 0, "db/web (a login)");
    admin.expect("access who-can read db/web --json", 0, "shop, with which this is shared");
    ada.expect("project layer shop -e prod --add db/web --yes", 1, "--as PG");
    assert_eq!(ada.ok(ADD), "added layer db/web to shop/prod, as PG_USERNAME and PG_PASSWORD\n");
    assert_eq!(ada.ok(ADD), "already up to date\n");
    assert_eq!(web.ok(RUN), "web\nfirst\n");
    assert_eq!(bob.ok(RUN), "web\nfirst\n");
    ada.expect("project show shop", 0, "db/web as PG");
    admin.expect("access who-can read db/web", 0, "bob");
    admin.expect("access who-can update db/web", 0, "changing it also changes shop/prod");
    ada.ok("project grant shop bob --write prod");
    bob.piped("secret put db/web --username web", "mine", 4, "");

    ada.expect(WITHDRAW, 4, "");
    admin.expect(WITHDRAW, 0, "programs cannot start in shop/prod");
    web.expect("secret get db/web", 4, "");
    assert_lost(&web, "db/web");
    admin.ok(SHARE);
    assert_eq!(web.ok(RUN), "web\nfirst\n");

    // An owner's removal leaves the share, and an admin's ends it.
    ada.ok(REMOVE);
    web.expect("secret get db/web", 4, "");
    ada.ok(ADD);
    admin.expect("user offboard bob --yes", 0, "changing it also changes shop/prod");
    admin.expect(REMOVE, 0, "ended the sharing of the login db/web with shop");
    ada.expect(ADD, 1, unshared);
}

#[tokio::test]
async fn what_cannot_be_a_layer_is_refused_with_the_alternative() {
    let vault = start();
    let [admin, ..] = shop(&vault);
    admin.ok("mount create team");
    admin.ok("mount create database --type database");
    for name in ["db/web", "db/jobs", "/team/db"] {
        create_login(&admin, name, "first");
    }
    let add = |layer: &str, code, words| {
        admin.expect(&format!("project layer shop -e prod --add {layer} --yes"), code, words)
    };
    add("db/web", 1, "`--as PG` gives PG_USERNAME and PG_PASSWORD");
    add("db/web --as pg", 2, "capital letters");
    add("db/web,db/jobs --as PG", 1, "one login");
    add("db/none --as PG", 1, "there is no login db/none");
    add("shop/base --as PG", 1, "shop/base is not a login");
    add("/team/db --as PG", 1, "secret mv");
    add("/database/static-creds/web --as PG", 1, "--kind automatic");
    admin.expect("project share shop --with shop --yes", 1, "name the environment to share with `-e`");
    admin.expect(
        "project share shop/base --withdraw shop --yes",
        1,
        "name the environment to share with `-e`",
    );
    admin.expect("project share db/wbe --withdraw shop --yes", 1, "there is no login db/wbe");
    admin.expect("project share db/web --withdraw shop --yes", 0, "already up to date");

    admin.piped("env set PG_PASSWORD --in shop -e prod", "stale", 0, "");
    add("db/web --as PG", 0, "PG_PASSWORD in shop/prod overrides that of db/web");
    add("db/jobs --as PG", 1, "already gets PG_USERNAME and PG_PASSWORD from db/web");
    add("db/jobs --as PG --remove db/web", 0, "");

    // Release 0.8.0 would name the variables after the secret.
    let earlier = vault.admin(Method::GET, "/v1/secrets/shop/prod").header("x-vault-layers", "true");
    assert!(expect(earlier, 409).await["error"].as_str().unwrap().contains("upgrade hyperion-vault"));
}

#[tokio::test]
async fn no_other_secret_takes_the_place_of_a_shared_login() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    let web = token(&ada, "web --in shop --read prod");
    create_login(&admin, "db/web", "earlier");
    create_login(&admin, "db/root", "root");
    let earlier = backup(&vault).await;
    admin.ok("secret delete db/web --yes");
    let deleted = vault.expect(Method::GET, "/v1/deleted", Value::Null, 200).await;
    create_login(&admin, "db/web", "first");
    admin.ok(ADD);
    let shared = backup(&vault).await;
    assert!(refusal(restore(&vault, "?prefix=db/", earlier.clone()).await, 400).await.contains(RESERVED));

    admin.expect("secret delete db/web --yes", 1, "it would break shop/prod: it needs db/web as a layer");
    admin.ok("secret delete db/web --yes --allow-broken");
    assert_lost(&web, "db/web");
    admin.piped("secret put db/web --username root", "root", 1, RESERVED);
    admin.expect("secret cp db/root db/web", 1, RESERVED);
    admin.expect("secret mv db/root db/web", 1, RESERVED);
    admin.expect(&format!("secret undelete db/web --id {}", deleted[0]["id"].as_str().unwrap()), 1, RESERVED);
    admin.piped("write secret/data/db/web -", r#"{"data": {"KEY": "other"}}"#, 1, RESERVED);
    admin.expect("write secret/metadata/db/web max_versions=3", 1, RESERVED);
    admin.ok("secret undelete db/web");
    assert_eq!(web.ok(RUN), "web\nfirst\n");

    admin.expect("secret mv db/web db/moved --allow-broken", 1, RESERVED);
    assert_eq!(web.ok(RUN), "web\nfirst\n");
    admin.ok("secret cp db/web db/copy");
    admin.ok("secret delete db/web --yes --allow-broken");
    assert_lost(&web, "db/web");
    web.expect("secret get db/copy", 4, "");
    assert_eq!(restore(&vault, "?prefix=db/web", shared.clone()).await.status(), 204);
    assert_eq!(web.ok(RUN), "web\nfirst\n");

    admin.ok(WITHDRAW);
    assert_eq!(restore(&vault, "?prefix=db/", earlier).await.status(), 204);
    web.expect("secret get db/web", 4, "");
    assert_lost(&web, "db/web");
    restore_whole(&vault, &shared).await;
    assert_eq!(token(&admin, "new --in shop --read prod").ok(RUN), "web\nfirst\n");
}

#[test]
fn a_login_in_a_project_follows_renames_and_ends_with_that_project() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    let cy = user(&admin, "cy");
    create_login(&admin, "platform/db/web", "first");
    admin.ok("project create platform");
    admin.ok("project edit platform --add-owner cy");
    let share = "project share platform/db/web --with shop --yes";
    ada.expect(share, 4, "");
    cy.ok(share);
    cy.expect("project show platform", 0, "platform/db/web");
    ada.ok("project layer shop -e prod --add platform/db/web --as PG --yes");

    cy.ok("env rename db logins --in platform --yes");
    admin.ok("project rename platform infra --yes");
    admin.ok("project rename shop store --yes");
    admin.ok("project rename store shop --yes");
    assert_eq!(bob.ok(RUN), "web\nfirst\n");
    cy.expect("env delete logins --in infra --yes --allow-broken", 0, "it would break shop/prod");
    admin.piped("secret put infra/logins/web --username root", "root", 1, RESERVED);
    cy.ok("env undelete logins --in infra --yes");
    assert_eq!(bob.ok(RUN), "web\nfirst\n");

    admin.expect(
        "project delete infra --keep-secrets --yes --allow-broken",
        0,
        "ended the sharing of the login infra/logins/web",
    );
    bob.expect("secret get infra/logins/web", 4, "");
    bob.expect(RUN, 3, "infra/logins/web");
}

#[test]
fn an_environment_that_contains_a_needed_login_is_deleted_only_on_insistence() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    create_login(&admin, "shop/db/web", "first");
    ada.ok("project layer shop -e prod --add shop/db/web --as PG --yes");
    let broken = "it would break shop/prod: it needs shop/db/web as a layer";
    ada.expect("env delete db --in shop --yes", 1, broken);
    assert_eq!(bob.ok(RUN), "web\nfirst\n");
    ada.expect("env delete db --in shop --yes --allow-broken", 0, broken);
    assert_lost(&token(&ada, "web --in shop --read prod"), "shop/db/web");
}

#[test]
fn an_own_login_survives_copies_deletion_and_renames_of_its_environment() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    create_login(&admin, "shop/postgres", "first");
    ada.ok("project layer shop -e prod --add shop/postgres --as PG --yes");
    ada.ok("project layer shop -e prod --add base --yes");
    let layers = |project: &str, environment: &str| {
        admin.json(&format!("project show {project}"))["layers"][environment].take()
    };
    let before = layers("shop", "prod");

    admin.ok("env create copy --from prod --in shop --yes");
    assert_eq!(layers("shop", "copy"), before);
    admin.ok("env create blank --from prod --names-only --in shop --yes");
    assert_eq!(layers("shop", "blank"), Value::Null);
    admin.expect("project create twin --from shop --yes", 0, "does not get the layer shop/postgres");

    ada.ok("env delete prod --in shop --yes");
    bob.expect("secret get shop/postgres", 4, "");
    admin.ok("project rename shop store --yes");
    ada.ok("env undelete prod --in store --yes");
    admin.ok("project rename store shop --yes");
    assert_eq!(layers("shop", "prod"), before);
    assert_eq!(bob.ok(RUN), "web\nfirst\n");

    ada.ok("env delete prod --in shop --yes");
    ada.ok("project share shop/postgres --withdraw shop --yes");
    ada.expect("env undelete prod --in shop --allow-broken", 0, "no longer shared: shop/postgres");
    bob.expect("secret get shop/postgres", 4, "");

    // These roles outlive their project, where no withdrawal would find them.
    ada.ok("project layer shop -e prod --add shop/postgres --as PG --yes");
    admin.ok("project delete shop --keep-secrets --yes");
    bob.expect("secret get shop/postgres", 4, "");
}
