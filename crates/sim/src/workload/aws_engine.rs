//! Takes and revokes the leases of IAM users, and rotates the mount's access key.

use std::time::Duration;

use hyperion_vault_fixtures::iam::{GROUP, ROOT_KEY, ROOT_SECRET, ROOT_USER};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::POLL_INTERVAL;
use super::client::{Client, Request};

const CLEANUP_TIMEOUT: Duration = Duration::from_secs(90);
/// A failure in AWS gives 500. A clock jump can end a lease during a request, which gives 400.
const OUTCOMES: &[u16] = &[200, 202, 204, 400, 500];

pub(super) async fn set_up(client: &Client) {
    client.set_up("POST /v1/sys/mounts/cloud", json!({"type": "aws"})).await;
    client
        .set_up("POST /v1/cloud/config/root", json!({"access_key": ROOT_KEY, "secret_key": ROOT_SECRET}))
        .await;
    client.set_up("POST /v1/cloud/config/lease", json!({"lease": "5s", "lease_max": "5s"})).await;
    client
        .set_up("POST /v1/cloud/roles/user", json!({"credential_type": "iam_user", "iam_groups": GROUP}))
        .await;
}

pub(super) async fn step(client: &Client) {
    let random = &client.cluster.world.random;
    if random.percent(25) {
        let rotate = Request::new("aws rotate", "POST /v1/cloud/config/rotate-root", OUTCOMES);
        client.send(&rotate.json(json!({}))).await;
        return;
    }
    let (_, issued) = client.send(&Request::new("aws user", "GET /v1/cloud/creds/user", OUTCOMES)).await;
    if let Some(issued) = issued.filter(|issued| issued.is_success() && random.percent(50)) {
        let body = json!({"lease_id": issued.text("/lease_id"), "sync": random.percent(50)});
        client.send(&Request::new("aws revoke", "POST /v1/sys/leases/revoke", OUTCOMES).json(body)).await;
    }
}

/// Once all leases have expired, no user may remain, and the stored key must be the only one of the mount's user.
pub(super) async fn verify(client: &Client) -> Result<(), String> {
    let deadline = Instant::now() + CLEANUP_TIMEOUT;
    loop {
        match check_final_state(client).await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            Err(error) => return Err(error),
            Ok(()) => return check_disable(client).await,
        }
    }
}

/// Whichever node answers a disable, the users that were issued must be gone by then.
async fn check_disable(client: &Client) -> Result<(), String> {
    let (_, issued) = client.send(&Request::new("aws user", "GET /v1/cloud/creds/user", OUTCOMES)).await;
    let key = issued.filter(|issued| issued.is_success()).map(|issued| issued.text("/data/access_key"));
    let (_, answer) =
        client.send(&Request::new("aws disable", "DELETE /v1/sys/mounts/cloud", OUTCOMES)).await;
    match key.and_then(|key| client.cluster.aws.iam.lock().owner_of(&key)) {
        Some(user) if answer.is_some_and(|answer| answer.is_success()) => {
            Err(format!("the mount was disabled, but the key of {user} still works"))
        }
        _ => Ok(()),
    }
}

async fn check_final_state(client: &Client) -> Result<(), String> {
    let (_, config) = client.send(&Request::new("aws config", "GET /v1/cloud/config/root", &[200])).await;
    let stored = config.map(|config| config.text("/data/access_key")).unwrap_or_default();
    let iam = client.cluster.aws.iam.lock();
    match (iam.issued_users().as_slice(), iam.keys_of(ROOT_USER).as_slice()) {
        ([], [only]) if *only == stored => Ok(()),
        ([], keys) => Err(format!("the mount has the access key {stored}, but its IAM user has {keys:?}")),
        (users, _) => Err(format!("IAM users remain after their leases expired: {users:?}")),
    }
}
