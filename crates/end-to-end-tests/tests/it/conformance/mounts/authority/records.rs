//! What the audit log, offboarding and the quotas know about certificates.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Ca, person};
use crate::engines::{audit_records, create_token, send, token_with, wait_until};
use crate::terminal::{expect_code, run};
use crate::usage::{free, metric, owners};
use crate::vault::{ADMIN, Vault, expect};

#[tokio::test]
async fn the_log_names_each_certificate_and_counts_anonymous_fetches() {
    for (kind, name, list, action) in [
        ("pki", "shop.example.test", "crl", "pki.crl_read"),
        ("pki", "shop.example.test", "issuers?list=true", "pki.issuer_list"),
        ("ssh", "deploy", "krl", "ssh.krl"),
    ] {
        let ca = Ca::mount(Vault::start(&[]), kind).await;
        let serial = ca.issue(ADMIN).await;
        let records = audit_records(&ca.vault, &format!("{kind}.issue")).await;
        let [record] = records.as_slice() else { panic!("{records:?}") };
        assert_eq!(record["name"], "web");
        assert_eq!(record["certificate"]["serial"], serial);
        assert_eq!(record["certificate"]["names"], json!([name]));
        let found = ca.admin(&format!("GET admin/audit?name={serial}"), Value::Null).await;
        assert_eq!(found["records"], json!(records));

        for _ in 0..130 {
            expect(ca.vault.request(Method::GET, &format!("/v1/team/{list}")), 200).await;
        }
        let fetches = audit_records(&ca.vault, action).await;
        assert!(fetches.len() < 105, "{kind}: {}", fetches.len());
        assert_eq!(fetches.iter().map(|record| record["count"].as_u64().unwrap_or(1)).sum::<u64>(), 130);
    }
}

#[tokio::test]
async fn offboarding_lists_the_certificates_of_no_store_roles() {
    let ca = Ca::mount(Vault::start(&[]), "pki").await;
    let role = json!({"key_type": "ec", "allow_any_name": true, "ttl": "1h", "no_store": true});
    ca.admin("POST team/roles/web", role).await;
    let token = person(&ca.vault, &[("team/*", "update")]).await;
    let request = json!({"key_type": "ec", "common_name": "signed.example.test"});
    let csr = ca.admin("POST team/intermediate/generate/internal", request).await["data"]["csr"].take();
    let order = json!({"csr": csr, "common_name": "signed.example.test"});
    let signed = send(&ca.vault, &token, "POST team/sign/web", order, 200).await;
    let revoked = expect(ca.request(&token, "web"), 200).await;
    ca.admin("POST team/revoke", json!({"certificate": revoked["data"]["certificate"]})).await;
    ca.issue(ADMIN).await;
    ca.admin("POST sys/remount", json!({"from": "team", "to": "moved"})).await;

    let report = ca.admin("POST admin/people/offboard", json!({"name": "ada"})).await;
    let items = report["exposure"]["items"].as_array().unwrap();
    let current = Vec::from_iter(items.iter().filter(|item| item["state"] == "current"));
    let [item] = current.as_slice() else { panic!("{report}") };
    assert_eq!(item["id"], format!("/moved/cert/{}", signed["data"]["serial_number"].as_str().unwrap()));
    assert_eq!(item["kind"], "pki certificate for signed.example.test");
}

/// A wildcard that was written for an earlier release must not gain the power to create a CA.
#[tokio::test]
async fn cross_signing_needs_the_right_to_sign_a_ca_and_is_reported() {
    let ca = Ca::mount(Vault::start(&[]), "pki").await;
    ca.admin("POST sys/mounts/other", json!({"type": "pki"})).await;
    let new =
        ca.admin("POST other/root/generate/internal", json!({"key_type": "ec", "common_name": "New"})).await;
    let order = json!({"certificate": new["data"]["certificate"]});
    let rules = [
        ("team/*", "update sudo"),
        ("team/root/sign-intermediate", "deny"),
        ("team/issuer/+/sign-intermediate", "deny"),
    ];
    let limited = token_with(&ca.vault, "limited", &rules).await;
    for path in ["team/root/sign-self-issued", "team/issuer/default/sign-self-issued"] {
        send(&ca.vault, &limited, &format!("POST {path}"), order.clone(), 403).await;
        let check = ["access", "check", "policy:limited", "update", &format!("/{path}")];
        expect_code(&run(&ca.vault, &check), 4, "");
    }
    let token = person(&ca.vault, &[("team/root/sign-self-issued", "update sudo")]).await;
    send(&ca.vault, &token, "POST team/root/sign-self-issued", order, 200).await;
    let report = ca.admin("POST admin/people/offboard", json!({"name": "ada"})).await;
    let id = format!("/team/cert/{}", new["data"]["serial_number"].as_str().unwrap());
    let items = report["exposure"]["items"].as_array().unwrap();
    assert!(items.iter().any(|item| item["id"] == id && item["state"] == "current"), "{report}");
}

