//! Who may decide, and how many must.

use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::json;

use super::{ASK, Cli, READ, Shop, assert_has, start, user};
use crate::terminal::admin::projects::token;

/// Creates a login at a second auth method, which has an entity of its own until it is linked.
fn second_login<'a>(admin: &Cli<'a>, name: &str) -> Cli<'a> {
    admin.piped(&format!("user create {name} --path sso"), "password", 0, "created");
    admin.log_in(&format!("auth/sso/login/{name} password"), "password")
}

#[test]
fn nobody_approves_their_own_request() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.ok("write sys/auth/sso type=userpass");
    let other_login = second_login(&admin, "bob");
    admin.ok("project edit shop --add-owner sso/bob --owners-may-invite true");
    let id = bob.ask(ASK);
    let approve = format!("access approve {id}");
    admin.ok("user link sso/bob userpass/bob");
    assert_eq!(other_login.request(&id)["own"], true);
    for own in [&bob, &other_login] {
        own.expect(&approve, 4, "own");
    }

    // As an admin, Bob can make tokens and accounts that are admins too.
    admin.ok("user edit bob --add-role admin");
    let as_admin = admin.log_in("auth/userpass/login/bob password", "password");
    as_admin.piped("user create puppet --role admin", "password", 0, "created");
    let made = [
        as_admin.log_in("auth/userpass/login/puppet password", "password"),
        token(&as_admin, "robot --role admin"),
        Cli { token: as_admin.ok("write auth/token/create ttl=1h --field token"), ..admin.clone() },
        Cli { token: as_admin.ok("write auth/token/create-orphan ttl=1h --field token"), ..admin.clone() },
    ];
    for own in made.iter().chain([&as_admin, &admin]) {
        own.expect(&approve, 4, "");
    }
    token(&ada, "web --in shop --read dev").expect(ASK, 4, "");
    assert_eq!(ada.request(&id)["approvals"], json!([]));
    bob.expect(READ, 4, "");

    ada.ok(&approve);
    for own in [&bob, &other_login] {
        assert_eq!(own.ok(READ), "for-prod");
    }
    other_login.expect("access end shop", 0, "ended the temporary");
    bob.expect(READ, 4, "");
}

#[test]
fn a_login_that_resembles_the_requester_or_an_approver_approves_once_an_admin_says_that_they_differ() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.ok("write sys/auth/sso type=userpass");
    let [other_bob, other_ada] = ["b.o.b", "ada"].map(|name| second_login(&admin, name));
    admin.ok("project edit shop --add-owner sso/b.o.b --add-owner sso/ada");
    ada.ok("project requests shop -e prod --approvals 2");
    let id = bob.ask(ASK);
    let approve = format!("access approve {id}");
    other_bob.expect(&approve, 1, "userpass/bob could be your own second login");
    let listed = other_bob.request(&id);
    assert_eq!(listed["can_approve"], false);
    let refusal = listed["obstacle"].as_str().unwrap();
    ada.ok(&approve);
    other_ada.expect(&approve, 1, "userpass/ada could be your own second login");
    bob.expect(READ, 4, "");

    admin.ok(refusal.split_once("`hyperion-vault ").unwrap().1.split_once('`').unwrap().0);
    other_bob.ok(&approve);
    assert_eq!(bob.ok(READ), "for-prod");
}

#[test]
fn an_approver_who_owns_nothing_ends_the_grant() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    let cy = user(&admin, "cy");
    admin.ok("group create leads --member cy");
    ada.ok("project requests shop -e prod --approvers leads");
    let id = bob.ask(ASK);
    cy.expect(&format!("access approve {id}"), 0, &format!("access deny {id}"));
    cy.expect("project grant shop bob --end prod", 4, "access deny ID");
    let end = format!("access deny {id} --reason resolved");
    user(&admin, "eve").expect(&end, 3, "no such request");
    assert_eq!(bob.ok(READ), "for-prod");
    cy.expect(&end, 0, "granted; ended");
    bob.expect(READ, 4, "");
    bob.ok("secret get shop/dev");
    cy.expect(&end, 1, "the access has ended");
    let ended = bob.request(&id)["ended"].take();
    assert_eq!((&ended["by"], &ended["reason"]), (&json!("userpass/cy"), &json!("resolved")));
    ada.expect("access evidence shop --since 1h", 0, "resolved");
}

