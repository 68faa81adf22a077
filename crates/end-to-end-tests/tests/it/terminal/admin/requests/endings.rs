//! What ends a request or its grant, and what both outlast.

use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::require;
use serde_json::json;

use super::{ASK, Cli, READ, Shop, Waiter, assert_has, command, start, user};
use crate::backup::{backup, restore};
use crate::vault::Vault;

fn log_in<'a>(vault: &'a Vault, name: &str) -> Cli<'a> {
    Cli::admin(vault).log_in(&format!("auth/userpass/login/{name} password"), "password")
}

fn resume_later(vault: &mut Vault, offset: &str) {
    for (name, value) in faketime::environment(offset).unwrap() {
        vault.set(name, &value);
    }
    vault.resume();
}

#[test]
fn no_access_remains_of_a_withdrawn_or_ended_request() {
    let vault = start();
    let Shop { ada, bob, .. } = Shop::with_requests(&vault);
    let id = bob.ask(ASK);
    ada.expect(&format!("access withdraw {id}"), 4, "");
    bob.expect(&format!("access withdraw {id}"), 0, "withdrawn");
    ada.expect(&format!("access approve {id}"), 1, "withdrawn");
    bob.expect(READ, 4, "");

    // An approval of the first request must not give what the second asks for.
    let first = bob.ask(ASK);
    let second = bob.ask("access request shop --write prod --for 4h --reason INC-7");
    ada.expect(&format!("access approve {first}"), 1, "");
    bob.expect(READ, 4, "");

    // A granted request cannot disappear while its access stays.
    ada.ok(&format!("access approve {second}"));
    bob.expect(&format!("access withdraw {second}"), 1, "access end");
    assert_eq!(ada.json("access requests")[0]["active"], true);
    ada.ok("project grant shop bob --end prod --reason mistake");
    bob.expect("access requests --all", 0, "mistake");
    ada.with_reason(&format!("access approve {second}"), "again");
    bob.expect(READ, 4, "");
}

#[test]
fn requests_follow_renames_and_end_with_the_person_or_environment() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    let id = bob.ask(ASK);
    ada.ok("env rename prod live --in shop --yes");
    admin.ok("project rename shop store --yes");
    ada.ok("env create prod --in store --from live --yes");
    ada.expect(&format!("access approve {id}"), 0, "store/live");
    assert_eq!(bob.ok("env get KEY --in store -e live"), "for-prod");
    assert!(!bob.refusal("env get KEY --in store -e prod").contains("access request"));
    bob.expect("access end store", 0, "store/live");

    let ask = "access request store --read live --reason INC-8";
    let id = bob.ask(ask);
    admin.ok("user disable bob");
    admin.ok("user enable bob");
    ada.expect(&format!("access approve {id}"), 1, "the requester was disabled");

    let bob = log_in(&vault, "bob");
    let id = bob.ask(ask);
    ada.ok("env delete live --in store --yes");
    ada.ok("env create live --in store");
    ada.ok("project requests store -e live --on");
    ada.expect(&format!("access approve {id}"), 1, "the environment was deleted");
    bob.expect("access requests --all", 0, "the environment was deleted");
    bob.expect("secret get store/live", 4, "");
}

#[tokio::test]
async fn a_restore_into_a_new_cluster_revives_no_request_or_grant() {
    let old = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&old);
    let dee = user(&admin, "dee");
    ada.ok("project grant shop dee --read dev");
    ada.ok("project requests shop -e prod --max-time 3h");
    ada.ok(&format!("access approve {}", dee.ask(ASK)));
    let pending = bob.ask(ASK);

    let new = start();
    assert_eq!(restore(&new, "?other_cluster=true", backup(&old).await).await.status(), 204);
    let [ada, bob, dee] = ["ada", "bob", "dee"].map(|name| log_in(&new, name));
    assert_eq!(ada.json("access requests"), json!([]));
    assert!(!ada.with_reason(&format!("access approve {pending}"), "old link").status.success());
    for person in [&bob, &dee] {
        person.expect(READ, 4, "access request shop --read prod");
    }
    assert_eq!(ada.json("project requests shop -e prod")[0]["max_duration_secs"], 3 * 3_600);
    let again = bob.ask(ASK);
    assert_ne!(again, pending);
    ada.ok(&format!("access approve {again}"));
    assert_eq!(bob.ok(READ), "for-prod");
}

