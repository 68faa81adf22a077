//! The rules of access requests, through the native API. `shop` is owned by Ada and Cy, and Alan writes `dev`.

mod changes;
mod layers;
mod self_approval;

use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::{Value, json};

use super::company::{Company, PROJECTS};
use super::in_shop;
use crate::agreement::caller::Caller;

const READ: &str = "GET /v1/secrets/shop/prod";
const WRITE: &str = r#"PATCH /v1/secrets/shop/prod {"A":"b"}"#;
const REQUESTS: &str = "/v1/admin/access-requests";
const PASSWORD: &str = "a-long-password";

struct Shop {
    company: Company,
    ada: Caller,
    cy: Caller,
    alan: Caller,
}

impl Shop {
    async fn open() -> Shop {
        let company = Company::start().await;
        company.post("auth/userpass/users/cy", json!({"password": PASSWORD})).await;
        company.admin.json(&format!("PATCH {PROJECTS}/shop {}", json!({"add_people": ["cy"]}))).await;
        let ada = company.sign_in("ada").await;
        ada.json(&in_shop("access", &json!({"kind": "person", "name": "alan", "access": {"dev": "write"}})))
            .await;
        let cy = company.sign_in("cy").await;
        let alan = company.sign_in("alan").await;
        alan.expect(&ask("read", 60), 403).await;
        ada.json(&rule(json!({"enabled": true}))).await;
        Shop { company, ada, cy, alan }
    }

    /// An on-call rule needs a destination.
    async fn add_destination(&self) -> Receiver {
        let receiver = Receiver::start();
        let body = json!({"url": receiver.url(), "access": "all"});
        self.company.admin.json(&format!("PUT /v1/admin/notifications/chat {body}")).await;
        receiver
    }

    async fn set_group(&self, name: &str, members: &[&Caller]) -> Value {
        let mut ids = Vec::new();
        for member in members {
            ids.push(entity_of(member).await);
        }
        let path = format!("identity/group/name/{name}");
        self.company.post(&path, json!({"member_entity_ids": ids})).await;
        self.company.admin.json(&format!("GET /v1/{path}")).await["data"]["id"].take()
    }
}

async fn entity_of(person: &Caller) -> Value {
    person.json("GET /v1/auth/token/lookup-self").await["data"]["entity_id"].take()
}

fn rule(mut change: Value) -> String {
    change["environment"] = json!("prod");
    in_shop("request-rules", &change)
}

fn ask(level: &str, secs: u64) -> String {
    in_shop(
        "access-requests",
        &json!({"environment": "prod", "level": level, "duration_secs": secs, "reason": "INC-7"}),
    )
}

fn decide(request: &Value, action: &str, body: &Value) -> String {
    format!("POST {REQUESTS}/{}/{action} {body}", request["id"].as_str().unwrap())
}

fn approve(request: &Value) -> String {
    decide(request, "approve", &json!({}))
}

async fn current(caller: &Caller, request: &Value) -> Value {
    caller.json(&format!("GET {REQUESTS}/{}", request["id"].as_str().unwrap())).await
}

async fn open_requests(caller: &Caller) -> Vec<Value> {
    let all = caller.json(&format!("GET {REQUESTS}")).await;
    all.as_array().unwrap().iter().map(|request| request["id"].clone()).collect()
}

async fn refused(caller: &Caller, request: &str, status: u16, cause: &str) {
    let body = caller.expect(request, status).await;
    assert!(body.contains(cause), "{request}: {body}");
}

async fn notices(caller: &Caller, request: &str) -> String {
    let response = caller.build(request).send().await.unwrap();
    assert_eq!(response.status(), 200, "{request}");
    response.headers().get_all("x-vault-notice").iter().map(|notice| notice.to_str().unwrap()).collect()
}

