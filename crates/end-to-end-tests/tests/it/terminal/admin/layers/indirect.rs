//! What the owners of one project can do to another through indirect layers.

use super::{ADD, Cli, Vault, shop, start, token, user};

const KEY: &str = "env get KEY --in worker -e prod";

/// Returns an admin, Ada, who owns `shop`, and Cy, whose `worker/prod` inherits `shop/prod` and so `shop/base`.
fn chain(vault: &Vault) -> [Cli<'_>; 3] {
    let [admin, ada, _] = shop(vault);
    let cy = user(&admin, "cy");
    admin.ok("project create worker -e prod,keys");
    admin.ok("project edit worker --add-owner cy");
    ada.ok(ADD);
    ada.ok("project share shop -e base,prod --with worker --yes");
    cy.ok("project layer worker -e prod --add shop/prod --yes");
    [admin, ada, cy]
}

/// Regression test: Ada could give the worker's tokens a right to its keys, which outlasted the share.
#[test]
fn only_its_owners_open_an_environment_to_their_project() {
    let vault = start();
    let [admin, ada, cy] = chain(&vault);
    admin.piped("env set KEY --in worker -e keys", "live", 0, "");
    let job = token(&cy, "job --in worker --read prod");
    let share = "project share worker -e keys --with shop --yes";
    let push = "project layer shop -e prod --add worker/keys --yes";
    let share_again = || {
        ada.ok("project share shop -e prod --withdraw worker --yes");
        ada.ok("project share shop -e prod --with worker --yes");
        job.expect("secret get worker/keys", 4, "");
    };
    cy.ok(share);
    ada.expect(push, 1, "only the owners of worker can let worker/prod inherit worker/keys");
    ada.expect(&format!("{push} --allow-broken"), 0, "or add shop/prod again");
    share_again();
    job.expect(KEY, 3, "inherits worker/keys");
    cy.ok("project layer worker -e prod --add shop/prod --yes");
    assert_eq!(job.ok(KEY), "live");

    let withdraw = "project share worker -e keys --withdraw shop --yes";
    cy.expect(withdraw, 0, "in worker/prod until shop/prod gets its layer worker/keys back");
    job.expect("secret get worker/keys", 4, "");
    job.expect(KEY, 3, "inherits worker/keys");
    share_again();
    cy.ok(share);
    assert_eq!(job.ok(KEY), "live");
}

#[test]
fn a_layer_passes_on_only_what_is_still_shared_with_it() {
    let vault = start();
    let [admin, _, cy] = chain(&vault);
    admin.ok("project create platform -e common");
    admin.piped("env set REGION --in platform -e common", "eu", 0, "");
    admin.piped("secret put db/web --username web", "first", 0, "");
    admin.ok("project layer shop -e prod --add /secret/db/web --as PG --yes");
    admin.ok("project share platform -e common --with shop --yes");
    admin.ok("project layer shop -e prod --add platform/common --yes");
    let job = token(&cy, "job --in worker --read prod");
    for (shared, path) in [("/secret/db/web", "db/web"), ("platform -e common", "platform/common")] {
        admin.ok(&format!("project share {shared} --withdraw shop --yes"));
        job.expect(&format!("secret get {path}"), 4, "");
        job.expect(KEY, 3, &format!("inherits {path}"));
        admin.ok(&format!("project share {shared} --with shop --yes"));
        assert_eq!(job.ok("run --in worker -e prod -- printenv PG_PASSWORD REGION"), "first\neu\n");
    }
}

#[test]
fn an_environment_is_undeleted_and_repaired_without_a_withdrawn_indirect_layer() {
    let vault = start();
    let [admin, ada, cy] = chain(&vault);
    admin.piped("env set KEY --in worker -e prod", "own", 0, "");
    let advice = "until its owners remove the layer shop/prod, or shop/base is shared again";
    let withdraw = "project share shop -e base --withdraw worker --yes";
    ada.expect(withdraw, 0, advice);
    cy.ok("env delete prod --in worker --yes");
    cy.expect("env undelete prod --in worker", 1, "project share shop -e base --with worker");
    cy.expect("env undelete prod --in worker --allow-broken", 0, advice);
    let job = token(&cy, "job --in worker --read prod");
    job.expect("secret get shop/base", 4, "");
    let remove = "project layer /secret/worker -e prod --remove shop/prod";
    job.expect(KEY, 3, remove);
    cy.ok(&format!("{remove} --yes"));
    assert_eq!(job.ok(KEY), "own");
}

#[test]
fn the_owner_of_a_layer_learns_of_losses_but_not_of_other_logins() {
    let vault = start();
    let [admin, ada, _] = chain(&vault);
    for name in ["hidden", "web"] {
        admin.piped(&format!("secret put db/{name} --username web"), name, 0, "");
    }
    admin.ok("project layer worker -e prod --add /secret/db/hidden --as PG --yes");
    admin.ok("project share /secret/db/web --with shop,worker --yes");
    ada.expect(
        "project layer shop -e prod --add /secret/db/web --as PG --yes",
        1,
        "worker/prod would have a login, and through shop/prod also db/web as PG",
    );
    ada.expect("env delete base --in shop --yes", 0, "worker/prod loses the variables of shop/base");
}

/// Regression test: the rename succeeded, and every service that logged in with the policy got 403.
#[test]
fn a_rename_of_a_layer_that_would_shut_out_a_policy_is_refused() {
    let vault = start();
    let [admin, ada, _] = chain(&vault);
    let rules =
        ["secret/data/worker/prod", "secret/data/shop/prod", "secret/data/shop/base"].map(|it| (it, "read"));
    admin.create_policy("web", &rules);
    admin.ok("auth create approle");
    admin.ok("write auth/approle/role/web token_policies=web");
    let rename = "env rename base core --in shop --yes";
    ada.expect(rename, 1, "an admin's policy reads worker/prod but not shop/core");
    admin.expect("project rename shop store --yes", 1, "the policy web reads worker/prod but not store/base");
    admin.expect("project rename shop store --allow-broken --dry-run", 0, "the policy web reads worker/prod");
    ada.expect(&format!("{rename} --allow-broken"), 0, "reads shop/prod but not shop/core");
    // The policy has nothing more to lose.
    ada.ok("env rename core common --in shop --yes");
    assert_eq!(admin.ok(KEY), "from-base");
}
