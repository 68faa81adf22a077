//! Only `enable` readmits a leaver.

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, post, post_as, with_userpass};
use crate::vault::Vault;

/// Writes the user, logs in, and returns the entity ID.
async fn log_in(vault: &Vault, name: &str, status: u16) -> String {
    let password = json!({"password": "first"});
    post(vault, &format!("auth/userpass/users/{name}"), password.clone()).await;
    let login = post_as(vault, "", &format!("auth/userpass/login/{name}"), password, status).await;
    login["auth"]["entity_id"].as_str().unwrap_or_default().to_owned()
}

async fn delete(vault: &Vault, path: &str) {
    vault.expect(Method::DELETE, &format!("/v1/{path}"), Value::Null, 204).await;
}

async fn set_up_again(vault: &Vault) {
    delete(vault, "sys/auth/userpass").await;
    post(vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
}

#[tokio::test]
async fn no_rename_or_deletion_readmits_a_leaver() {
    let vault = with_userpass().await;
    for change in ["rename", "move", "merge", "alias", "entity", "mount"] {
        let id = log_in(&vault, change, 200).await;
        let entity = format!("identity/entity/id/{id}");
        let alias = get(&vault, &entity).await["data"]["aliases"][0]["id"].take();
        let alias = format!("identity/entity-alias/id/{}", alias.as_str().unwrap());
        let other = post(&vault, "identity/entity", json!({})).await["data"]["id"].take();
        let person = json!({"name": format!("userpass/{change}")});
        post(&vault, "admin/people/disable", person.clone()).await;
        match change {
            "rename" => drop(post(&vault, &alias, json!({"name": "gone"})).await),
            "move" => drop(post(&vault, &alias, json!({"canonical_id": other})).await),
            "merge" => {
                post(
                    &vault,
                    "identity/entity/merge",
                    json!({"from_entity_ids": [id], "to_entity_id": other}),
                )
                .await;
            }
            "alias" => delete(&vault, &alias).await,
            "entity" => {
                delete(&vault, "auth/userpass/users/entity").await;
                delete(&vault, &entity).await;
            }
            _ => {
                set_up_again(&vault).await;
                set_up_again(&vault).await;
            }
        }
        log_in(&vault, change, 403).await;
        post(&vault, "admin/people/enable", person).await;
        log_in(&vault, change, 200).await;
    }
    set_up_again(&vault).await;
    log_in(&vault, "mount", 200).await;
}

#[tokio::test]
async fn the_disabled_field_of_the_vault_api_ends_with_its_entity() {
    let vault = with_userpass().await;
    let entity = format!("identity/entity/id/{}", log_in(&vault, "ada", 200).await);
    post(&vault, &entity, json!({"disabled": true})).await;
    delete(&vault, &entity).await;
    log_in(&vault, "ada", 200).await;
}
