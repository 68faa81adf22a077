//! Outside services that fail for one node, or that reject what a restore has brought back.

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::iam::{IamServer, ROOT_KEY, ROOT_SECRET, ROOT_USER};
use reqwest::Method;
use serde_json::{Value, json};

use super::stage::Stage;
use crate::backup::{backup, restore};
use crate::cluster::until;
use crate::engines::{aws, mount, superuser_connection};
use crate::rotation;

/// The database is down during a restore, and has a newer password when it returns.
pub(super) async fn stale_password() -> Stage {
    let mut postgres = rotation::server();
    let mut stage = Stage::prepare(1);
    stage.start().await;
    stage
        .call(
            "POST secrets",
            json!({"name": "rotator", "kind": "manual", "username": "rotator", "password": "of the rotator"}),
        )
        .await;
    let mut secret = rotation::secret(&postgres, 86_400);
    secret["target"]["login_secret"] = "rotator".into();
    stage.call("POST secrets", secret).await;
    mount(stage.vault(), "db", "database").await;
    stage.call("POST db/config/main", superuser_connection(&postgres)).await;
    let file = backup(stage.vault()).await;
    stage.call("POST secrets/db/app/rotate", Value::Null).await;
    stage.call("DELETE secrets/db/app", Value::Null).await;
    postgres.kill();
    assert!(restore(stage.vault(), "?prefix=db/", file).await.status().is_success());
    assert_eq!(stage.attempt("POST db/reset/main", Value::Null).await.0, 500);
    stage
        .begins(&[
            (Code::CredentialUnverified, "/secret/db/app"),
            (Code::ConnectionFailing, "/db/config/main"),
        ])
        .await;
    stage.outlasts(&[Code::CredentialUnverified, Code::ConnectionFailing]).await;

    stage.advises(Code::CredentialUnverified, "can reach the service");
    stage.run_fix(Code::ConnectionFailing, "");
    postgres.restart();
    stage.begins(&[(Code::CredentialRejected, "/secret/db/app")]).await;
    stage.outlasts(&[Code::CredentialRejected]).await;
    stage.run_fix(Code::CredentialRejected, "");
    stage.ends(&[Code::CredentialUnverified, Code::CredentialRejected, Code::ConnectionFailing]).await;
    let served = stage.call("GET secrets/db/app", Value::Null).await;
    assert!(postgres.can_log_in("app", served["password"].as_str().unwrap()));
    stage
}

/// Terraform's default for `password_authentication` meets a server that logs statements.
pub(super) async fn logged_passwords() -> Stage {
    const CODE: Code = Code::PasswordsLogged;
    let postgres = rotation::server();
    let mut stage = Stage::prepare(1);
    stage.start().await;
    let mut connection = superuser_connection(&postgres);
    connection["password_authentication"] = "password".into();
    mount(stage.vault(), "db", "database").await;
    stage.call("POST db/config/main", connection.clone()).await;
    stage.begins(&[(CODE, "/db/config/main")]).await;
    stage.outlasts(&[CODE]).await;
    stage.run_fix(CODE, "");
    stage.ends(&[CODE]).await;

    stage.call("POST db/config/main", connection).await;
    stage.begins(&[(CODE, "/db/config/main")]).await;
    let statement = "ALTER ROLE postgres IN DATABASE postgres SET log_statement = 'none';";
    stage.advises(CODE, statement);
    postgres.sql(statement);
    stage.call("POST db/reset/main", Value::Null).await;
    stage.ends(&[CODE]).await;
    stage
}

/// AWS does not know the identity of node 3, and denies all nodes an action that one role needs.
pub(super) async fn refusals_by_aws() -> Stage {
    let account = IamServer::start();
    let mut stage = Stage::prepare(3);
    for (id, key) in [(1, ROOT_KEY), (2, ROOT_KEY), (3, "AKIATHIRD")] {
        for (name, value) in [
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_ACCESS_KEY_ID", key),
            ("AWS_SECRET_ACCESS_KEY", ROOT_SECRET),
            ("AWS_ENDPOINT_URL_STS", &account.url),
            ("AWS_ENDPOINT_URL_IAM", &account.url),
        ] {
            stage.cluster.set(id, name, value);
        }
    }
    stage.start().await;
    aws::set_up(stage.vault(), "aws", json!({"use_node_identity": true, "max_retries": 0})).await;
    account.iam().denied.push("CreateUser");
    for (node, role, status) in [
        (1, "unknown", 400),
        (1, "session?ttl=1", 400),
        (2, "user", 500),
        (3, "session", 500),
        (1, "session", 200),
        (2, "session", 200),
    ] {
        assert_eq!(issue(&stage, node, role).await, status, "{role} on node {node}");
    }
    stage
        .begins(&[(Code::IssuingRefused, "/aws/roles/user"), (Code::ConnectionFailing, "/aws/config/root")])
        .await;
    stage.outlasts(&[Code::IssuingRefused, Code::ConnectionFailing]).await;
    assert_eq!(failing(&stage).await, ["/aws/config/root On node 3", "/aws/roles/user On node 2"]);

    stage.advises(Code::IssuingRefused, "get credentials once");
    account.iam().denied.clear();
    assert_eq!(issue(&stage, 1, "user").await, 200);
    // Each list exchanges what the nodes know, which they otherwise do every few seconds.
    until("node 2 hears of the success", async || {
        stage.cluster.admin(2, Method::GET, "/v1/admin/problems").send().await.unwrap();
        (failing(&stage).await == ["/aws/config/root On node 3"]).then_some(())
    })
    .await;
    account.iam().attach(ROOT_USER, "AccessKeyId", "AKIATHIRD");
    assert_eq!(issue(&stage, 3, "session").await, 200);
    stage.ends(&[Code::IssuingRefused]).await;
    until("node 3 has probed AWS", async || failing(&stage).await.is_empty().then_some(())).await;
    stage
}

async fn issue(stage: &Stage, node: u64, role: &str) -> u16 {
    stage
        .cluster
        .admin(node, Method::GET, &format!("/v1/aws/creds/{role}"))
        .send()
        .await
        .unwrap()
        .status()
        .as_u16()
}

/// Returns each listed item of an engine, with the nodes that its cause names.
async fn failing(stage: &Stage) -> Vec<String> {
    let list = stage.call("GET admin/problems", Value::Null).await;
    let items = list["problems"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|problem| problem["subject_kind"] == "engine_item");
    let describe = |problem: &Value| {
        Some(format!("{} {}", problem["subject"].as_str()?, problem["cause"].as_str()?.split(':').next()?))
    };
    let mut found = Vec::from_iter(items.filter_map(describe));
    found.sort();
    found
}
