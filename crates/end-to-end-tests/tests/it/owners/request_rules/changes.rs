//! What happens to a pending request when the world around it changes.

use serde_json::{Value, json};

use super::{PASSWORD, PROJECTS, READ, Shop, approve, ask, current, open_requests, refused, rule};
use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};

async fn assert_cancelled(approver: &Caller, request: &Value, cause: &str) {
    assert_eq!(current(approver, request).await["state"], "cancelled");
    refused(approver, &approve(request), 409, cause).await;
}

#[tokio::test]
async fn the_rule_and_the_rights_at_the_decision_count() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, alan } = &shop;
    let request = alan.json(&ask("read", 3_600)).await;
    ada.json(&rule(json!({"enabled": false, "max_duration_secs": 600, "approvals": 2}))).await;
    alan.expect(&ask("read", 60), 403).await;
    ada.json(&rule(json!({"enabled": true}))).await;
    assert_cancelled(ada, &request, "turned off").await;

    let bea = company.sign_in("bea").await;
    let leads = shop.set_group("leads", &[ada, cy]).await;
    let leads = format!("identity/group/id/{}", leads.as_str().unwrap());
    ada.json(&rule(json!({"approvers": "leads"}))).await;
    let request = alan.json(&ask("read", 600)).await;
    cy.json(&approve(&request)).await;
    shop.set_group("leads", &[ada, &bea]).await;
    company.post(&leads, json!({"name": "chiefs"})).await;
    refused(cy, &approve(&request), 403, "not an approver").await;
    assert_eq!(ada.json(&approve(&request)).await["state"], "pending");
    ada.json(&rule(json!({"max_duration_secs": 60}))).await;
    assert_eq!(bea.json(&approve(&request)).await["duration_secs"], 60);
    alan.expect(READ, 200).await;

    let delete = format!("DELETE /v1/{leads}");
    let (status, refusal) = company.admin.send(&delete).await;
    assert!((400..500).contains(&status) && refusal.contains("approves the access requests"), "{refusal}");
    // The group can go while requests are off. Its namesake does not take its place.
    ada.json(&rule(json!({"enabled": false}))).await;
    company.admin.json(&delete).await;
    shop.set_group("chiefs", &[ada, cy]).await;
    ada.json(&rule(json!({"enabled": true}))).await;
    refused(alan, &ask("write", 30), 409, "was deleted").await;
}

#[tokio::test]
async fn a_request_follows_renames_and_ends_with_its_environment_or_requester() {
    let Shop { company, ada, cy, alan } = &Shop::open().await;
    let request = alan.json(&ask("read", 60)).await;
    for step in ["disable", "enable"] {
        company.post(&format!("admin/people/{step}"), json!({"name": "alan"})).await;
    }
    assert_cancelled(ada, &request, "disabled").await;

    let alan = company.sign_in("alan").await;
    let followed = alan.json(&ask("read", 60)).await;
    let deleted = cy.json(&ask("read", 60)).await;
    company.post("admin/projects/shop/rename", json!({"environment": "prod", "to": "live"})).await;
    ada.json(&format!("PUT {PROJECTS}/shop {}", json!({"environments": [{"name": "prod", "from": "live"}]})))
        .await;
    alan.expect(&ask("read", 60), 403).await;
    company.post("admin/projects/shop/rename", json!({"to": "store"})).await;
    let granted = ada.json(&approve(&followed)).await;
    assert_eq!((&granted["project"], &granted["environment"]), (&json!("store"), &json!("live")));
    alan.expect("GET /v1/secrets/store/live", 200).await;
    alan.expect("GET /v1/secrets/store/prod", 403).await;

    company.post("admin/projects/store/delete", json!({"environment": "live"})).await;
    ada.json(&format!("PUT {PROJECTS}/store {}", json!({"environments": [{"name": "live"}]}))).await;
    assert_cancelled(ada, &deleted, "environment was deleted").await;
    assert!(open_requests(ada).await.is_empty());
}

#[tokio::test]
async fn a_restore_revives_nothing_and_keeps_later_emergencies() {
    let shop = Shop::open().await;
    let Shop { company, ada, cy, alan } = &shop;
    shop.set_group("on-call", &[ada]).await;
    let _chat = shop.add_destination().await;
    ada.json(&rule(json!({"on_call": "on-call"}))).await;
    let granted = cy.json(&ask("read", 600)).await;
    ada.json(&approve(&granted)).await;
    let pending = alan.json(&ask("read", 600)).await;
    let file = backup(&company.vault).await;
    let emergency = ada.json(&ask("read", 600)).await;
    // Without the entity, the cluster knows as little about its request as a new one would.
    let entity = super::entity_of(alan).await;
    company.admin.json(&format!("DELETE /v1/identity/entity/id/{}", entity.as_str().unwrap())).await;
    assert_eq!(restore(&company.vault, "", file).await.status(), 204);

    for name in ["ada", "cy", "alan"] {
        company.sign_in(name).await.expect(READ, 403).await;
    }
    let cy = company.sign_in("cy").await;
    assert_cancelled(&cy, &pending, "restored").await;
    assert_eq!(open_requests(&cy).await, [emergency["id"].clone()]);
    let again = company.sign_in("alan").await.json(&ask("read", 600)).await;
    assert_eq!(cy.json(&approve(&again)).await["state"], "granted");
}

#[tokio::test]
async fn a_user_that_is_created_again_inherits_neither_requests_nor_approvals() {
    let Shop { company, ada, cy, alan } = &Shop::open().await;
    let replace = async |name: &str| {
        company.admin.json(&format!("DELETE /v1/auth/userpass/users/{name}")).await;
        company.post(&format!("auth/userpass/users/{name}"), json!({"password": PASSWORD})).await;
        company.sign_in(name).await
    };
    let old = alan.json(&ask("read", 60)).await;
    let alan = replace("alan").await;
    refused(ada, &approve(&old), 409, "created again").await;
    alan.expect(READ, 403).await;
    let new = alan.json(&ask("read", 60)).await;
    assert_ne!(new["id"], old["id"]);

    ada.json(&rule(json!({"approvals": 2}))).await;
    cy.json(&approve(&new)).await;
    let cy = replace("cy").await;
    assert_eq!(ada.json(&approve(&new)).await["state"], "pending");
    // A new password makes nobody another person.
    company.post("auth/userpass/users/alan", json!({"password": PASSWORD})).await;
    assert_eq!(cy.json(&approve(&new)).await["state"], "granted");
}