#[tokio::test]
async fn an_approval_grants_at_most_what_was_asked_and_shown() {
    let Shop { company, ada, cy, alan } = &Shop::open().await;
    refused(alan, &ask("read", 8 * 3_600 + 1), 400, "1s to 8h").await;
    let first = alan.json(&ask("read", 600)).await;
    assert_eq!(alan.json(&ask("read", 600)).await["id"], first["id"]);
    let second = alan.json(&ask("write", 600)).await;
    refused(ada, &approve(&first), 409, "withdrawn").await;
    refused(ada, &decide(&second, "deny", &json!({})), 400, "give a reason").await;
    ada.json(&decide(&second, "deny", &json!({"reason": "read is enough"}))).await;
    assert_eq!(current(alan, &second).await["closed"]["reason"], "read is enough");
    refused(cy, &approve(&second), 409, "denied by userpass/ada").await;

    let third = alan.json(&ask("read", 600)).await;
    let check = company.admin.expect("GET /v1/admin/access?name=shop/prod&who=alan", 200).await;
    assert!(check.contains(third["id"].as_str().unwrap()), "{check}");
    alan.expect(READ, 403).await;
    refused(ada, &decide(&third, "approve", &json!({"duration_secs": 601})), 400, "only shorten").await;
    let granted = ada.json(&decide(&third, "approve", &json!({"duration_secs": 300}))).await;
    assert_eq!((&granted["state"], &granted["duration_secs"]), (&json!("granted"), &json!(300)));
    alan.expect(READ, 200).await;
    alan.expect(WRITE, 403).await;

    // Peers have kept the access of a deleted request. This one cannot be removed while its grant runs.
    refused(alan, &decide(&third, "withdraw", &json!({})), 409, "access end").await;
    let shorter = alan.json(&ask("read", 10)).await;
    assert_eq!(ada.json(&approve(&shorter)).await["state"], "covered");
    assert_eq!(current(alan, &third).await["ends_at"], granted["ends_at"]);
    let end = in_shop("end-access", &json!({"reason": "done"}));
    assert_eq!(alan.json(&end).await[0]["id"], granted["grant"]);
    assert_eq!(alan.json(&end).await, json!([]));
    alan.expect(READ, 403).await;
    alan.expect("GET /v1/secrets/shop/dev", 200).await;
    refused(cy, &approve(&third), 409, "has ended").await;
    assert_eq!(current(ada, &third).await["ended"]["reason"], "done");
    assert!(open_requests(ada).await.is_empty());
}

#[tokio::test]
async fn direct_grants_close_requests_and_end_with_a_reason() {
    let Shop { ada, cy, alan, company: _company } = &Shop::open().await;
    let lend = |level: &str, secs: u64| {
        let access = json!({"prod": level});
        let body = json!({"kind": "person", "name": "alan", "access": access, "duration_secs": secs, "reason": "a mistake"});
        in_shop("temporary-access", &body)
    };
    let request = alan.json(&ask("read", 600)).await;
    cy.json(&lend("read", 60)).await;
    ada.json(&approve(&request)).await;
    cy.json(&lend("none", 0)).await;
    let ended = current(alan, &request).await["ended"].take();
    assert_eq!((&ended["by"], &ended["reason"]), (&json!("userpass/cy"), &json!("a mistake")));

    for direct in [lend("write", 600), super::grant("person", "alan", "write")] {
        let request = alan.json(&ask("read", 600)).await;
        cy.json(&direct).await;
        assert_eq!(current(alan, &request).await["state"], "covered");
    }
}

#[tokio::test]
async fn an_answer_about_a_grant_says_what_the_holder_has_and_until_when() {
    let Shop { ada, alan, company: _company, .. } = &Shop::open().await;
    let lend = |level: &str, secs: u64| {
        let body =
            json!({"kind": "person", "name": "alan", "access": {"prod": level}, "duration_secs": secs});
        in_shop("temporary-access", &body)
    };
    assert_eq!(notices(ada, &lend("write", 600)).await, "");
    let grants = ada.json(&format!("GET {PROJECTS}/shop/temporary-access")).await;
    let writes =
        format!("userpass/alan has write access to prod until {}", grants[0]["ends_at"].as_str().unwrap());
    assert_eq!(notices(ada, &lend("read", 2)).await, writes);
    let request = alan.json(&ask("read", 3_600)).await;
    let answer = notices(ada, &approve(&request)).await;
    let end = current(ada, &request).await["ends_at"].take();
    assert_eq!(answer, format!("{writes}, and read access to prod until {}", end.as_str().unwrap()));
    assert_eq!(notices(ada, &decide(&request, "deny", &json!({"reason": "enough"}))).await, writes);
    alan.expect(WRITE, 200).await;
    assert_eq!(notices(ada, &lend("none", 0)).await, "");
    alan.expect(READ, 403).await;
}

#[tokio::test]
async fn a_grant_stays_ended_when_its_holder_is_enabled_again() {
    let Shop { company, ada, alan, .. } = &Shop::open().await;
    let entity = format!("identity/entity/id/{}", entity_of(alan).await.as_str().unwrap());
    let native = ["disable", "enable"].map(|step| (format!("admin/people/{step}"), json!({"name": "alan"})));
    let vault_api = [true, false].map(|disabled| (entity.clone(), json!({"disabled": disabled})));
    for steps in [native, vault_api] {
        let request = company.sign_in("alan").await.json(&ask("read", 600)).await;
        assert_eq!(ada.json(&approve(&request)).await["active"], true);
        for (path, body) in steps {
            company.post(&path, body).await;
            let listed = current(ada, &request).await;
            assert_eq!(listed["active"], false);
            assert_eq!(listed["ended"]["reason"], "the holder was disabled");
            assert_eq!(ada.json(&format!("GET {PROJECTS}/shop/temporary-access")).await[0]["active"], false);
        }
        company.sign_in("alan").await.expect(READ, 403).await;
    }
}

