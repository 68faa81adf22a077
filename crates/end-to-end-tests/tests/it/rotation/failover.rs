//! Rotation across a PostgreSQL failover.

use reqwest::Method;
use serde_json::{Value, json};

use super::{SECRET, password, secret, server, until};
use crate::vault::Vault;

#[tokio::test]
async fn follows_primary_across_failover() {
    let (mut primary, vault) = (server(), Vault::start(&[]));
    let standby = primary.standby();
    primary.wait_for(&standby);
    let mut body = secret(&primary, 86_400);
    body["target"]["hosts"] = json!([standby.host(), primary.host()]);
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    let second = password(&vault).await;
    assert!(primary.can_log_in("app", &second));
    primary.wait_for(&standby);

    primary.kill();
    let refused = vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 503).await;
    assert!(refused["error"].as_str().unwrap().contains("in recovery"), "{refused}");
    assert_eq!(password(&vault).await, second);
    assert!(standby.can_log_in("app", &second));

    standby.promote();
    until(&vault, "rotated at the new primary", |secret| secret["version"] == 3).await;
    assert!(standby.can_log_in("app", &password(&vault).await) && !standby.can_log_in("app", &second));
}
