//! The forms of the AWS auth method.

use std::net::TcpListener;

use serde_json::json;

use super::tab::Tab;
use crate::vault::Vault;

const ARN: &str = "arn:aws:iam::123456789012:role/shop";

#[tokio::test]
async fn saving_a_role_keeps_its_unique_ids() {
    let vault = Vault::start(&[("AWS_EC2_METADATA_DISABLED", "true")]);
    let mut tab = Tab::admin(&vault).await;
    // It never responds, so a lookup would fail the test.
    let iam = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", iam.local_addr().unwrap());
    tab.open("/ui/auth-method").await.press("save", &[("type", "aws")]).await;
    tab.press(
        "configure",
        &[("iam_endpoint", &endpoint), ("access_key", "KEY"), ("secret_key", "never-shown")],
    )
    .await;
    tab.lacks("never-shown");
    assert_eq!(tab.api.json("GET /v1/auth/aws/config/client").await["data"]["iam_endpoint"], endpoint);

    let fields = [("name", "shop"), ("bound_iam_principal_arn", ARN), ("resolve_aws_unique_ids", "false")];
    tab.open("/ui/auth-entry?method=aws").await.press("save", &fields).await.shows("shop");
    let pinned = json!({"bound_iam_principal_arn": ARN, "bound_iam_principal_id": "AROA1", "resolve_aws_unique_ids": true});
    tab.api.json(&format!("POST /v1/auth/aws/role/shop {pinned}")).await;
    tab.open("/ui/auth-entry?method=aws&name=shop").await.press("save", &[("ttl", "900")]).await;
    let role = tab.api.json("GET /v1/auth/aws/role/shop").await["data"].take();
    assert_eq!(json!([role["token_ttl"], role["bound_iam_principal_id"]]), json!([900, ["AROA1"]]));
}
