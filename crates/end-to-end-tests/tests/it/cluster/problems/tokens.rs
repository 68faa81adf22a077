//! Tokens that expire while clients use them.

use hyperion_vault_app::problem::Code;
use reqwest::Method;
use serde_json::{Value, json};

use super::announced;
use super::stage::Stage;

pub(super) async fn forgotten_tokens() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.start().await;
    let revoked = issue(&stage, "revoked").await;
    let accepted = issue(&stage, "accepted").await;
    issue(&stage, "idle").await;
    pass_days(&mut stage, "+3d").await;
    expect_refusal(&stage, &revoked).await;
    expect_refusal(&stage, &accepted).await;
    stage.begins(&[(Code::TokenExpired, "revoked"), (Code::TokenExpired, "accepted")]).await;
    stage.outlasts(&[Code::TokenExpired]).await;

    // Regression: the problem ended by itself after a week.
    pass_days(&mut stage, "+12d").await;
    stage.begins(&[(Code::TokenExpired, "revoked"), (Code::TokenExpired, "accepted")]).await;
    assert!(announced(&stage.webhook).iter().all(|(_, subject)| subject != "idle"));
    stage.run_fix(Code::TokenExpired, "--yes");
    stage.call("POST admin/problems/silence", json!({"code": "token_expired", "subject": "accepted"})).await;
    expect_refusal(&stage, &accepted).await;
    stage.ends(&[Code::TokenExpired]).await;

    // The acceptance does not cover the next token with that name.
    stage.call("DELETE tokens/accepted", Value::Null).await;
    let next = issue(&stage, "accepted").await;
    pass_days(&mut stage, "+15d").await;
    expect_refusal(&stage, &next).await;
    stage.begins(&[(Code::TokenExpired, "accepted")]).await;
    stage
}

async fn issue(stage: &Stage, name: &str) -> String {
    let issued = stage
        .call("POST tokens", json!({"name": name, "role": "admin", "expires_in_secs": 2 * 86_400}))
        .await;
    issued["token"].as_str().unwrap().to_owned()
}

async fn pass_days(stage: &mut Stage, offset: &str) {
    stage.set_clock(1, offset);
    stage.restart(1).await;
}

async fn expect_refusal(stage: &Stage, token: &str) {
    let request = stage.cluster.request(1, Method::GET, "/v1/tokens").bearer_auth(token);
    assert_eq!(request.send().await.unwrap().status(), 401);
}
