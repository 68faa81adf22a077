//! Moves an auth method back and forth. It is always at exactly one path, and keeps its role, secret ID and entity.

use std::sync::OnceLock;

use serde_json::json;
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::client::{Client, Request, Response};

const PATHS: [&str; 2] = ["here", "over/there"];
const SECRET_ID: &str = "a-secret-id-that-moves";

#[derive(Default)]
pub(super) struct AuthMoves {
    entity: OnceLock<String>,
}

impl AuthMoves {
    pub(super) async fn set_up(&self, client: &Client) {
        client.set_up("POST /v1/sys/auth/here", json!({"type": "approle"})).await;
        client.set_up("POST /v1/auth/here/role/mover", json!({"role_id": "mover"})).await;
        client
            .set_up("POST /v1/auth/here/role/mover/custom-secret-id", json!({"secret_id": SECRET_ID}))
            .await;
        let Some(login) = log_in(client, "here").await else {
            return client.cluster.world.trace.violation("a login failed without any fault".to_owned());
        };
        let entity = self.entity.get_or_init(|| login.text("/auth/entity_id"));
        // An entity that nobody has edited would expire when the clocks jump.
        client.set_up(&format!("POST /v1/identity/entity/id/{entity}"), json!({"name": "mover"})).await;
    }

    pub(super) async fn step(client: &Client) {
        let Some([from, to]) = locate(client).await else { return };
        let body = json!({"from": format!("auth/{from}"), "to": format!("auth/{to}")});
        // An earlier move or a restore can still take effect first.
        client.send(&Request::new("auth move", "POST /v1/sys/remount", &[200, 400]).json(body)).await;
    }

    pub(super) async fn verify(&self, client: &Client) -> Result<(), String> {
        loop {
            if let Some([path, _]) = locate(client).await
                && let Some(login) = log_in(client, path).await
            {
                let is_same = self.entity.get() == Some(&login.text("/auth/entity_id"));
                return is_same.then_some(()).ok_or_else(|| "a moved auth method lost its alias".to_owned());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns the method's path, and then the free one.
async fn locate(client: &Client) -> Option<[&'static str; 2]> {
    let list = Request::new("auth list", "GET /v1/sys/auth?consistency=linearizable", &[200]);
    let methods = client.send(&list).await.1?.field("/data");
    let [one, other] = PATHS;
    let [is_at_one, is_at_other] = PATHS.map(|path| methods.get(format!("{path}/")).is_some());
    if is_at_one == is_at_other {
        client
            .cluster
            .world
            .trace
            .violation(format!("a moved auth method is not at exactly one path: {methods}"));
    }
    Some(if is_at_one { [one, other] } else { [other, one] })
}

async fn log_in(client: &Client, path: &str) -> Option<Response> {
    let login = Request::new("login after moves", format!("POST /v1/auth/{path}/login"), &[200]);
    client.send(&login.json(json!({"role_id": "mover", "secret_id": SECRET_ID}))).await.1
}
