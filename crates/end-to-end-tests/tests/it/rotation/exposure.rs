//! Rotated passwords must not leak into logs, metrics or metadata.

use reqwest::Method;
use serde_json::{Value, json};

use super::accounts::{create_function, keep_parameters_out_of_the_log};
use super::{SECRET, secret, until};
use crate::leak::{Canaries, canary};
use crate::postgres_server::Server;
use crate::vault::Vault;

#[tokio::test]
async fn rotated_passwords_do_not_leak() {
    for kind in ["postgres", "pg_replica"] {
        let (mut server, mut canaries) = (Server::start(), Canaries::default());
        let first = canary("the first password");
        canaries.add("the first password", &first);
        // Keep the test's own statements out of the database log.
        server.sql("ALTER ROLE postgres SET log_statement = 'none'");
        server.sql(&format!("CREATE ROLE app LOGIN PASSWORD '{first}'"));
        create_function(&server);
        keep_parameters_out_of_the_log(&server);
        let vault = Vault::start(&[("VAULT_LOG", "trace")]);
        let mut body = secret(&server, 86_400);
        body["password"] = json!(first);
        body["target"]["type"] = json!(kind);
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;

        rotate(&vault, &mut canaries).await;
        server.kill();
        vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
        server.restart();
        until(&vault, "rotated", |secret| secret["version"] == 3).await;
        rotate(&vault, &mut canaries).await;

        let searcher = canaries.searcher();
        let database_log = server.log();
        assert!(database_log.contains("hyperion-vault app postgres: LOG:  statement:"), "{database_log}");
        searcher.expect_none("the database's log", database_log.as_bytes());
        let metrics = vault.request(Method::GET, "/metrics").send().await.unwrap();
        searcher.expect_none("the metrics", &metrics.bytes().await.unwrap());
        let metadata = vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
        searcher.expect_none("the metadata", metadata.to_string().as_bytes());
        assert!(vault.log().contains(r#""level":"DEBUG""#) && vault.audit_path().exists());
        // Covers the server log, the audit log and the data files.
        searcher.expect_none_under(vault.home());
    }
}

/// Rotates the secret and registers the old and new passwords as canaries.
async fn rotate(vault: &Vault, canaries: &mut Canaries) {
    let before = super::password(vault).await;
    canaries.add("superseded", &before);
    let rotated = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    canaries.add("current", rotated["password"].as_str().unwrap());
}
