//! Submits TOTP codes to all nodes at once. No code may be accepted twice, whatever fails or is restored.

use std::collections::BTreeSet;

use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::json;

use super::client::{Client, Request};

/// Holds the expiry times of the accepted codes.
#[derive(Default)]
pub(super) struct Totp(Mutex<BTreeSet<u64>>);

impl Totp {
    pub(super) async fn set_up(client: &Client) {
        client.set_up("POST /v1/sys/mounts/totp", json!({"type": "totp"})).await;
        client
            .set_up("POST /v1/totp/keys/door", json!({"key": "JBSWY3DPEHPK3PXP", "digits": 8, "period": 5}))
            .await;
    }

    pub(super) async fn step(&self, client: &Client) {
        let generate = Request::new("code", "GET /v1/totp/code/door", &[200]);
        let (_, Some(generated)) = client.send(&generate).await else { return };
        let validate = Request::new("code validate", "POST /v1/totp/code/door", &[200, 400]);
        let validate = validate.json(json!({"code": generated.text("/data/code")}));
        let responses =
            join_all(client.cluster.machines.iter().map(|machine| client.send_to(machine, &validate))).await;
        let expires_at = generated.number("/data/expire_time");
        for response in responses.into_iter().flatten() {
            let is_accepted = response.is_success() && response.field("/data/valid").as_bool() == Some(true);
            if is_accepted && !self.0.lock().insert(expires_at) {
                client
                    .cluster
                    .world
                    .trace
                    .violation(format!("the code that expires at {expires_at} was accepted twice"));
            }
        }
    }
}