#[tokio::test]
async fn requests_and_grants_expire_and_waiting_outlasts_a_restart() {
    require("faketime", faketime::environment("+0").is_some());
    let address = format!("127.0.0.1:{}", free_port());
    let mut vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_API_LISTEN", &address)]);
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.ok("user edit bob --ttl 240h");
    ada.ok("project requests shop -e prod --max-time 60d");
    let dee = user(&admin, "dee");
    ada.ok("project grant shop dee --read dev");
    let long = dee.ask("access request shop --read prod --for 60d --reason migration");
    ada.ok(&format!("access approve {long}"));
    let short = bob.ask(ASK);
    ada.ok(&format!("access approve {short}"));
    let waiter =
        Waiter::start(&log_in(&vault, "bob"), "access request shop --write prod --reason INC-8").await;
    let pending = waiter.id.clone();

    vault.kill();
    waiter.until_printed("unavailable; still waiting").await;
    resume_later(&mut vault, "+25h");
    assert_has(&waiter.finish(Some(1)).await, &["expired"]);
    log_in(&vault, "ada").expect(&format!("access approve {pending}"), 1, "expired");
    log_in(&vault, "bob").expect(READ, 4, "access request");

    // A new request prunes the old ones, but not one whose access is in force.
    vault.kill();
    resume_later(&mut vault, "+40d");
    let [ada, bob, dee] = ["ada", "bob", "dee"].map(|name| log_in(&vault, name));
    for person in [&bob, &dee] {
        person.ok("access request shop --write prod --reason INC-9");
    }
    ada.expect(&format!("access approve {short}"), 3, "");
    bob.expect(READ, 4, "");
    assert_eq!(ada.request(&long)["active"], true);
    assert_eq!(dee.ok(READ), "for-prod");
    dee.ok("access end shop");
    dee.expect(READ, 4, "");
}

/// Regression test: only the environment's own roles were named.
#[test]
fn handing_back_names_access_through_a_layer_or_a_policy() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::create(&vault);
    let hand_back = || {
        ada.ok("project grant shop bob --read prod --for 1h");
        let mut end = command(&vault, &["access", "end", "shop"]);
        String::from_utf8(end.env("VAULT_TOKEN", &bob.token).output().unwrap().stderr).unwrap()
    };
    assert!(!hand_back().contains("you still have"));
    bob.expect(READ, 4, "");

    admin.save("wide.hcl", r#"path "secret/data/shop/*" { capabilities = ["read", "update"] }"#);
    admin.ok("write sys/policies/acl/wide policy=@wide.hcl");
    admin.ok("group create support --member bob --policy wide");
    assert_has(&hand_back(), &["you still have write access to prod"]);

    admin.ok("group edit support --remove-member bob");
    ada.ok("project layer shop -e dev --add prod --yes");
    assert_has(&hand_back(), &["you still have read access to prod"]);
    assert_eq!(bob.ok(READ), "for-prod");
}

/// Regression test: naming an environment whose grant was over succeeded, while the grant of another one went on.
#[test]
fn handing_back_an_environment_without_a_running_grant_fails_while_another_has_one() {
    let vault = start();
    let Shop { ada, bob, .. } = Shop::create(&vault);
    ada.ok("env create staging --in shop");
    for environment in ["staging", "prod"] {
        ada.ok(&format!("project grant shop bob --read {environment} --for 1h"));
    }
    bob.expect("access end shop -e staging", 0, "shop/staging");
    for environment in ["staging", "dev", "prdo"] {
        bob.expect(&format!("access end shop -e {environment}"), 1, "is to another environment");
    }
    assert_eq!(bob.ok(READ), "for-prod");

    bob.expect("access end shop -e prod", 0, "shop/prod");
    bob.expect(READ, 4, "");
    bob.expect("access end shop -e prod", 0, "nothing was ended");
}
