//! A command gives and takes only the rights that it names.

use serde_json::json;

use super::projects::user;
use super::{Cli, start};
use crate::web_ui::tab::Tab;

const READ: &str = "env get KEY --in shop -e prod";

fn create_shop(admin: &Cli<'_>) {
    admin.ok("project create shop -e base,prod");
    admin.piped("env set KEY --in shop -e prod", "for-prod", 0, "updated");
}

/// Regression test: a new user was an admin and an owner, because a deleted user of that name had been.
#[tokio::test]
async fn a_new_user_gets_nothing_of_a_deleted_namesake() {
    let vault = start();
    let admin = Cli::admin(&vault);
    create_shop(&admin);
    let first = user(&admin, "bob");
    admin.ok("group create admins --role admin --member bob");
    admin.ok("project edit shop --add-owner bob");
    assert_eq!(first.ok(READ), "for-prod");
    let log_in = || admin.log_in("auth/userpass/login/bob password", "password");

    // Terraform replaces a user, and does not write their groups again.
    admin.ok("delete auth/userpass/users/bob --yes");
    admin.piped("write auth/userpass/users/bob password=-", "password", 0, "inherits");
    assert_eq!(log_in().ok(READ), "for-prod");

    admin.ok("user disable bob");
    admin.ok("user delete bob --yes");
    admin.create_policy("hr", &[("auth/userpass/users/*", "create,read,update")]);
    let clerk = super::projects::token(&admin, "clerk --policy hr");
    clerk.piped("user create bob", "password", 4, "only an admin");
    admin.piped("user create bob", "password", 0, "the earlier one is now called userpass/bob~");
    let second = log_in();
    second.expect(READ, 4, "");
    second.expect("project grant shop bob --read prod", 4, "");
    assert_eq!(admin.json("user show bob")["groups"], json!([]));

    let members = admin.ok("group show admins");
    let former = members.split_whitespace().find(|word| word.starts_with("bob~")).unwrap();
    admin.expect(&format!("user offboard userpass/{former} --yes"), 0, "shop/prod");
    admin.ok("project grant shop bob --read prod");
    assert_eq!(second.ok(READ), "for-prod");

    admin.ok("user delete bob --yes");
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/auth-entry?method=userpass").await;
    tab.press("save", &[("name", "bob"), ("password", "1234567")]).await.expect(400, "at least 8 characters");
    tab.press("save", &[("name", "bob"), ("password", "password")])
        .await
        .shows("earlier person had the name bob");
    log_in().expect(READ, 4, "");

    admin.ok("project grant shop bob --read prod --for 1h --reason check");
    admin.ok("user delete bob --yes");
    clerk.piped("user create bob", "password", 0, "an earlier person");
    log_in().expect(READ, 4, "");

    admin.ok("project grant shop bob --read prod");
    admin.ok("user delete bob --yes");
    admin.expect("user invite bob", 0, "an earlier person");
    let invited = admin.json("user show bob");
    assert_eq!(invited["groups"], json!(["invited-users"]));
    assert_eq!(invited.get("entity_roles"), None);

    admin.create_policy("home", &[("secret/data/home/{{identity.entity.aliases.userpass.name}}/*", "read")]);
    admin.piped("secret put home/eve/diary", "private", 0, "");
    admin.expect("user create eve --generate", 1, "personal path in policy home");
    admin.expect("user show eve", 3, "does not exist");
    admin.ok("secret mv home/eve/ arriving/eve/");
    admin.ok("user create eve --generate");
    admin.ok("secret mv arriving/eve/ home/eve/");
}

#[test]
fn a_new_role_does_not_pass_to_the_holders_of_a_deleted_one() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.expect("user create bob --role reports --generate", 0, "does not exist");
    admin.expect("role create reports --allow read:shop/dev", 0, "user userpass/bob");
    admin.ok("group create bi --role reports");
    admin.ok("role delete reports --yes");

    let create = "role create reports --allow read:shop/prod";
    admin.expect(create, 1, "a deleted role named reports: user userpass/bob, group bi;");
    admin.ok("user edit bob --remove-role reports");
    admin.expect(create, 1, "named reports: group bi;");
    admin.ok("group edit bi --remove-role reports");
    admin.ok(create);
}

