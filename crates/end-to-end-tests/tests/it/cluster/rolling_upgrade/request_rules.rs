//! Release 0.8.0 stores rules for access requests by which an environment bypasses the rule of its layer.

use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::json;

use crate::agreement::caller::Caller;
use crate::test_env;
use crate::vault::{ADMIN, Vault};

const SHOP: &str = "/v1/admin/projects/shop";
const PASSWORD: &str = r#"{"password":"a-long-password"}"#;

fn rule(environment: &str, approvals: u8, on_call: &str) -> String {
    let rule =
        json!({"environment": environment, "enabled": true, "approvals": approvals, "on_call": on_call});
    format!("POST {SHOP}/request-rules {rule}")
}

#[tokio::test]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn stored_conflict_opens_no_layer() {
    let chat = Receiver::start();
    let mut vault = Vault::prepare(&[]);
    vault.program = test_env::released_binary();
    vault.resume();
    let admin = Caller::sign_in(&vault, ADMIN).await;
    admin.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    admin.json(&format!("POST /v1/auth/userpass/users/bob {PASSWORD}")).await;
    let auth = admin.json(&format!("POST /v1/auth/userpass/login/bob {PASSWORD}")).await["auth"].take();
    for request in [
        format!("POST /v1/identity/group/name/pager {}", json!({"member_entity_ids": [auth["entity_id"]]})),
        format!("PUT /v1/admin/notifications/chat {}", json!({"url": chat.url(), "access": "all"})),
        format!("PUT {SHOP} {}", json!({"environments": [{"name": "base"}, {"name": "prod"}]})),
        format!(
            "POST {SHOP}/access {}",
            json!({"kind": "person", "name": "bob", "access": {"prod": "read"}})
        ),
        format!("POST {SHOP}/layers {}", json!({"environments": ["prod"], "add": ["base"]})),
        rule("base", 2, ""),
        rule("prod", 1, "pager"),
    ] {
        admin.json(&request).await;
    }
    vault.terminate();
    executable::path().clone_into(&mut vault.program);
    vault.resume();

    let admin = Caller::sign_in(&vault, ADMIN).await;
    let bob = Caller::sign_in(&vault, auth["client_token"].as_str().unwrap()).await;
    let terms = json!({"environment": "prod", "level": "write", "reason": "INC-7"});
    let ask = format!("POST {SHOP}/access-requests {terms}");
    for on_call in ["pager", ""] {
        admin.json(&rule("prod", 1, on_call)).await;
        let refusal = bob.expect(&ask, 409).await;
        assert!(refusal.contains("fewer approvals"), "{refusal}");
    }
    admin.json(&rule("base", 2, "pager")).await;
    admin.json(&rule("prod", 1, "pager")).await;
    assert_eq!(bob.json(&ask).await["emergency"], true);
}