#[tokio::test]
async fn one_owner_cannot_fill_the_store_and_freeing_revokes() {
    for kind in ["pki", "ssh"] {
        let ca = Ca::mount(Vault::start(&[("VAULT_OWNER_MAX_CERTIFICATE_BYTES", "6144")]), kind).await;
        let vault = &ca.vault;
        wait_until("the quota applies", async || {
            metric(vault, "owner_certificate_bytes_limit").await == 6_144
        })
        .await;
        let greedy =
            token_with(vault, "greedy", &[("team/*", "update"), ("auth/token/create", "update")]).await;
        let serials = [ca.issue(&greedy).await, ca.issue(&greedy).await, ca.issue(&greedy).await];
        let owner = owners(vault, "certificates").await.remove(0)["owner"].take();
        let owner = owner.as_str().unwrap();
        let single_use = create_token(vault, &greedy, json!({"num_uses": 1})).await;
        for token in [&greedy, &single_use] {
            let refusal = expect(ca.request(token, "web"), 400).await.to_string();
            assert!(refusal.contains(&format!("{owner} would exceed its quota of 6144 bytes")), "{refusal}");
        }
        assert_eq!(metric(vault, "owner_certificate_bytes").await, 6_144);
        let other = ca.issue(ADMIN).await;
        send(vault, &greedy, "POST team/revoke", json!({"serial_number": serials[0]}), 200).await;

        assert_eq!(free(vault, "certificates", owner, 200).await, json!({"removed": 3, "remaining": 0}));
        for serial in &serials {
            assert!(ca.is_revoked(serial).await, "{kind}");
        }
        assert!(!ca.is_revoked(&other).await, "{kind}");
        ca.issue(&greedy).await;
    }
}

#[tokio::test]
async fn freeing_certificates_spares_those_of_authorities() {
    let ca = Ca::mount(Vault::start(&[]), "pki").await;
    let request = json!({"key_type": "ec", "common_name": "Intermediate"});
    let csr = ca.admin("POST team/intermediate/generate/internal", request).await["data"]["csr"].take();
    let order = json!({"csr": csr, "common_name": "Intermediate", "ttl": "1h"});
    let token = token_with(&ca.vault, "operator", &[("team/*", "update")]).await;
    let signed = send(&ca.vault, &token, "POST team/root/sign-intermediate", order, 200).await;
    let leaf = ca.issue(&token).await;
    let owner = owners(&ca.vault, "certificates").await.remove(0)["owner"].take();
    assert_eq!(free(&ca.vault, "certificates", owner.as_str().unwrap(), 200).await["removed"], 1);
    assert!(ca.is_revoked(&leaf).await);
    assert!(!ca.is_revoked(signed["data"]["serial_number"].as_str().unwrap()).await);
}

#[tokio::test]
async fn one_owner_cannot_take_all_leases() {
    let ca = Ca::mount(Vault::start(&[("VAULT_OWNER_MAX_LEASES", "1")]), "pki").await;
    let vault = &ca.vault;
    wait_until("the quota applies", async || metric(vault, "owner_leases_limit").await == 1).await;
    let role = json!({"key_type": "ec", "allow_any_name": true, "ttl": "1h", "generate_lease": true});
    ca.admin("POST team/roles/web", role).await;
    let greedy = token_with(vault, "greedy", &[("team/issue/web", "update")]).await;
    let leased = expect(ca.request(&greedy, "web"), 200).await;
    let owner = owners(vault, "leases").await.remove(0)["owner"].take();
    assert!(expect(ca.request(&greedy, "web"), 400).await.to_string().contains("its quota of 1 leases"));
    let other = ca.issue(ADMIN).await;
    send(vault, &greedy, "POST sys/leases/renew", json!({"lease_id": leased["lease_id"]}), 200).await;

    assert_eq!(free(vault, "leases", owner.as_str().unwrap(), 200).await["removed"], 1);
    wait_until("the lease is gone", async || owners(vault, "leases").await.len() == 1).await;
    assert!(ca.is_revoked(leased["data"]["serial_number"].as_str().unwrap()).await);
    assert!(!ca.is_revoked(&other).await);
    ca.issue(&greedy).await;
}

/// An admin at the quota could not replace a leaked intermediate.
#[tokio::test]
async fn only_an_admin_creates_authorities_beyond_the_quota() {
    let ca = Ca::mount(Vault::start(&[("VAULT_OWNER_MAX_CERTIFICATE_BYTES", "2048")]), "pki").await;
    let vault = &ca.vault;
    wait_until("the quota applies", async || metric(vault, "owner_certificate_bytes_limit").await == 2_048)
        .await;
    let request = json!({"key_type": "ec", "common_name": "Next"});
    let csr =
        ca.admin("POST team/intermediate/generate/internal", request.clone()).await["data"]["csr"].take();
    let operator = token_with(vault, "operator", &[("team/*", "update")]).await;
    for (token, status) in [(ADMIN, 200), (operator.as_str(), 400)] {
        ca.issue(token).await;
        expect(ca.request(token, "web"), 400).await;
        send(vault, token, "POST team/root/sign-intermediate", json!({"csr": csr}), status).await;
        send(vault, token, "POST team/root/generate/internal", request.clone(), status).await;
    }
}
