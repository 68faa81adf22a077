//! Every way in which one person could stand in for two.

use serde_json::json;

use super::{PASSWORD, READ, Shop, approve, ask, current, decide, entity_of, notices, refused, rule};
use crate::agreement::caller::Caller;
use crate::owners::company::Company;
use crate::owners::in_shop;

const NOT_A_PERSON: &str = "only a person";

impl Shop {
    async fn token_from(&self, maker: &Caller, request: &str) -> Caller {
        let token = maker.json(request).await["auth"]["client_token"].take();
        Caller::sign_in(&self.company.vault, token.as_str().unwrap()).await
    }

    /// Returns another login, which is not linked to anyone yet.
    async fn second_login(&self, name: &str) -> Caller {
        let admin = &self.company.admin;
        let body = json!({"password": PASSWORD});
        self.company.post(&format!("sys/auth/{name}"), json!({"type": "userpass"})).await;
        self.company.post(&format!("auth/{name}/users/{name}"), body.clone()).await;
        self.token_from(admin, &format!("POST /v1/auth/{name}/login/{name} {body}")).await
    }

    /// Returns a new login of the user, with a policy that allows writing to `path`.
    async fn allow(&self, user: &str, path: &str) -> Caller {
        let policy = format!(r#"path "{path}" {{ capabilities = ["create", "update"] }}"#);
        self.company.post(&format!("sys/policies/acl/{user}"), json!({"policy": policy})).await;
        self.company.post(&format!("auth/userpass/users/{user}"), json!({"token_policies": [user]})).await;
        self.company.sign_in(user).await
    }
}

#[tokio::test]
async fn linked_logins_are_one_person_even_if_linked_later() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, alan } = &shop;
    let turing = shop.second_login("turing").await;
    let lovelace = shop.second_login("lovelace").await;
    let inner = shop.set_group("sre", &[alan, ada, &turing, &lovelace, cy]).await;
    company.post("identity/group/name/leads", json!({"member_group_ids": [inner]})).await;
    for approvals in [0, 3] {
        refused(ada, &rule(json!({"approvals": approvals})), 400, "1 or 2").await;
    }
    ada.json(&rule(json!({"approvers": "leads", "approvals": 2}))).await;
    let request = alan.json(&ask("read", 600)).await;
    refused(alan, &approve(&request), 403, "their own").await;

    turing.json(&approve(&request)).await;
    company.post("admin/people/link", json!({"name": "turing/turing", "other": "userpass/alan"})).await;
    refused(&turing, &approve(&request), 403, "their own").await;
    assert_eq!(current(&turing, &request).await["approvals"], json!([]));

    lovelace.json(&decide(&request, "approve", &json!({"duration_secs": 60}))).await;
    company.post("admin/people/link", json!({"name": "userpass/ada", "other": "lovelace/lovelace"})).await;
    for login in [ada, &lovelace] {
        assert!(notices(login, &approve(&request)).await.contains("already approved"));
    }
    alan.expect(READ, 403).await;
    let granted = cy.json(&approve(&request)).await;
    assert_eq!((granted["approvals"].as_array().unwrap().len(), &granted["duration_secs"]), (2, &json!(60)));
    alan.expect(READ, 200).await;
    turing.expect(READ, 200).await;
}

#[tokio::test]
async fn tokens_and_machines_neither_ask_nor_approve() {
    let shop = Shop::open().await;
    let company = &shop.company;
    let request = shop.alan.json(&ask("read", 60)).await;
    let child =
        shop.token_from(&shop.allow("cy", "auth/token/create").await, "POST /v1/auth/token/create {}").await;

    company.post("sys/auth/approle", json!({"type": "approle"})).await;
    let role = json!({"role_id": "robot", "bind_secret_id": false, "secret_id_bound_cidrs": "0.0.0.0/0"});
    company.post("auth/approle/role/robot", role).await;
    let robot = shop.token_from(&company.admin, r#"POST /v1/auth/approle/login {"role_id":"robot"}"#).await;
    shop.set_group("ada-team", &[&shop.ada, &robot]).await;
    for caller in [&child, &robot, &company.admin] {
        refused(caller, &approve(&request), 403, NOT_A_PERSON).await;
        refused(caller, &ask("read", 60), 403, NOT_A_PERSON).await;
    }
    let merge =
        json!({"from_entity_ids": [entity_of(&robot).await], "to_entity_id": entity_of(&shop.ada).await});
    company.post("identity/entity/merge", merge).await;
    refused(&robot, &approve(&request), 403, NOT_A_PERSON).await;
    shop.ada.json(&approve(&request)).await;
}

#[tokio::test]
async fn an_account_that_one_made_is_no_second_person() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, alan } = &shop;
    let invitation =
        ada.json(&in_shop("invitations", &json!({"name": "eve", "access": {"dev": "read"}}))).await;
    let eve = company.accept("eve", invitation["code"].as_str().unwrap()).await;
    let eve = Caller::sign_in(&company.vault, &eve).await;
    refused(ada, &rule(json!({"approvers": "invited-users"})), 409, "choose another group").await;
    let bob = shop.allow("bob", "auth/userpass/users/*").await;
    bob.json(&format!("POST /v1/auth/userpass/users/puppet {}", json!({"password": PASSWORD}))).await;
    let puppet = company.sign_in("puppet").await;
    let change = json!({"current_password": PASSWORD, "new_password": "another-long-password"});
    puppet.json(&format!("POST /v1/account/password {change}")).await;
    let login =
        format!("POST /v1/auth/userpass/login/puppet {}", json!({"password": change["new_password"]}));
    let puppet = shop.token_from(&company.admin, &login).await;
    shop.set_group("leads", &[ada, cy, &eve, &bob, &puppet]).await;
    ada.json(&rule(json!({"approvers": "leads"}))).await;

    let own = ada.json(&ask("read", 60)).await;
    refused(&eve, &approve(&own), 403, "the requester invited you").await;
    cy.json(&approve(&own)).await;
    // The other direction is the ordinary case.
    assert_eq!(ada.json(&approve(&eve.json(&ask("read", 60)).await)).await["state"], "granted");

    ada.json(&rule(json!({"approvals": 2}))).await;
    for (first, second) in [(&bob, &puppet), (&puppet, &bob)] {
        let request = alan.json(&ask("read", 60)).await;
        first.json(&approve(&request)).await;
        refused(second, &approve(&request), 403, "could be one person").await;
        alan.json(&decide(&request, "withdraw", &json!({}))).await;
    }
}

