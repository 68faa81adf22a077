//! A provider's failure is listed until a probe or a login shows that it has ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use reqwest::Method;
use serde_json::{Value, json};

use super::{CALLER, log_in, post, serve, signed_login, with_aws, with_kubernetes};
use crate::engines::{send, wait_until};
use crate::ldap::slapd::Slapd;
use crate::vault::{ADMIN, Vault};

/// Returns the causes of `logins_failing`.
async fn failing(vault: &Vault) -> String {
    let list = vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await;
    let found =
        list["problems"].as_array().unwrap().iter().filter(|problem| problem["code"] == "logins_failing");
    found.map(|problem| problem["cause"].as_str().unwrap()).collect()
}

async fn ends(vault: &Vault) {
    wait_until("the problem ends", async || failing(vault).await.is_empty()).await;
}

#[tokio::test]
async fn an_outage_outlasts_a_restart_and_ends_without_a_login() {
    let is_down = Arc::new(AtomicBool::new(true));
    let probes = Arc::new(AtomicUsize::new(0));
    let shared = (Arc::clone(&is_down), Arc::clone(&probes));
    let sts = serve(move |signature| {
        let (is_down, probes) = &shared;
        probes.fetch_add(usize::from(signature.is_empty()), Ordering::Relaxed);
        match signature {
            _ if is_down.load(Ordering::Relaxed) => (503, String::new()),
            "" => (
                403,
                "<ErrorResponse><Error><Code>MissingAuthenticationToken</Code></Error></ErrorResponse>"
                    .to_owned(),
            ),
            _ => (200, CALLER.to_owned()),
        }
    })
    .await;
    let mut vault = with_aws(&sts, &sts, "arn:aws:iam::123456789012:role/shop").await;
    log_in(&vault, "aws", &json!({}), 400).await;
    assert_eq!(failing(&vault).await, "");
    log_in(&vault, "aws", &signed_login(), 503).await;
    wait_until("the node has probed twice", async || {
        assert!(failing(&vault).await.starts_with("On node 1: AWS STS is unavailable"));
        probes.load(Ordering::Relaxed) >= 2
    })
    .await;
    vault.terminate();
    vault.resume();
    log_in(&vault, "aws", &json!({}), 400).await;
    assert_ne!(failing(&vault).await, "");
    is_down.store(false, Ordering::Relaxed);
    ends(&vault).await;
}

#[tokio::test]
async fn a_wrong_bind_password_ends_with_its_correction() {
    let directory = Slapd::start().await;
    let vault = Vault::start(&[]);
    post(&vault, "sys/auth/ldap", json!({"type": "ldap"})).await;
    let mut config = directory.config();
    config["bindpass"] = "wrong".into();
    post(&vault, "auth/ldap/config", config).await;
    // This is no login, so only the probe can list it.
    send(&vault, ADMIN, "GET auth/ldap/check/ada", Value::Null, 503).await;
    wait_until("the bind is listed", async || failing(&vault).await.contains("bindpass")).await;
    post(&vault, "auth/ldap/config", directory.config()).await;
    ends(&vault).await;
}

#[tokio::test]
async fn disabling_a_method_ends_its_problem() {
    let (vault, jwt, is_expired) = with_kubernetes().await;
    is_expired.store(true, Ordering::Relaxed);
    log_in(&vault, "kubernetes", &json!({"role": "shop", "jwt": jwt}), 503).await;
    assert!(failing(&vault).await.contains("reviewer token"));
    send(&vault, ADMIN, "DELETE sys/auth/kubernetes", Value::Null, 204).await;
    assert_eq!(failing(&vault).await, "");
}