#[test]
fn a_rename_lifts_no_deny() {
    let vault = start();
    let admin = Cli::admin(&vault);
    create_shop(&admin);
    let ada = user(&admin, "ada");
    let bob = user(&admin, "bob");
    admin.ok("project edit shop --add-owner ada");
    admin.create_policy("freeze", &[("secret/data/shop/prod", "deny")]);
    admin.ok("group create frozen --policy freeze --role shop-prod-read --member bob");

    let cause = "the policy freeze denies secret/data/shop/prod but not secret/data/";
    ada.expect("env rename prod live --in shop --dry-run", 1, cause);
    ada.expect("env rename prod live --in shop --yes", 1, cause);
    admin.expect("project rename shop store --yes", 1, cause);
    admin.expect("secret mv shop/prod elsewhere", 1, cause);
    assert_eq!(admin.ok(READ), "for-prod");

    let both = ["prod", "live"]
        .map(|name| format!(r#"path "secret/data/shop/{name}" {{ capabilities = ["deny"] }}"#));
    admin.piped("write sys/policies/acl/freeze policy=-", both.join("\n"), 0, "");
    ada.ok("env rename prod live --in shop --yes");
    bob.expect("env get KEY --in shop -e live", 4, "");
    ada.ok("env rename live prod --in shop --yes");
}

/// Regression test: a role for `shop/*` read production's values in the copy.
#[test]
fn a_copy_of_an_environment_escapes_no_deny() {
    let vault = start();
    let admin = Cli::admin(&vault);
    create_shop(&admin);
    admin.create_policy("freeze", &[("secret/data/shop/prod", "deny"), ("secret/data/shop/pr-*", "deny")]);
    admin.create_policy("lasting", &[("secret/destroy/shop/prod", "deny")]);

    let cause = "shop/prod was not copied, because the policy freeze denies secret/data/shop/prod but not";
    admin.expect("env create demo --in shop --from prod --yes", 1, cause);
    admin.expect("project create outlet --from shop --yes", 1, cause);
    admin.ok("env create blank --in shop --from prod --names-only --yes");
    admin.ok("env create pr-42 --in shop --from prod --yes");
    assert_eq!(admin.ok("env get KEY --in shop -e pr-42"), "for-prod");
}

#[test]
fn each_move_obeys_the_current_policies() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.piped("secret put first", "value", 0, "");
    admin.create_policy("reader", &[("secret/data/second", "read")]);
    admin.ok("secret mv first second");
    admin.create_policy("freeze", &[("secret/data/second", "deny")]);
    admin.expect("secret mv second third", 1, "the policy freeze denies secret/data/second");
    admin.ok("policy delete freeze --yes");
    admin.ok("secret mv second third");
}

#[test]
fn what_an_mfa_enforcement_names_is_not_deleted() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let entity = user(&admin, "bob").ok("read auth/token/lookup-self --field entity_id");
    let entity = entity.trim();
    admin.ok("group create ops --member bob");
    let team = admin.ok("write identity/group name=team --field id");
    admin.ok(&format!("write identity/group/name/ops member_group_ids={}", team.trim()));
    admin.ok("auth create sso --type oidc");
    admin.ok("write auth/sso/group/staff policies=default");
    admin.ok("mfa require second --group ops --group sso/staff");
    admin.ok(&format!("write identity/mfa/login-enforcement/second identity_entity_ids={entity}"));
    let entity = format!("delete identity/entity/id/{entity} --yes");
    let deletions = [
        "group delete team --yes",
        "group delete ops --yes",
        "delete identity/group/name/ops --yes",
        "group delete sso/staff --yes",
        &entity,
    ];
    for line in deletions {
        admin.expect(line, 1, "the MFA enforcement second names the ");
    }
    admin.ok("mfa delete second --yes");
    for line in deletions {
        admin.ok(line);
    }
}

#[test]
fn a_copy_has_history_only_when_asked() {
    let vault = start();
    let admin = Cli::admin(&vault);
    for value in ["old", "new"] {
        admin.piped("secret put shop/key", value, 0, "");
    }
    admin.ok("role create copier --allow read:shop/* --allow create:demo/*");
    let copier = super::projects::token(&admin, "copier --role copier");
    for (option, name, first) in
        [("", "demo/a", "new"), ("--no-history ", "demo/b", "new"), ("--history ", "demo/c", "old")]
    {
        copier.ok(&format!("secret cp {option}shop/key {name}"));
        assert_eq!(admin.ok(&format!("secret get {name} --version 1")), first);
    }
    copier.expect("secret cp shop/key demo/a", 1, "already exists");
}

/// Regression test: the copy kept rotating, which lost the copied value.
#[test]
fn a_copy_without_history_is_not_rotated() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("secret put shop/key --kind automatic --rotate-every 1d");
    admin.ok("secret cp shop/key demo/rotating");
    admin.ok("secret cp --no-history shop/key demo/fixed");
    assert_eq!(admin.ok("secret get demo/fixed"), admin.ok("secret get shop/key"));
    let listed = admin.json("secret list demo/");
    assert_eq!([&listed[0]["kind"], &listed[1]["kind"]], ["manual", "automatic"]);
}

/// Regression test: the read rule of a layer or a grant overrode the policy's broader rule.
#[test]
fn neither_a_layer_nor_a_grant_of_read_takes_a_write_away() {
    let vault = start();
    let admin = Cli::admin(&vault);
    create_shop(&admin);
    let bob = user(&admin, "bob");
    admin.create_policy("writer", &[("secret/data/shop/*", "create,read,update,patch")]);
    admin.ok("group create writers --policy writer --member bob");
    admin.ok("project grant shop bob --read prod");
    admin.ok("project layer shop -e prod --add base --yes");
    for name in ["base", "prod"] {
        bob.piped(&format!("env set KEY --in shop -e {name}"), "native", 0, "updated");
        bob.insist(&format!("POST secret/data/shop/{name}"), &serde_json::json!({"data": {"KEY": "v"}}));
        admin.expect(&format!("access check bob update shop/{name}"), 0, "policy writer");
    }
}

#[test]
fn a_chosen_password_has_eight_characters() {
    const SHORT: &str = "at least 8 characters";
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.piped("user create bob", "ääääääa", 1, SHORT);
    let bob = user(&admin, "bob");
    admin.piped("user reset-password bob", "1234567", 1, SHORT);
    bob.save("current", "password");
    bob.piped("user passwd --current-file current --new-file -", "1234567", 1, SHORT);
    admin.piped("write auth/userpass/users/bob password=-", "x", 0, "");
    admin.log_in("auth/userpass/login/bob password", "x");
}