#[tokio::test]
async fn a_password_that_one_set_links_both_sides_until_its_logins_end() {
    let shop = Shop::open().await;
    let Shop { company, ada, .. } = &shop;
    let bob = shop.allow("bob", "auth/userpass/users/*").await;
    let reset = format!("POST /v1/auth/userpass/users/alan {}", json!({"password": PASSWORD}));
    bob.json(&reset).await;
    let stolen = company.sign_in("alan").await;
    shop.set_group("leads", &[&bob, &stolen]).await;
    ada.json(&rule(json!({"requesters": "leads", "approvers": "leads"}))).await;
    let as_alan = stolen.json(&ask("read", 60)).await;
    refused(&bob, &approve(&as_alan), 403, "could be your own request").await;

    let as_bob = bob.json(&ask("read", 60)).await;
    replace_password(company, "alan").await;
    refused(&stolen, &approve(&as_bob), 403, "revoke your tokens").await;
    for login in [&stolen, &shop.alan] {
        login.json("POST /v1/auth/token/revoke-self {}").await;
    }
    assert_eq!(company.sign_in("alan").await.json(&approve(&as_bob)).await["state"], "granted");
}

#[tokio::test]
async fn a_later_reset_does_not_make_one_approver_two() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, alan } = &shop;
    let bob = shop.allow("bob", "auth/userpass/users/*").await;
    let reset = format!("POST /v1/auth/userpass/users/dan {}", json!({"password": PASSWORD}));
    bob.json(&reset).await;
    let stolen = company.sign_in("dan").await;
    shop.set_group("leads", &[&bob, &stolen, cy]).await;
    ada.json(&rule(json!({"approvers": "leads", "approvals": 2}))).await;
    let request = alan.json(&ask("read", 60)).await;
    stolen.json(&approve(&request)).await;
    stolen.json("POST /v1/auth/token/revoke-self {}").await;
    replace_password(company, "dan").await;
    refused(&bob, &approve(&request), 403, "could be one person").await;
    alan.expect(READ, 403).await;

    // In the other order, the login that approves is known not to be Bob's.
    let request = alan.json(&ask("read", 120)).await;
    bob.json(&approve(&request)).await;
    assert_eq!(company.sign_in("dan").await.json(&approve(&request)).await["state"], "granted");
}

#[tokio::test]
async fn an_invited_approver_acknowledges_only_an_owners_emergency() {
    let shop = Shop::open().await;
    let Shop { company, ada, .. } = &shop;
    let invitation =
        ada.json(&in_shop("invitations", &json!({"name": "eve", "access": {"dev": "read"}}))).await;
    let eve = company.accept("eve", invitation["code"].as_str().unwrap()).await;
    let eve = Caller::sign_in(&company.vault, &eve).await;
    let bob = shop.allow("bob", "auth/userpass/users/*").await;
    bob.json(&format!("POST /v1/auth/userpass/users/puppet {}", json!({"password": PASSWORD}))).await;
    let puppet = company.sign_in("puppet").await;
    shop.set_group("leads", &[&eve, &puppet]).await;
    shop.set_group("on-call", &[ada, &bob]).await;
    let _chat = shop.add_destination().await;
    ada.json(&rule(json!({"approvers": "leads", "on_call": "on-call"}))).await;

    let acknowledge = decide(&bob.json(&ask("read", 60)).await, "acknowledge", &json!({}));
    refused(&puppet, &acknowledge, 403, "the requester invited you").await;
    let acknowledge = decide(&ada.json(&ask("read", 60)).await, "acknowledge", &json!({}));
    assert_eq!(eve.json(&acknowledge).await["acknowledged"]["by"], "userpass/eve");
}

/// Repeating a password replaces nothing, so this changes it twice. The user's logins go on.
async fn replace_password(company: &Company, user: &str) {
    for password in ["for-a-moment", PASSWORD] {
        let body = json!({"password": password, "end_logins": false});
        company.post(&format!("auth/userpass/users/{user}/password"), body).await;
    }
}
