//! A cluster refuses a field of an engine or auth method until every member knows it.

// Only a debug build can act as an older release.
#![cfg(debug_assertions)]

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::state::{FEATURE_FLOOR, FEATURE_LEVEL};
use hyperion_vault_engine::{
    Effect, Engine, EngineError, Host, Inputs, OnRestore, Request, Response, Route, Table, Transaction, Verb,
    inputs,
};
use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_server::config::{Settings, read_secret_file};
use hyperion_vault_server::server::Server;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use tempfile::TempDir;

const TOKEN: &str = "a-bootstrap-token-for-the-mixed-cluster";
const MASTER_KEY: &str = "AQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYGRobHB0eHyA=";
const ROLES: Table = Table { id: 0, name: "roles", on_restore: OnRestore::Replace, is_external: false };
const ROUTES: &[Route] = &[
    Route::new(Verb::Write, "roles/{}", "toy.write", Effect::Change).with_fields(Role::FIELDS).without_data(),
    Route::new(Verb::Read, "roles/{}", "toy.read", Effect::Inspect),
];

inputs! {
    struct Role {
        is_restricted: bool => since(FEATURE_LEVEL),
    }
}

struct Toy;

impl Engine for Toy {
    fn kind(&self) -> &'static str {
        "toy"
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        &[ROLES]
    }

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(async move {
            let stored = host.get(&ROLES, request.name())?;
            if request.route.verb == Verb::Read {
                return Response::json(&stored.ok_or(EngineError::NotFound)?.decode::<Value>()?);
            }
            let role = json!({"is_restricted": Role::read(request.fields)?.is_restricted});
            let revision = stored.map(|row| row.revision);
            host.commit(Transaction::default().put(&ROLES, request.name(), revision, &role, None)?).await?;
            Ok(Response::empty())
        })
    }
}

async fn start(dir: &TempDir, peers: &str, id: &str, level: u32) -> Server {
    let data = dir.path().join(id);
    std::fs::create_dir_all(&data).unwrap();
    let level = level.to_string();
    let vars = [
        ("NODE_ID", id),
        ("VAULT_PEERS", peers),
        ("VAULT_DATA_DIR", data.to_str().unwrap()),
        ("VAULT_KMS_MODE", "local"),
        ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY),
        ("VAULT_BOOTSTRAP_TOKEN", TOKEN),
        ("VAULT_API_LISTEN", "127.0.0.1:0"),
        ("VAULT_AUTH_MAX_FAILURES", "0"),
        ("VAULT_SHUTDOWN_DELAY_SECS", "0"),
        ("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", &level),
    ];
    let vars = vars.into_iter().map(|(name, value)| (name.into(), value.into()));
    let (settings, _) = Settings::from_env(vars, read_secret_file).unwrap();
    Server::start_with_engines(settings, vec![Arc::new(Toy)], Arc::new(|_| {})).await.unwrap()
}

/// Reads if there is no body.
async fn send(node: &Server, path: &str, body: Option<Value>) -> reqwest::Response {
    let method = if body.is_some() { Method::POST } else { Method::GET };
    let client = Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
    let request = client.request(method, format!("http://{}/v1/{path}", node.address())).bearer_auth(TOKEN);
    request.body(body.map(|body| body.to_string()).unwrap_or_default()).send().await.unwrap()
}

async fn call(node: &Server, path: &str, body: Option<Value>) -> (u16, Value) {
    let response = send(node, path, body).await;
    (response.status().as_u16(), response.json().await.unwrap_or_default())
}

/// The first start and each refusal wait three seconds for the level to rise.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newer_field_is_refused_until_the_last_node_is_upgraded() {
    let dir = TempDir::new().unwrap();
    let peers = format!("1=127.0.0.1:{},2=127.0.0.1:{}", free_port(), free_port());
    let new = start(&dir, &peers, "1", FEATURE_LEVEL).await;
    let old = start(&dir, &peers, "2", FEATURE_FLOOR).await;
    until("the cluster has formed", async || (call(&new, "sys/auth", None).await.0 == 200).then_some(()))
        .await;
    assert_eq!(call(&new, "sys/mounts/toy", Some(json!({"type": "toy"}))).await, (204, Value::Null));
    let (path, field) = ("toy/roles/a", "is_restricted");
    let write = async |value: bool| call(&new, path, Some(json!({field: value}))).await;
    assert!(write(false).await.0 < 300);
    let (status, refusal) = write(true).await;
    let reason = format!("at feature level {FEATURE_FLOOR}, but the field {field} requires");
    assert!(status == 400 && refusal.to_string().contains(&reason), "{status} {refusal}");
    assert_eq!(call(&new, path, None).await.1["data"][field], false);

    old.stop().await.unwrap();
    let upgraded = start(&dir, &peers, "2", FEATURE_LEVEL).await;
    until("the level has risen", async || (write(true).await.0 < 300).then_some(())).await;
    assert_eq!(call(&new, path, None).await.1["data"][field], true);
    for node in [new, upgraded] {
        node.stop().await.unwrap();
    }
}