#[tokio::test]
async fn strangers_learn_nothing_and_nobody_floods_the_approvers() {
    let shop = Shop::open().await;
    let bob = shop.company.sign_in("bob").await;
    let request = shop.alan.json(&ask("read", 60)).await;
    let rules = format!("GET {PROJECTS}/shop/request-rules");
    let list = format!("GET {REQUESTS}?project=shop");
    for attempt in [ask("read", 60), in_shop("end-access", &json!({})), rules, list] {
        assert_eq!(bob.send(&attempt).await, bob.send(&attempt.replace("shop", "missing")).await);
    }
    bob.expect(&approve(&request), 404).await;
    assert!(open_requests(&bob).await.is_empty());

    // Bob's group may ask, although he cannot see the project.
    shop.set_group("contractors", &[&bob]).await;
    shop.ada.json(&rule(json!({"requesters": "contractors"}))).await;
    refused(&shop.ada, &approve(&request), 409, "may no longer ask").await;
    for secs in 1..=32 {
        bob.json(&ask("read", secs)).await;
    }
    refused(&bob, &ask("read", 33), 409, "32 requests in an hour").await;
}

#[tokio::test]
async fn a_requester_learns_of_a_shared_layer_only_with_the_access() {
    let Shop { company, ada, alan, .. } = &Shop::open().await;
    let share = json!({"environments": ["prod"], "share_with": ["shop"]});
    company.post("admin/projects/shop-eu/layers", share).await;
    ada.json(&in_shop("layers", &json!({"environments": ["prod"], "add": ["dev", "shop-eu/prod"]}))).await;
    let request = alan.json(&ask("read", 60)).await;
    assert_eq!(request["layers"], json!(["shop/dev"]));
    assert_eq!(current(ada, &request).await["layers"], json!(["shop/dev", "shop-eu/prod"]));
    ada.json(&approve(&request)).await;
    assert_eq!(current(alan, &request).await["layers"], json!(["shop/dev", "shop-eu/prod"]));
}

#[tokio::test]
async fn an_emergency_stays_listed_until_someone_else_acknowledges_it() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, .. } = &shop;
    let bob = company.sign_in("bob").await;
    shop.set_group("on-call", &[&bob, cy]).await;
    let _chat = shop.add_destination().await;
    ada.json(&rule(json!({"on_call": "on-call"}))).await;
    let review = company.admin.expect("GET /v1/admin/access?name=shop/prod", 200).await;
    assert!(review.contains("userpass/bob") && review.contains("being on call"), "{review}");

    assert_eq!(cy.json(&ask("read", 60)).await["emergency"], true);
    cy.expect(READ, 200).await;
    cy.json(&in_shop("end-access", &json!({}))).await;
    let [id] = open_requests(ada).await.try_into().unwrap();
    let acknowledge = decide(&json!({"id": id}), "acknowledge", &json!({}));
    refused(cy, &acknowledge, 403, "their own").await;
    let delete = format!("DELETE /v1/identity/entity/id/{}", entity_of(cy).await.as_str().unwrap());
    refused(&company.admin, &delete, 400, &format!("access acknowledge {}", id.as_str().unwrap())).await;
    assert_eq!(ada.json(&acknowledge).await["acknowledged"]["by"], "userpass/ada");
    assert!(open_requests(ada).await.is_empty());

    shop.set_group("on-call", &[&bob]).await;
    assert_eq!(cy.json(&ask("read", 60)).await["state"], "pending");
    assert_eq!(bob.json(&ask("write", 60)).await["emergency"], true);
    bob.expect(WRITE, 200).await;

    company.post("admin/people/offboard", json!({"name": "bob"})).await;
    bob.expect(&ask("read", 60), 401).await;
    let enable = company.admin.build(r#"POST /v1/admin/people/enable {"name":"bob"}"#).send().await.unwrap();
    assert!(format!("{:?}", enable.headers()).contains("being on call for shop/prod"), "{enable:?}");
    company.sign_in("bob").await.expect(READ, 403).await;
    company.admin.json(&delete).await;
}
