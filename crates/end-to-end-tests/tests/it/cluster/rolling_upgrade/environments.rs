//! Resolved reads and the refusal of whole writes start together. Otherwise an upgraded node would resolve a read, and a
//! node of the release would store the result.

use hyperion_vault_core::state::FEATURE_LEVEL;
use reqwest::Method;
use serde_json::{Value, json};

use super::{start_released, upgrade};
use crate::cluster::Cluster;
use crate::vault::expect;

const PROD: &str = "/v1/secret/data/shop/prod";

async fn read(cluster: &Cluster, id: u64) -> Value {
    expect(cluster.admin(id, Method::GET, PROD), 200).await["data"]["data"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn read_and_write_back_stores_nothing_inherited() {
    let mut cluster = start_released().await;
    let own = json!({"KEY": "own"});
    let project = json!({"environments": [
        {"name": "base", "variables": r#"{"HOST": "db"}"#},
        {"name": "prod", "variables": own.to_string()},
    ]});
    expect(cluster.admin(1, Method::PUT, "/v1/admin/projects/shop").json(&project), 200).await;
    let layer = json!({"environments": ["prod"], "add": ["base"]});
    expect(cluster.admin(1, Method::POST, "/v1/admin/projects/shop/layers").json(&layer), 200).await;

    for id in [1, 2] {
        upgrade(&mut cluster, id).await;
        for (reader, writer) in [(id, 3), (3, id)] {
            let data = read(&cluster, reader).await;
            assert_eq!(data, own);
            expect(cluster.admin(writer, Method::POST, PROD).json(&json!({"data": data})), 200).await;
        }
    }
    upgrade(&mut cluster, 3).await;
    cluster
        .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
        .await;
    for id in 1..=3 {
        let data = read(&cluster, id).await;
        assert_eq!(data, json!({"HOST": "db", "KEY": "own"}));
        let refused =
            cluster.admin(id, Method::POST, PROD).json(&json!({"data": data})).send().await.unwrap();
        assert!(refused.status().is_client_error());
        assert!(refused.text().await.unwrap().contains("X-Vault-Layers"));
    }
}
