//! Roles and policies in `role`, `token` and `group`.

use serde_json::json;

use super::{Cli, start};
use crate::callers::create_role;

#[tokio::test]
async fn grants_full_paths_but_not_by_saving_an_old_rule() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("mount create payroll");
    cli.piped("secret put /payroll/key", "salary", 0, "");
    cli.ok("write sys/mounts/transit type=transit");
    cli.ok("write transit/keys/app type=aes256-gcm96");
    create_role(&vault, "old", &[("read", "/payroll/*"), ("read", "*")]).await;
    let rules = "--allow read:/payroll/* --allow read:/transit/keys/app";
    cli.expect(&format!("role set old {rules} --allow read:*"), 0, "read:/payroll/* grants nothing");
    cli.ok(&format!("role create new {rules}"));
    cli.expect("role create wide --allow read:/sys/*", 1, "use a policy for sys/");
    cli.expect(
        "role create wide --allow read:/payroll",
        1,
        "--allow with a leading slash: the path must name",
    );
    cli.expect("secret get /key", 1, "needs a mount and a name");
    let [old, new] = ["old", "new"].map(|role| {
        let token = cli.ok(&format!("token create {role} --role {role}")).trim().to_owned();
        Cli { token, ..cli.clone() }
    });
    new.expect("secret get /payroll/key", 0, "salary");
    old.expect("read payroll/data/key", 4, "");
    old.expect("read transit/keys/app", 0, "aes256-gcm96");
    old.piped("write transit/encrypt/app plaintext=-", "YQ==", 4, "");
}

#[test]
fn tokens_take_several_roles_and_policies() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("role create a");
    cli.ok("role create b");
    cli.expect("token create t --policy a", 1, "the policy a does not exist");
    cli.expect("token create t --policy root", 1, "assign the role admin");
    cli.create_policy("a", &[("secret/*", "read")]);
    cli.ok("token create t --role b,a --policy a");
    assert_eq!(cli.json("token show bootstrap-admin")["name"], "bootstrap-admin");
    let shown = cli.json("token show t");
    assert_eq!((&shown["roles"], &shown["policies"]), (&json!(["a", "b"]), &json!(["a"])));
    assert_eq!(cli.json("token list --all")[1], shown);
    assert_eq!(cli.json("token list")[1]["role"], "a");
    cli.expect("role delete b --yes", 1, "token");
    cli.ok("token revoke t --yes");
    cli.ok("role delete b --yes");
}

#[tokio::test]
async fn one_list_has_groups_and_mappings() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("role create shop");
    cli.ok("write sys/auth/oidc type=oidc");
    cli.ok("write auth/oidc/group/org/ops token_policies=ops");
    cli.ok("group create staff --role shop");
    cli.expect("group edit oidc/org/ops --add-role shop", 0, "next login");
    let listed = cli.json("group list");
    let served =
        vault.expect(reqwest::Method::GET, "/v1/admin/groups", json!(null), 200).await["subjects"].take();
    for (group, name) in [
        (&listed[0], "staff"),
        (&listed[1], "oidc/org/ops"),
        (&served[0], "oidc/org/ops"),
        (&served[1], "staff"),
    ] {
        assert_eq!((&group["name"], &group["roles"]), (&json!(name), &json!(["shop"])));
    }
    assert_eq!(cli.json("group show oidc/org/ops")["policies"], json!(["ops"]));
    cli.ok("group edit staff --remove-role shop");
    cli.ok("group delete oidc/org/ops --yes");
    let listed = cli.json("group list");
    assert_eq!((&listed[0]["roles"], &listed[1]), (&json!([]), &json!(null)));
}
