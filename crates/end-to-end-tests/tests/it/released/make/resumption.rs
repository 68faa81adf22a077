//! Records what a client needs to continue across an upgrade: a watch cursor and an idempotency key.

use serde_json::json;

use super::script::Script;
use crate::released::exchange::{Exchange, ReplayClient};

pub(super) async fn fill(script: &mut Script<'_>, client: &ReplayClient) {
    let watch = |query: &str, lines: usize| Exchange {
        lines: Some(lines),
        ..Exchange::get(format!("/v1/watch?prefix=resumed/{query}")).with_token("admin")
    };
    let opened = watch("", 1).record(client).await;
    let cursor = opened.response[0]["cursor"].as_str().unwrap();
    let secret = json!({"name": "resumed/key", "kind": "manual", "value": "created once"});
    let create = Exchange {
        idempotency_key: Some("6f1c09b2-d4e8-4a35-9b1e-44d06b1e9f13".to_owned()),
        ..Exchange::post("/v1/secrets", secret).with_token("admin")
    };
    assert_eq!(create.clone().record(client).await.status, 201);
    script.probes.extend([create, watch(&format!("&after={cursor}"), 2)]);
}
