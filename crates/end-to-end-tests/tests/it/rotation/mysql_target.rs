//! A secret whose rotation target is MySQL.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::history::Material;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_fixtures::mariadb_server::Server;
use reqwest::Method;
use serde_json::json;
use zeroize::Zeroizing;

use crate::rotation::FIRST;
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn rotates_mysql_target() {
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
    let Material::UserPass { password, .. } = &read.material else { panic!("not a login") };
    assert!(server.can_log_in("app", password.expose()) && !server.can_log_in("app", FIRST));
    assert!(!server.log().contains(password.expose()) && !vault.log().contains(password.expose()));
    assert_eq!(client.list_secrets("db/", "").await.unwrap()[0].target.as_ref().unwrap().kind, "mysql");
}
