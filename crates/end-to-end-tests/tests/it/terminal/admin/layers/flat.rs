//! An environment inherits the layers of its layers.

use hyperion_vault_core::state::FEATURE_FLOOR;

use super::{ADD, Cli, GET, REMOVE, Vault, shop, start, token, user};

const INHERIT: &str = "project layer worker -e prod --add shop/prod --yes";

/// Lists the layers of production, with the indirect ones in parentheses.
fn layers(admin: &Cli<'_>, project: &str) -> String {
    let shown = admin.json(&format!("project show {project}"));
    let listed = shown["layers"]["prod"].as_array().into_iter().flatten().map(|layer| {
        let path = layer["path"].as_str().unwrap();
        if layer["is_indirect"] == true { format!("({path})") } else { path.to_owned() }
    });
    Vec::from_iter(listed).join(" ")
}

/// Returns Cy, who owns `worker`, with which Ada has shared her production.
fn worker<'a>(admin: &Cli<'a>, ada: &Cli<'a>) -> Cli<'a> {
    let cy = user(admin, "cy");
    admin.ok("project create worker -e prod");
    admin.ok("project edit worker --add-owner cy");
    ada.ok("project share shop -e prod --with worker --yes");
    cy
}

/// Regression test: the worker got only the variables that the shop's production stores itself.
#[test]
fn a_layer_brings_its_layers_and_logins_and_takes_them_away() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    worker(&admin, &ada);
    admin.piped("secret put db/web --username web", "first", 0, "");
    admin.ok("project layer shop -e base --add /secret/db/web --as PG --yes");
    ada.expect(ADD, 0, "added layer db/web to shop/prod through shop/base, as PG_USERNAME");
    let job = token(&admin, "job --in worker --read prod");

    let steps = admin.ok(INHERIT);
    for step in ["shared shop/base with worker", "shared the login db/web with worker"] {
        assert!(steps.contains(step), "{steps}");
    }
    assert_eq!(layers(&admin, "worker"), "(db/web) (shop/base) shop/prod");
    let run = "run --in worker -e prod -- printenv KEY HOST PG_PASSWORD";
    assert_eq!(job.ok(run), "from-base\nreal\nfirst\n");
    assert_eq!(admin.ok(INHERIT), "already up to date\n");
    admin.expect(
        "project layer worker -e prod --remove shop/base --yes",
        1,
        "through shop/prod; remove shop/prod too",
    );

    admin.expect(
        "project layer worker -e prod --remove shop/prod --yes",
        0,
        "shop/base stays shared with worker",
    );
    assert_eq!(layers(&admin, "worker"), "");
    job.expect("secret get shop/base", 4, "");
    job.expect("secret get db/web", 4, "");
    assert!(admin.json("project show worker").get("offered_logins").is_none());
}

#[test]
fn each_indirect_layer_needs_the_consent_of_its_owners() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    let cy = worker(&admin, &ada);
    let job = token(&cy, "job --in worker --read prod");
    ada.ok(ADD);
    cy.expect(INHERIT, 1, "`hyperion-vault project share shop -e base --with worker`");
    ada.ok("project share shop -e base --with worker --yes");
    cy.ok(INHERIT);

    // Ada does not manage the worker, so she must say that she shares another environment with it.
    admin.piped("env set KEY --in shop -e dev", "from-dev", 0, "");
    let extend = "project layer shop -e prod --add dev --yes";
    ada.expect(extend, 1, "`hyperion-vault project share shop -e dev --with worker`");
    job.expect("secret get shop/dev", 4, "");
    admin.ok("project edit worker --add-owner ada");
    ada.expect(extend, 0, "shared shop/dev with worker");
    assert_eq!(job.ok("env get KEY --in worker -e prod"), "from-dev");

    ada.ok("project share shop -e prod --withdraw worker --yes");
    assert_eq!(layers(&admin, "worker"), "shop/prod");
    job.expect("secret get shop/base", 4, "");
    ada.ok("project share shop -e prod --with worker --yes");
    assert_eq!(layers(&admin, "worker"), "(shop/base) (shop/dev) shop/prod");
}

#[test]
fn inheriting_environments_follow_a_layer_and_keep_what_they_added() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    let cy = worker(&admin, &ada);
    cy.ok(INHERIT);
    admin.ok("project layer shop -e prod --add base,dev --yes");
    ada.ok("project layer shop -e prod --remove base --add base --yes");
    assert_eq!(layers(&admin, "worker"), "(shop/dev) (shop/base) shop/prod");

    cy.ok("project layer worker -e prod --add shop/base --yes");
    ada.expect(
        "project layer shop -e prod --remove base,dev --yes",
        0,
        "removed layer shop/dev from worker/prod",
    );
    assert_eq!(layers(&admin, "worker"), "shop/base shop/prod");
    admin.ok("env undo --in shop -e prod --yes");
    assert_eq!(layers(&admin, "worker"), "(shop/dev) shop/base shop/prod");
}