#[test]
fn two_approvals_need_two_people_and_none_is_no_option() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    for count in [0, 3] {
        ada.expect(&format!("project requests shop -e prod --approvals {count}"), 1, "1 or 2");
    }
    assert_eq!(ada.json("project requests shop -e prod")[0]["approvals"], 1);
    admin.ok("write sys/auth/sso type=userpass");
    let ada_again = second_login(&admin, "ada");
    let cy = user(&admin, "cy");
    admin.ok("project edit shop --add-owner sso/ada --add-owner cy");
    ada.ok("project requests shop -e prod --approvals 2");

    let id = bob.ask(ASK);
    let approve = format!("access approve {id}");
    ada.expect(&format!("{approve} --for 1h"), 0, "1 of 2");
    ada.expect(&approve, 0, "1 of 2");
    admin.ok("user link sso/ada userpass/ada");
    ada_again.expect(&approve, 0, "1 of 2");
    bob.expect(READ, 4, "");
    assert_has(&cy.ok(&approve), &["for 1h (asked for 2h)", "granted", "ada", "cy"]);
    assert_eq!(bob.ok(READ), "for-prod");
    bob.ok("access end shop");

    // An approval counts only while its author may still give it.
    let id = bob.ask(ASK);
    cy.ok(&format!("access approve {id}"));
    admin.ok("project edit shop --remove-owner cy");
    ada.expect(&format!("access approve {id}"), 0, "1 of 2");
    bob.expect(READ, 4, "");
}

#[test]
fn members_of_nested_groups_ask_and_decide() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    let cy = user(&admin, "cy");
    let nest = |outer: &str, inner: &str, member: &str| {
        admin.ok(&format!("group create {inner} --member {member}"));
        let id = admin.ok(&format!("read identity/group/name/{inner} --field id"));
        admin.ok(&format!("write identity/group/name/{outer} member_group_ids={}", id.trim()));
    };
    nest("leads", "sre", "cy");
    nest("engineers", "backend", "bob");
    admin.ok("group edit sre --add-member bob");
    ada.expect("project requests shop -e prod --approvers leads --requesters engineers", 0, "leads (group)");

    let approve = format!("access approve {}", bob.ask(ASK));
    bob.expect(&approve, 4, "own");
    ada.expect(&approve, 4, "");
    // Both sides are checked at the moment of the decision.
    for (group, member) in [("sre", "cy"), ("backend", "bob")] {
        admin.ok(&format!("group edit {group} --remove-member {member}"));
        assert!(!cy.with_reason(&approve, "fine").status.success(), "without {member} in {group}");
        bob.expect(READ, 4, "");
        admin.ok(&format!("group edit {group} --add-member {member}"));
    }
    cy.ok(&approve);
    assert_eq!(bob.ok(READ), "for-prod");
    bob.ok("access end shop");

    // The group can be deleted only once someone else can decide the request.
    let approve = format!("access approve {}", bob.ask(ASK));
    admin.expect("group delete leads --yes", 1, "approves the access requests for shop/prod");
    ada.expect("project requests shop -e prod --approvers=", 0, "owners");
    admin.ok("group delete leads --yes");
    bob.expect(READ, 4, "");
    ada.ok(&approve);
}

#[test]
fn an_emergency_is_granted_at_once_and_listed_until_someone_else_acknowledges_it() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.ok("group create oncall --member bob");
    admin.ok("project edit shop --add-owner bob");
    let turn_on = "project requests shop -e prod --on-call oncall --max-time 2h";
    ada.expect(turn_on, 1, "nobody would be told");
    let chat = Receiver::start();
    admin.piped("notify add chat --access all", chat.url(), 0, "");
    ada.ok(turn_on);
    bob.expect("access request shop --read prod --for 3h --reason INC-7", 1, "");
    let id = bob.ask(&format!("{ASK} --wait"));
    assert_eq!(bob.ok(READ), "for-prod");
    bob.ok("access end shop");

    let acknowledge = format!("access acknowledge {id}");
    assert_has(&ada.ok("access requests"), &["as an emergency, not acknowledged", &acknowledge]);
    bob.expect(&acknowledge, 4, "own");
    ada.ok(&acknowledge);
    assert_eq!(ada.json("access requests"), json!([]));

    admin.ok("group edit oncall --remove-member bob");
    assert_eq!(bob.json(ASK)["state"], "pending");
}

#[test]
fn leaving_the_on_call_group_lists_a_running_emergency() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.ok("group create oncall --member bob");
    let chat = Receiver::start();
    admin.piped("notify add chat --access all", chat.url(), 0, "");
    ada.ok("project requests shop -e prod --on-call oncall");
    bob.ask(ASK);
    admin.expect("group edit oncall --remove-member bob", 0, "a temporary grant of the role shop-prod-read");
    assert_eq!(bob.ok(READ), "for-prod");

    admin.ok("group edit oncall --add-member bob");
    admin.ok("group edit oncall --remove-member bob --end-kept");
    bob.expect(READ, 4, "");
}

#[test]
fn an_owner_chooses_several_destinations_in_one_option() {
    let vault = start();
    let Shop { admin, ada, .. } = Shop::with_requests(&vault);
    let receiver = Receiver::start();
    for name in ["chat", "tickets"] {
        admin.piped(&format!("notify add {name} --access chosen"), receiver.url(), 0, "");
    }
    assert_eq!(ada.ok("project notify shop --add chat,tickets").matches("yes").count(), 2);
    assert_eq!(ada.ok("project notify shop --remove chat,tickets").matches("yes").count(), 0);
}
