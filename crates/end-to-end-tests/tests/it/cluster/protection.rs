//! Protected secrets on a lagging follower.

use reqwest::Method;
use serde_json::json;

use super::lagging::Pair;

/// The follower finds no such secret, catches up, and must then apply the project that came with it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_catches_up_during_a_read_applies_a_new_project() {
    let Some(pair) = Pair::start().await else { return };
    pair.stop_replication().await;
    let project = json!({"environments": [{"name": "prod", "variables": r#"{"KEY": "live"}"#}]});
    pair.at_leader("PUT admin/projects/shop", project).await;
    let tokenless = |method, path: &str| pair.cluster.request(pair.follower, method, &format!("/v1/{path}"));
    pair.race([
        (tokenless(Method::GET, "secrets/shop/prod"), 401),
        (tokenless(Method::POST, "batch/secrets").json(&json!({"names": ["shop/prod"]})), 401),
        (tokenless(Method::POST, "secrets/shop/prod/verify").json(&json!({"value": "x"})), 401),
    ])
    .await;
}
