//! People who log in with a role of AWS IAM Identity Center, and so share an entity.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyperion_vault_aws::Credentials;
use hyperion_vault_aws::login::IamLogin;
use hyperion_vault_core::time::Timestamp;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::offboarding::items;
use super::{get, get_as, post, post_as, put_secret, start, status, texts};
use crate::engines::create_token;
use crate::vault::{ADMIN, Vault};

const ROLES: &str = "arn:aws:sts::123456789012:assumed-role/AWSReservedSSO_";

/// Stands in for STS. The access key `DevXada` belongs to `ada`, with the permission set `Dev`.
async fn serve_sts(listener: TcpListener) {
    let respond = |request: hyper::Request<Incoming>| async {
        let credential =
            request.headers()["authorization"].to_str().unwrap().split_once("Credential=").unwrap().1;
        let (set, user) = credential.split_once('/').unwrap().0.split_once('X').unwrap();
        let body = format!(
            "<GetCallerIdentityResponse><GetCallerIdentityResult><Arn>{ROLES}{set}_0a1b/{user}@example.com</Arn>\
             <UserId>AROA1:{user}@example.com</UserId><Account>123456789012</Account>\
             </GetCallerIdentityResult></GetCallerIdentityResponse>"
        );
        request.into_body().collect().await.unwrap();
        Ok::<_, Infallible>(hyper::Response::new(Full::new(Bytes::from(body))))
    };
    while let Ok((stream, _)) = listener.accept().await {
        http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service_fn(respond))
            .await
            .unwrap();
    }
}

async fn log_in(vault: &Vault, key: &str, status: u16) -> String {
    let credentials = Credentials {
        access_key: key.to_owned(),
        secret_key: "secret".to_owned().into(),
        session_token: None,
    };
    let login = IamLogin { role: Some("people".to_owned()), ..IamLogin::default() };
    let body: Value = serde_json::from_slice(&login.body(&credentials, Timestamp::EPOCH).unwrap()).unwrap();
    post_as(vault, "", "auth/aws/login", body, status).await["auth"]["client_token"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

/// Regression test: they were machines, which cannot be offboarded.
#[tokio::test]
async fn offboards_one_person_in_every_permission_set() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let mut servers = JoinSet::new();
    servers.spawn(serve_sts(listener));
    let vault = start();
    post(&vault, "sys/auth/aws", json!({"type": "aws"})).await;
    let config = json!({"sts_endpoint": endpoint, "iam_endpoint": endpoint, "access_key": "KEY", "secret_key": "secret"});
    post(&vault, "auth/aws/config/client", config).await;
    let role = json!({"bound_iam_principal_arn": "arn:aws:iam::123456789012:role/*", "token_roles": "admin"});
    post(&vault, "auth/aws/role/people", role).await;
    let ada = log_in(&vault, "DevXada", 200).await;
    let bob = log_in(&vault, "DevXbob", 200).await;
    let ended = log_in(&vault, "DevXcarol", 200).await;
    post_as(&vault, &ended, "auth/token/revoke-self", json!({}), 204).await;
    assert!(super::unused::last_use(&vault, "person:aws/carol@example.com").await.unwrap().is_string());
    let child = create_token(&vault, &ada, json!({})).await;
    for (token, name) in [(&child, "hers"), (&bob, "his")] {
        put_secret(&vault, name).await;
        get_as(&vault, token, &format!("secrets/{name}")).await;
    }
    post_as(
        &vault,
        &log_in(&vault, "OpsXada", 200).await,
        "tokens",
        json!({"name": "left", "policies": ["default"]}),
        201,
    )
    .await;
    assert_eq!(
        texts(&get(&vault, "admin/people").await["subjects"], "/name"),
        ["aws/ada@example.com", "aws/bob@example.com"]
    );

    post_as(&vault, &ada, "admin/people/disable", json!({"name": "ada@example.com"}), 400).await;
    for (verb, expected) in [("disable", 403), ("enable", 200)] {
        post(&vault, &format!("admin/people/{verb}"), json!({"name": "ada@example.com"})).await;
        assert_eq!(
            [status(&vault, &ada, "tokens").await, status(&vault, &child, "tokens").await],
            [expected; 2]
        );
    }
    let report = post(&vault, "admin/people/offboard", json!({"name": "aws/ada@example.com"})).await;
    assert_eq!(items(&report), ["/secret/hers current manual", "token:left current revoke"]);
    assert_eq!(report["revoked_tokens"], 3);
    log_in(&vault, "NewXada", 403).await;
    assert_eq!(status(&vault, &bob, "tokens").await, 200);

    // Without a token, a person is found in the audit log, or named by an ARN.
    post_as(&vault, &bob, "auth/token/revoke-self", json!({}), 204).await;
    post_as(&vault, ADMIN, "admin/people/offboard", json!({"name": "aws/people"}), 404).await;
    for (name, key) in [
        ("bob@example.com".to_owned(), "OpsXbob"),
        (format!("aws/{ROLES}Dev_0a1b/eve@example.com"), "OpsXeve"),
    ] {
        post(&vault, "admin/people/offboard", json!({"name": name})).await;
        log_in(&vault, key, 403).await;
    }
}
