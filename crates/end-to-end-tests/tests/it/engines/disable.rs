//! Disabling a mount or an auth method waits for the revocation of its leases.

use hyperion_vault_fixtures::iam::IamServer;
use reqwest::Method;
use serde_json::{Value, json};

use super::{audit_records, mount, send, token_with};
use crate::backup::{backup, restore};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

const NONE: Value = Value::Null;

/// Mounts `aws`, and issues two IAM users.
async fn start() -> (Vault, IamServer) {
    let vault = Vault::start(&[]);
    let aws = IamServer::start();
    mount(&vault, "aws", "aws").await;
    let config = vault.admin(Method::POST, "/v1/aws/config/root").json(&aws.config());
    config.send().await.unwrap().error_for_status().unwrap();
    send(&vault, ADMIN, "POST aws/roles/user", json!({"credential_type": "iam_user"}), 204).await;
    for _ in 0..2 {
        send(&vault, ADMIN, "GET aws/creds/user", NONE, 200).await;
    }
    (vault, aws)
}

/// Regression test: the answer came first, and `terraform destroy` then deleted the vault's own key.
#[tokio::test]
async fn users_are_gone_when_a_disable_answers_except_in_a_copy() {
    let (vault, aws) = start().await;
    let copy = Vault::start(&[]);
    assert_eq!(restore(&copy, "", backup(&vault).await).await.status(), 204);
    expect_code(&run(&copy, &["mount", "disable", "aws", "--yes"]), 0, "2 leases are not revoked yet");

    token_with(&vault, "app", &[("aws/creds/user", "read")]).await;
    send(&vault, ADMIN, "POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    let user = json!({"password": "correct horse battery", "token_policies": "app"});
    send(&vault, ADMIN, "POST auth/userpass/users/ada", user.clone(), 204).await;
    for ending in ["POST sys/leases/revoke-prefix/auth/userpass", "DELETE sys/auth/userpass"] {
        let login = send(&vault, ADMIN, "POST auth/userpass/login/ada", user.clone(), 200).await;
        send(&vault, login["auth"]["client_token"].as_str().unwrap(), "GET aws/creds/user", NONE, 200).await;
        send(&vault, ADMIN, ending, NONE, 204).await;
        assert_eq!(aws.iam().issued_users().len(), 2, "{ending}");
    }

    let role = json!({"credential_type": "assumed_role", "role_arns": "arn:aws:iam::123456789012:role/a"});
    send(&vault, ADMIN, "POST aws/roles/session", role, 204).await;
    send(&vault, ADMIN, "GET aws/creds/session", NONE, 200).await;
    expect_code(&run(&vault, &["mount", "disable", "aws", "--yes"]), 0, "they work until");
    assert_eq!(aws.iam().issued_users(), [""; 0]);
}

/// Idles for 4 s, until the request gives up.
#[tokio::test]
async fn unfinished_disable_says_what_is_left_and_its_advice_finishes_it() {
    let (vault, aws) = start().await;
    send(&vault, ADMIN, "POST sys/remount", json!({"from": "aws", "to": "cloud"}), 200).await;
    let operator = token_with(&vault, "operator", &[("sys/mounts/cloud", "read delete")]).await;
    aws.iam().denied = vec!["DeleteAccessKey"];
    let failure = send(&vault, &operator, "DELETE sys/mounts/cloud", NONE, 500).await.to_string();
    assert!(failure.contains("2 leases are not revoked") && failure.contains("AccessDenied"), "{failure}");
    send(&vault, ADMIN, "GET cloud/creds/user", NONE, 404).await;
    let records = audit_records(&vault, "mount.disable").await;
    assert_eq!(Vec::from_iter(records.iter().map(|record| &record["outcome"])), [&json!("ok")]);
    let read = async || send(&vault, &operator, "GET sys/mounts/cloud", NONE, 400).await.to_string();
    assert!(read().await.contains("2 leases are not revoked"));

    aws.iam().denied.clear();
    let advice = failure.split('`').nth(1).unwrap().split(' ').skip(1).chain(["--yes"]);
    expect_code(&run(&vault, &Vec::from_iter(advice)), 0, "revoked");
    assert_eq!(aws.iam().issued_users(), [""; 0]);
    send(&vault, &operator, "DELETE sys/mounts/cloud", NONE, 204).await;
    assert!(read().await.contains("No secret engine mount at cloud/"));
}
