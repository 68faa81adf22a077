//! Rate limit quotas: a generous one meters every request, and a tight one must hold on each node after all faults.

use serde_json::json;
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::client::{Client, Request};

/// No other client requests it.
const LIMITED_PATH: &str = "sys/policies/acl/default";

pub(super) async fn set_up(client: &Client) {
    client.set_up("POST /v1/sys/quotas/rate-limit/all", json!({"rate": 1_000_000})).await;
    let tight = json!({"path": LIMITED_PATH, "rate": 1, "interval": "1h"});
    client.set_up("POST /v1/sys/quotas/rate-limit/tight", tight).await;
}

/// Each node admits one request, whatever the others have admitted. Any other status is a violation.
pub(super) async fn verify(client: &Client) {
    let catch_up =
        Request::new("quota list", "LIST /v1/sys/quotas/rate-limit?consistency=linearizable", &[200]);
    for machine in &client.cluster.machines {
        while client.send_to(machine, &catch_up).await.is_none() {
            sleep(POLL_INTERVAL).await;
        }
        for expected in [&[200], &[429]] {
            client
                .send_to(machine, &Request::new("limited read", format!("GET /v1/{LIMITED_PATH}"), expected))
                .await;
        }
    }
}
