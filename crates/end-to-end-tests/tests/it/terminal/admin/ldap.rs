//! Setting up LDAP, logging in with it, and managing its groups.

use serde_json::json;

use super::{Cli, start};
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, SERVICE_PASSWORD, Slapd};
use crate::terminal::{command, expect_code, run_with_input};

#[tokio::test]
async fn guided_setup_tests_the_directory_and_leads_to_a_login() {
    let (slapd, vault) = (Slapd::start().await, start());
    let cli = Cli::admin(&vault);
    cli.save("ca.pem", &slapd.certificate);
    let setup = format!(
        "setup ldap --url {} --server-ca-file ca.pem --bind-dn {SERVICE} --bind-password-file password --user-base {PEOPLE} \
         --group-base {GROUPS} --group Staff --role shop --sample-user",
        slapd.url
    );
    cli.save("password", "wrong");
    cli.expect(&format!("{setup} ada"), 1, "the credentials are wrong");
    cli.save("password", SERVICE_PASSWORD);
    cli.expect(&format!("{setup} nobody"), 1, "no such user");
    assert!(!cli.ok("auth list").contains("ldap"));
    cli.expect(&format!("{setup} ada"), 0, "Groups: Dev Ops, staff, unix");
    cli.expect(&format!("{setup} bob"), 0, "bob is not a member of Staff");
    cli.expect(
        &format!("{setup} bob"),
        0,
        "bindpass was kept. To replace it: hyperion-vault auth edit ldap bindpass=-",
    );

    cli.expect(&format!("{setup} bob --max-ttl 24h"), 1, "lasts up to 10h");
    cli.ok("write auth/ldap/config token_max_ttl=24h");
    cli.expect(&format!("{setup} bob --max-ttl 24h"), 0, "lasts up to 1d");

    cli.piped("secret put shop/db", "value", 0, "");
    cli.ok("auth edit ldap token_ttl=600");
    let mut login = command(&vault, &["login", "--method", "ldap", "--username", "ada"]);
    expect_code(&run_with_input(login.env_remove("VAULT_TOKEN"), b"password-of-ada"), 0, "");
    expect_code(
        &command(&vault, &["secret", "get", "shop/db"]).env_remove("VAULT_TOKEN").output().unwrap(),
        0,
        "value",
    );

    cli.ok("group edit ldap/staff --add-policy a");
    cli.ok("group edit ldap/staff --add-policy b");
    let group = cli.json("group show ldap/staff");
    assert_eq!([&group["policies"], &group["roles"]], [&json!(["a", "b"]), &json!(["shop"])]);
    cli.ok("group create unix --sso ldap");
    cli.expect("group list", 0, "ldap/staff");
    cli.create_policy("lister", &[("auth/ldap/groups/", "list")]);
    let lister =
        Cli { token: cli.ok("write auth/token/create policies=lister --field token"), ..cli.clone() };
    lister.expect("group list", 0, "identity groups are not shown");
    let listed = lister.json("group list");
    assert_eq!(
        [&listed[0]["name"], &listed[0]["roles"], &listed[1]],
        [&json!("ldap/staff"), &json!(null), &json!(null)]
    );

    slapd.rebuild(&["ada", "bob"]);
    expect_code(&run_with_input(&mut login, b"password-of-ada"), 4, "user relink");
    cli.expect("user relink --all", 0, "relinked 1 of 1 people: ada");
    cli.expect("user relink ldap/ada", 0, "relinked ldap/ada");
    cli.expect("user relink bob", 3, "does not exist");
    cli.expect("mfa require ops --group nobody", 3, "does not exist");
    cli.ok("mfa require ops --group Staff");
    cli.expect("mfa list", 0, "/staff");
    cli.expect("access people", 0, "active, not enrolled");
}

