//! The cells of the AWS engine, whose sessions outlive their leases.

use hyperion_vault_fixtures::iam::{ROOT_KEY, ROOT_USER};
use reqwest::Method;
use serde_json::{Value, json};

use super::pause::{OBSERVATION, restart};
use super::person;
use super::sample::Sample;
use crate::backup::{backup, restore};
use crate::engines::{send, wait_until};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

async fn exposure(vault: &Vault, step: &str, body: Value) -> Value {
    vault.expect(Method::POST, &format!("/v1/admin/people/{step}"), body, 200).await["exposure"].take()
}

/// Returns the ID, state and step of each item.
fn items(exposure: &Value) -> Vec<String> {
    let describe = |item: &Value| ["id", "state", "step"].map(|name| item[name].as_str().unwrap()).join(" ");
    exposure["items"].as_array().unwrap().iter().map(describe).collect()
}

pub(super) async fn offboarding() {
    let Sample { mut vault, aws, .. } = Sample::start("aws", &["known", "other"]).await;
    let server = aws.unwrap();
    let token = person(&vault, &[("team/*", "read update")]).await;
    send(&vault, &token, "POST team/config/root", server.config(), 200).await;
    send(&vault, &token, "POST team/roles/user", json!({"credential_type": "iam_user"}), 204).await;
    send(&vault, &token, "GET team/creds/user", Value::Null, 200).await;
    let longest = send(&vault, &token, "GET team/creds/known?ttl=90m", Value::Null, 200).await;
    send(&vault, &token, "GET team/sts/known?ttl=15m", Value::Null, 200).await;
    let lookup = json!({"lease_id": longest["lease_id"]});
    let lease = send(&vault, ADMIN, "POST sys/leases/lookup?details=true", lookup.clone(), 200).await;
    let end = lease["data"]["valid_until"].as_str().unwrap();
    send(&vault, ADMIN, "POST sys/leases/revoke", lookup, 204).await;

    let found = exposure(&vault, "offboard", json!({"name": "ada"})).await;
    assert_eq!(items(&found), ["/team/config/root current rotate", "/team/roles/known current manual"]);
    assert_eq!(found["items"][1]["valid_until"], end);
    expect_code(&run(&vault, &["user", "clean-up", "ada", "--yes"]), 0, &format!("They work until {end}."));
    assert_eq!(server.iam().owner_of(ROOT_KEY), None);
    assert_eq!(server.iam().keys_of(ROOT_USER).len(), 1);
    wait_until("the IAM user is deleted", async || server.iam().issued_users().is_empty()).await;
    let found = exposure(&vault, "clean-up", json!({"name": "ada"})).await;
    assert_eq!(items(&found), ["/team/roles/known current manual"]);
    restart(&mut vault, false);
    assert_eq!(items(&exposure(&vault, "clean-up", json!({"name": "ada"})).await), [""; 0]);
}

pub(super) async fn pause() {
    let Sample { mut vault, aws, .. } = Sample::start("aws", &["session"]).await;
    let server = aws.unwrap();
    // Without any lease, a copy could still lock the original out by rotating the key.
    let restored = Vault::start(&[]);
    assert_eq!(restore(&restored, "", backup(&vault).await).await.status(), 204);
    send(&vault, ADMIN, "POST team/config/lease", json!({"lease": "1h", "lease_max": "1h"}), 204).await;
    send(&vault, ADMIN, "POST team/roles/user", json!({"credential_type": "iam_user"}), 204).await;
    send(&vault, ADMIN, "GET team/creds/user", Value::Null, 200).await;
    let calls = server.iam().calls.len();
    restart(&mut vault, true);
    for (copy, cause) in [(&vault, "VAULT_ROTATION_ENABLED"), (&restored, "after a restore")] {
        for line in ["GET team/creds/session", "POST team/config/rotate-root"] {
            let refusal = send(copy, ADMIN, line, Value::Null, 400).await;
            assert!(refusal.to_string().contains(cause), "{line}: {refusal}");
        }
    }
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(server.iam().calls.len(), calls);
    restart(&mut vault, false);
    wait_until("the IAM user is deleted", async || server.iam().issued_users().is_empty()).await;
}