#[test]
fn copies_and_undeleted_environments_are_flat() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    ada.ok("project layer shop -e dev --add base --yes");
    ada.ok("project layer shop -e prod --add dev --yes");
    admin.ok("env create demo --in shop --from prod --yes");
    assert_eq!(token(&ada, "demo --in shop --read demo").ok("env get KEY --in shop -e demo"), "from-base");
    admin.ok("project create outlet --from shop --yes");
    assert_eq!(layers(&admin, "outlet"), "(outlet/base) outlet/dev");

    for (name, left) in [("base", "shop/dev"), ("dev", "")] {
        ada.ok(&format!("env delete {name} --in shop --yes"));
        assert_eq!(layers(&admin, "shop"), left);
        ada.ok(&format!("env undelete {name} --in shop"));
        assert_eq!(layers(&admin, "shop"), "(shop/base) shop/dev");
        assert_eq!(bob.ok(GET), "from-base");
    }
}

#[test]
fn cycles_clashing_logins_and_too_many_layers_are_refused() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    ada.ok("project layer shop -e dev --add base --yes");
    ada.ok("project layer shop -e prod --add dev --yes");
    ada.expect("project layer shop -e base --add prod --yes", 1, "would be layers of each other");

    for name in ["one", "two"] {
        admin.piped(&format!("secret put db/{name} --username web"), name, 0, "");
    }
    admin.ok("project layer shop -e prod --add /secret/db/one --as PG --yes");
    for login in ["one --as DB", "two --as PG"] {
        let line = format!("project layer shop -e base --add /secret/db/{login} --yes");
        admin.expect(&line, 1, "shop/prod would have db/one as PG");
    }
    ada.ok("project create shop -e a,b,c,d,e,f");
    ada.expect("project layer shop -e base --add a,b,c,d,e,f --yes", 1, "shop/prod would have more");
    assert_eq!(layers(&admin, "shop"), "(shop/base) shop/dev db/one");
}

#[test]
fn a_withdrawn_indirect_layer_follows_its_rename() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    worker(&admin, &ada);
    ada.ok(ADD);
    admin.ok(INHERIT);
    ada.ok("project share shop -e base --withdraw worker --yes");
    ada.ok("env rename base common --in shop --yes");
    ada.ok("project share shop -e common --with worker --yes");
    assert_eq!(layers(&admin, "worker"), "(shop/common) shop/prod");
}

fn start_before_upgrade() -> Vault {
    let level = FEATURE_FLOOR.to_string();
    Vault::start(&[("VAULT_READ_AUTH", "token"), ("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", &level)])
}

#[test]
fn adding_a_layer_again_repairs_a_list_that_is_not_flat() {
    let vault = start_before_upgrade();
    let [admin, ada, _] = shop(&vault);
    let cy = worker(&admin, &ada);
    ada.ok(ADD);
    admin.ok(INHERIT);
    // The worker is not told the new name of a direct layer that it has lost.
    ada.ok("project share shop -e base --withdraw worker --yes");
    ada.ok("env rename base common --in shop --yes");
    ada.ok("project share shop -e common --with worker --yes");
    cy.ok("project layer worker -e prod --remove shop/base --yes");
    assert_eq!(layers(&admin, "worker"), "shop/prod");

    cy.ok(INHERIT);
    assert_eq!(admin.ok("env get KEY --in worker -e prod"), "from-base");
}

#[test]
fn during_an_upgrade_the_layers_of_a_layer_are_added_as_direct_ones() {
    let vault = start_before_upgrade();
    let [admin, ada, bob] = shop(&vault);
    ada.ok("project layer shop -e prod --add dev --yes");
    ada.ok("project layer shop -e dev --add base --yes");
    assert_eq!(layers(&admin, "shop"), "shop/base shop/dev");
    assert_eq!(bob.ok(GET), "from-base");
    ada.expect(REMOVE, 1, "through shop/dev");
}

/// Regression test: the layer was added with a warning, and every service that logged in with the policy got 403.
#[test]
fn a_layer_that_would_shut_out_a_policy_or_role_is_refused() {
    let vault = start();
    let [admin, ada, _] = shop(&vault);
    for name in ["unused", "web"] {
        admin.create_policy(name, &[("secret/data/shop/prod", "read")]);
    }
    admin.ok("auth create approle");
    admin.ok("write auth/approle/role/web token_policies=web");
    admin.ok("role create by-hand --allow read:shop/prod");
    token(&admin, "job --role by-hand");
    for words in
        ["the policy web reads shop/prod but not shop/base", "role/shop-prod-read", "the role by-hand"]
    {
        admin.expect(ADD, 1, words);
    }
    ada.expect(ADD, 1, "an admin's policy reads shop/prod");
    assert_eq!(layers(&admin, "shop"), "");
    admin.expect(&format!("{ADD} --allow-broken --dry-run"), 0, "the policy web reads");

    admin.ok("write auth/approle/role/web token_policies=web,role/shop-prod-read");
    admin.ok("role edit by-hand --allow read:shop/base");
    ada.ok(ADD);
    // A layer that arrives through another one counts too.
    admin.expect(
        "project layer shop -e base --add dev --yes",
        1,
        "the role by-hand reads shop/prod but not shop/dev",
    );
}