/// Regression test: these commands took the name's previous holder, or created an entity that no login selects.
#[tokio::test]
async fn second_factors_and_groups_go_to_whom_the_directory_names() {
    let (slapd, vault) = (Slapd::start().await, start());
    let cli = Cli::admin(&vault);
    cli.ok("write sys/auth/ldap type=ldap");
    cli.expect("auth show ldap", 0, "is not configured yet");
    cli.save("config.json", slapd.config().to_string());
    cli.ok("write auth/ldap/config @config.json");
    cli.ok("mfa require people --auth ldap");
    cli.ok("mfa enroll bob --path ldap");
    slapd.rename("bob", "robert");
    cli.expect("mfa enroll robert --path ldap", 1, "a second factor of robert");
    slapd.add_user("bob", "password-of-bob");
    cli.expect("user relink --all", 0, "skipped bob: another account has their name");
    for line in ["mfa enroll bob", "mfa reset bob --yes", "group create ops --member bob"] {
        cli.expect(&format!("{line} --path ldap"), 1, "or bob~new");
    }
    let entity = cli.json("list identity/entity/id")["keys"][0].as_str().unwrap().to_owned();
    cli.ok(&format!("write identity/entity/id/{entity} name=first"));
    cli.ok("group create staff");
    for name in [entity.as_str(), "entity:first"] {
        cli.expect(&format!("group edit staff --add-member {name}"), 0, "added ldap/bob~");
        assert_eq!(cli.json("read identity/group/name/staff")["data"]["member_entity_ids"], json!([entity]));
        cli.expect(&format!("group edit staff --remove-member {name}"), 0, "removed ldap/bob~");
        cli.expect(&format!("mfa enroll {name}"), 1, &format!("a second factor of {name} already"));
        for verb in ["disable", "enable"] {
            cli.expect(&format!("user {verb} {name}"), 0, "full name: ldap/bob~");
        }
    }
    cli.ok("project create wiki -e dev");
    cli.expect("project edit wiki --add-owner bob", 1, "or ldap/bob~new");
    cli.expect("project edit wiki --add-owner bob~new", 1, "must log in once");
    cli.expect("project edit wiki --add-owner robert", 0, "added owner");
    cli.expect("project edit wiki --remove-owner robert --end-kept", 0, "removed owner");
    cli.ok("mfa enroll bob~new --path ldap");
    for name in ["robert", "bob"] {
        cli.ok(&format!("mfa reset {name} --yes --path ldap"));
    }
    assert_eq!(cli.json("access people")["subjects"].as_array().unwrap().len(), 2);
}

/// Regression test: `check` named no route, although the earlier login could still take the access.
#[tokio::test]
async fn a_former_member_is_on_call_and_an_owner_until_their_next_login() {
    let slapd = Slapd::start().await;
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("write sys/auth/ldap type=ldap");
    cli.save("config.json", slapd.config().to_string());
    cli.ok("write auth/ldap/config @config.json");
    slapd.add_group("night", "bob");
    cli.ok("group create oncall --sso ldap --sso-group night");
    cli.ok("project create shop -e prod");
    let chat = hyperion_vault_fixtures::webhook::Receiver::start();
    cli.piped("notify add chat --access all", chat.url(), 0, "");
    cli.ok("project requests shop -e prod --on --on-call oncall");
    cli.ok("project create wiki -e prod");
    cli.ok("project edit wiki --add-owner-group oncall");
    let bob = cli.log_in("auth/ldap/login/bob password", "password-of-bob");
    slapd.change(&format!("cn=night,{GROUPS}"), "modify", &format!("replace: member\nmember: {SERVICE}"));

    let check = |project: &str| {
        let output = command(&vault, &["access", "check", "bob", "read", project]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(check("shop/prod").contains("being on call"));
    assert!(check("wiki/prod").contains("owns the project"));
    let lists_bob = |path: &str| cli.ok(&format!("access who-can read {path}")).contains("bob");
    assert!(lists_bob("shop/prod") && lists_bob("wiki/prod"));
    let ask = "access request shop --read prod --reason INC-7";
    // The directory is asked first. The reports count the group because it would decide during an outage.
    bob.expect(ask, 3, "no such project");
    cli.log_in("auth/ldap/login/bob password", "password-of-bob");
    for project in ["shop/prod", "wiki/prod"] {
        let answer = check(project);
        assert!(
            answer.starts_with("no") && !answer.contains("on call") && !answer.contains("owns"),
            "{answer}"
        );
        assert!(!lists_bob(project));
    }
    bob.expect(ask, 3, "no such project");
}
