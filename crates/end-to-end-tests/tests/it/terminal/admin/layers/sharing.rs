//! Layers that one project shares with another.

use super::{Cli, access_of_bob, shop, start, token, user};

const SHARE: &str = "project share platform -e common --with shop --yes";
const USE: &str = "project layer shop -e prod --add platform/common --yes";
const GET: &str = "env get REGION --in shop -e prod";

/// Returns Cy, who owns `platform`.
fn platform<'a>(admin: &Cli<'a>) -> Cli<'a> {
    let cy = user(admin, "cy");
    admin.ok("project create platform -e common,private");
    admin.ok("project edit platform --add-owner cy");
    admin.piped("env set REGION --in platform -e common", "eu", 0, "");
    cy
}

#[test]
fn sharing_needs_consent_and_can_be_withdrawn() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    let cy = platform(&admin);
    ada.expect(USE, 1, "no environment platform/common is shared with shop");
    ada.expect(SHARE, 4, "");
    cy.ok(SHARE);
    bob.expect("secret get platform/common", 4, "");
    admin.expect("access who-can read platform/common --json", 0, "shop, with which this is shared");
    ada.ok(USE);
    assert_eq!(bob.ok(GET), "eu");
    bob.expect("secret export --layer platform/common --layer shop/prod", 0, "REGION");
    bob.expect("secret get platform/private", 4, "");
    assert_eq!(access_of_bob(&cy, "platform"), ["common read [layer of shop/prod]"]);

    admin.ok("project create outlet -e prod");
    ada.ok("project share shop -e prod --with outlet --yes");
    admin.ok("project edit outlet --add-owner ada");
    let pass_on = "project layer outlet -e prod --add shop/prod --yes";
    ada.expect(pass_on, 1, "`hyperion-vault project share platform -e common --with outlet`");
    admin.expect("project create twin --from shop --yes", 0, "does not get the layer platform/common");

    let withdraw = "project share platform -e common --withdraw shop --yes";
    cy.expect(withdraw, 0, "programs cannot start in shop/prod");
    bob.expect("secret get platform/common", 4, "");
    cy.expect(SHARE, 0, "gain read access to platform/common: person userpass/bob");
    assert_eq!(bob.ok(GET), "eu");
    cy.ok(withdraw);
    assert_eq!(cy.ok(withdraw), "already up to date\n");
    let remove = "project layer /secret/shop -e prod --remove platform/common";
    bob.expect(GET, 3, remove);
    ada.expect("project show shop", 0, "platform/common (missing or no longer shared)");
    ada.ok(&format!("{remove} --yes"));
    assert_eq!(bob.ok("env get HOST --in shop -e prod"), "real");
}

#[test]
fn a_share_follows_renames_but_not_a_new_project_of_the_same_name() {
    let vault = start();
    let [admin, ada, bob] = shop(&vault);
    let cy = platform(&admin);
    cy.ok(SHARE);
    ada.ok(USE);
    cy.ok("env rename common shared --in platform --yes");
    admin.ok("project rename platform infra --yes");
    admin.ok("project rename shop store --yes");
    let get = "env get REGION --in store -e prod";
    assert_eq!(token(&ada, "web --in store --read prod").ok(get), "eu");

    admin.ok("project delete infra --keep-secrets --yes --allow-broken");
    admin.ok("project create infra");
    admin.ok("project share infra -e shared --with store --yes");
    bob.expect("secret get infra/shared", 4, "");
    ada.ok("project layer store -e prod --add infra/shared --yes");
    assert_eq!(bob.ok(get), "eu");

    // These roles outlive their project, where no withdrawal would find them.
    admin.ok("project delete store --keep-secrets --yes");
    bob.ok("secret get store/prod");
    bob.expect("secret get infra/shared", 4, "");
}

#[test]
fn layers_survive_the_move_of_a_mount() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("mount create team");
    admin.piped("secret put /team/platform/common/region", "eu", 0, "");
    admin.ok("project create /team/platform");
    admin.ok("project create /team/shop -e prod");
    admin.ok("project share /team/platform -e common --with shop --yes");
    admin.ok("project layer /team/shop -e prod --add platform/common --yes");
    let old = token(&admin, "old --in /team/shop --read prod");
    assert_eq!(old.ok("run --all /team/shop/prod -- /usr/bin/printenv REGION"), "eu\n");

    admin.ok("mount move team moved --yes");
    admin.ok("project create /moved/shop");
    let new = token(&admin, "new --in /moved/shop --read prod");
    assert_eq!(new.ok("env get REGION --in /moved/shop -e prod"), "eu");
    admin.ok("project share /moved/platform -e common --withdraw shop --yes");
    admin.ok("mount move moved team --yes");
    old.ok("secret get /team/shop/prod --stored");
    old.expect("secret get /team/platform/common/region", 4, "");
}
