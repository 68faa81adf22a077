//! The problem of an environment that can no longer start.

use hyperion_vault_fixtures::emulator::Emulator;
use reqwest::Method;
use serde_json::json;

use super::super::{Cli, start};
use super::{share_common, shop, without_key_cache};
use crate::vault::expect;

/// Returns the environments that the owner is told of.
async fn broken(owner: &Cli<'_>) -> Vec<String> {
    let request = owner.vault.request(Method::GET, "/v1/admin/projects/shop/problems");
    let problems = expect(request.bearer_auth(&owner.token), 200).await;
    let own = problems.as_array().unwrap().iter().filter(|it| it["code"] == "environment_broken");
    let mut names =
        Vec::from_iter(own.map(|it| it["subject"].as_str().unwrap().replace("/secret/shop/", "")));
    names.sort();
    names
}

const NONE: [&str; 0] = [];

#[tokio::test]
async fn an_owner_learns_of_a_lost_layer_and_what_to_run() {
    let vault = start();
    let [admin, ada] = shop(&vault);
    share_common(&admin);
    admin.ok("project share platform -e common --withdraw shop --yes");
    assert_eq!(broken(&ada).await, ["prod"]);
    let check = "env check --in /secret/shop -e prod";
    let status = ada.expect("status --in shop", 0, check);
    assert!(status.contains("platform/common is no longer shared"), "{status}");
    ada.expect(check, 1, "platform/common");
    ada.ok("env rename prod production --in shop --yes");
    assert_eq!(broken(&ada).await, ["production"]);
    admin.ok("project share platform -e common --with shop --yes");
    assert_eq!(broken(&ada).await, NONE);
}

#[tokio::test]
async fn a_deleted_layer_is_listed_after_a_restart_and_without_the_kms() {
    let kms = Emulator::start();
    let mut vault = without_key_cache(&kms);
    shop(&vault)[0].insist("DELETE secret/data/shop/base", &json!({}));
    vault.kill();
    vault.resume();
    let admin = Cli::admin(&vault);
    assert_eq!(broken(&admin).await, ["base", "dev", "prod"]);
    kms.allow_only(&["kms:GenerateDataKey"]);
    assert_eq!(broken(&admin).await, ["base", "dev", "prod"]);
    kms.allow_only(&["kms:GenerateDataKey", "kms:Decrypt"]);
    admin.ok("secret undelete shop/base");
    assert_eq!(broken(&admin).await, NONE);
}
