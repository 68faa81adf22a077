//! Released clients reject unknown fields in a target, so a MySQL target must fit their schema.

use std::fs;
use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::secrets::MaterialText;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_fixtures::mariadb_server::Server;
use reqwest::Method;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::stored::releases;
use crate::rotation::FIRST;
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn rotates_mysql_target_and_lists_it_in_released_schema() {
    let (server, vault) = (Server::start(), Vault::start(&[]));
    server.sql(&format!("CREATE USER app IDENTIFIED BY '{FIRST}'"));
    let secret = json!({"name": "db/app", "kind": "automatic", "username": "app", "password": FIRST,
        "rotation_interval_secs": 86_400, "target": {"type": "mysql", "hosts": [server.host()], "sslmode": "disable"}});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;

    let client = Client::new(ClientConfig {
        addresses: vec![format!("http://{}", vault.address())],
        token: Some(SecretText::new(Zeroizing::new(ADMIN.to_owned()))),
        authorities: None,
        identity: None,
        try_for: Duration::from_secs(10),
    })
    .unwrap();
    client.rotate_secret("db/app").await.unwrap();
    let read = client.read_secret("db/app", None).await.unwrap();
    let MaterialText::UserPass { password, .. } = &read.material else { panic!("not a login") };
    assert!(server.can_log_in("app", password.expose()) && !server.can_log_in("app", FIRST));
    assert!(!server.log().contains(password.expose()) && !vault.log().contains(password.expose()));
    assert_eq!(client.list_secrets("db/").await.unwrap()[0].target.as_ref().unwrap().kind, "mysql");

    let listed = vault.expect(Method::GET, "/v1/secrets?prefix=db/", Value::Null, 200).await;
    for release in releases() {
        let api: Value = serde_json::from_slice(&fs::read(release.join("openapi.json")).unwrap()).unwrap();
        for (field, value) in listed[0]["target"].as_object().unwrap() {
            let known = &api["components"]["schemas"]["TargetInfo"]["properties"][field];
            let kind = if value.is_array() { "array" } else { value.as_str().map(|_| "string").unwrap() };
            let has_type = known["type"] == kind || known["type"][0] == kind;
            assert!(has_type && known["enum"].is_null(), "{field} does not fit {known} of {release:?}");
        }
    }
}
