//! Password policies with a least-privilege token, and after a restore.

use serde_json::{Value, json};

use super::Api;
use crate::backup::{backup, restore};
use crate::vault::ADMIN;

const PATH: &str = "sys/policies/password/pin";
const GENERATE: &str = "sys/policies/password/pin/generate";
/// Random candidates would almost never satisfy it.
const TIGHT: &str = r#"length = 40
rule "charset" { charset = "abcdefghijklmnopqrstuvwxyz" min-chars = 1 }
rule "charset" { charset = "äö" min-chars = 39 }"#;

#[tokio::test]
async fn generating_needs_only_its_own_path() {
    let api = Api::start().await;
    api.set(PATH, json!({ "policy": TIGHT })).await;
    let misspelled = api.post(ADMIN, PATH, json!({"policy": TIGHT.replace('-', "_")}), 400).await;
    assert!(misspelled.to_string().contains("line 2: expected `charset` or `min-chars`"), "{misspelled}");
    let saved = backup(&api.0).await;
    api.send(ADMIN, "DELETE", PATH, Value::Null, 204).await;
    api.send(ADMIN, "GET", GENERATE, Value::Null, 404).await;
    assert!(restore(&api.0, "", saved).await.status().is_success());

    let token = api.limited(&[(GENERATE, "read")]).await;
    let generated = api.send(&token, "GET", GENERATE, Value::Null, 200).await;
    let password = generated["data"]["password"].as_str().unwrap();
    assert_eq!((password.chars().count(), password.matches(['ä', 'ö']).count()), (40, 39));
    for method in ["GET", "DELETE"] {
        api.send(&token, method, PATH, Value::Null, 403).await;
    }
    api.post(&token, PATH, json!({ "policy": TIGHT }), 403).await;
}
