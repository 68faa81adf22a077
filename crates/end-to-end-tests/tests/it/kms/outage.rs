//! KMS outages, timeouts and throttling, and recovery from them.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::runner::run_alone;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{AwsVault, expect_unavailable, metric, until};
use crate::emulator::ALL_OPERATIONS;
use crate::engines::{audit_records, mount, send};
use crate::vault::{ADMIN, expect};

/// Maximum latency of a 503 while KMS is known to be unavailable.
const FAIL_FAST_MAX: Duration = Duration::from_millis(1_000);
/// Maximum time that any request may wait for KMS.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);

#[tokio::test]
async fn outage_serves_cached_reads_and_fails_fast() {
    let aws = AwsVault::start(&[]);
    for name in ["read/lately", "not/read"] {
        aws.create(name, "v").await;
    }
    aws.expect_value("read/lately", "v").await;
    aws.emulator.close_port();

    let mut times = Vec::new();
    for _ in 0..20 {
        aws.expect_value("read/lately", "v").await;
        times.push(aws.expect_unavailable("not/read").await);
    }
    // Tolerate one outlier caused by machine load.
    times.sort_unstable();
    assert!(times[18] < FAIL_FAST_MAX, "{times:?}");
    let started = Instant::now();
    let write = json!({"name": "new", "kind": "manual", "value": "v"});
    expect_unavailable(aws.vault.admin(Method::POST, "/v1/secrets").json(&write).send().await.unwrap()).await;
    assert!(started.elapsed() < FAIL_FAST_MAX, "{:?}", started.elapsed());
    let (status, reason) = aws.readiness().await;
    assert!(status == 503 && reason.contains("KMS is unavailable"), "{status} {reason}");

    // Operations that need no data key still work.
    aws.vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    let token = json!({"name": "bot", "role": "admin"});
    aws.vault.expect(Method::POST, "/v1/tokens", token, 201).await;
    aws.vault.expect(Method::DELETE, "/v1/secrets/read/lately", Value::Null, 204).await;

    let refused = aws.emulator.stats().total();
    aws.emulator.open_port();
    let back = Instant::now();
    until("reads recover", async || (aws.read("not/read").await.status() == 200).then_some(())).await;
    assert!(back.elapsed() < Duration::from_secs(8), "{:?}", back.elapsed());
    assert!(aws.emulator.stats().total() > refused);
    aws.wait_ready().await;
    aws.create("new", "v").await;
}

#[tokio::test]
async fn unresponsive_kms_times_out() {
    let aws = AwsVault::start(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    for number in 0..4 {
        aws.create(&format!("s{number}"), "v").await;
    }
    aws.emulator.stall(ALL_OPERATIONS, Duration::from_secs(60));
    let started = Instant::now();
    let names: Vec<_> = (0..4).map(|number| format!("s{number}")).collect();
    let batch = aws.vault.request(Method::POST, "/v1/batch/secrets").json(&json!({ "names": names }));
    let (one, all) = tokio::join!(aws.read("s0"), batch.send());
    assert_eq!((one.status(), all.unwrap().status()), (503.try_into().unwrap(), 503.try_into().unwrap()));
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "{:?}", started.elapsed());
    // One request may become the circuit breaker's probe and wait for KMS.
    let (one, other) = tokio::join!(aws.expect_unavailable("s1"), aws.expect_unavailable("s2"));
    assert!(one.min(other) < FAIL_FAST_MAX, "the circuit is open: {one:?}, {other:?}");

    aws.emulator.heal();
    until("reads recover", async || (aws.read("s0").await.status() == 200).then_some(())).await;
}

/// Sends 200 concurrent reads while KMS allows 20 calls per second.
#[tokio::test]
async fn throttled_requests_are_retryable() {
    run_alone();
    let aws = AwsVault::start(&[]);
    let names: Vec<_> = (0..200).map(|number| format!("s{number}")).collect();
    for name in &names {
        aws.create(name, name).await;
    }
    aws.emulator.throttle(20);
    let started = Instant::now();
    let responses = join_all(names.iter().map(|name| aws.read(name))).await;
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "{:?}", started.elapsed());
    let mut served = 0;
    for (name, response) in names.iter().zip(responses) {
        if response.status() == 200 {
            assert_eq!(response.json::<Value>().await.unwrap()["value"], **name);
            served += 1;
        } else {
            expect_unavailable(response).await;
        }
    }
    assert!(served >= 20, "{served}");
    assert!(aws.emulator.stats().throttled > 0);
    assert_eq!(
        metric(&aws.vault, "hyperion_vault_kms_circuit_open").await,
        0.0,
        "throttling must not open the circuit"
    );

    // Clients that retry eventually succeed.
    for name in &names {
        until("the read succeeds", async || (aws.read(name).await.status() == 200).then_some(())).await;
    }
}

#[tokio::test]
async fn outage_ttl_extends_cached_reads() {
    let mut vaults = Vec::new();
    for outage_ttl in ["0", "600"] {
        let settings = [("VAULT_DEK_CACHE_TTL_SECS", "1"), ("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", outage_ttl)];
        let aws = AwsVault::start(&settings);
        aws.create("a", "v").await;
        aws.expect_value("a", "v").await;
        aws.emulator.close_port();
        vaults.push(aws);
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    vaults[0].expect_unavailable("a").await;
    vaults[1].expect_value("a", "v").await;

    // Once KMS reports the key as disabled, the cached data key is evicted.
    vaults[1].emulator.disable(&vaults[1].key);
    vaults[1].emulator.open_port();
    until("the read fails", async || (vaults[1].read("a").await.status() == 503).then_some(())).await;
    vaults[1].emulator.close_port();
    assert_eq!(vaults[1].read("a").await.status(), 503);
}

#[tokio::test]
async fn transit_works_while_the_key_of_its_mount_is_cached() {
    let aws = AwsVault::start(&[]);
    let post =
        async |path: &str, body, status| send(&aws.vault, ADMIN, &format!("POST {path}"), body, status).await;
    let plaintext = json!({"plaintext": "aGVsbG8="});
    for path in ["used", "unused"] {
        mount(&aws.vault, path, "transit").await;
    }
    let old = post("used/encrypt/key", plaintext.clone(), 200).await;
    aws.emulator.close_port();
    // After a second, the mount's key comes from the data key cache again.
    tokio::time::sleep(Duration::from_millis(1_100)).await;

    post("unused/encrypt/key", plaintext.clone(), 503).await;
    post("used/keys/key/rotate", json!({}), 200).await;
    let new = post("used/encrypt/key", plaintext.clone(), 200).await;
    assert_eq!(new["data"]["key_version"], 2);
    for encrypted in [old, new] {
        let ciphertext = json!({"ciphertext": encrypted["data"]["ciphertext"]});
        assert_eq!(post("used/decrypt/key", ciphertext, 200).await["data"], plaintext);
    }
}

/// Tokens cannot be verified without KMS. Such requests must fail without counting towards lockout.
#[tokio::test]
async fn recovers_after_starting_without_kms() {
    let mut aws = AwsVault::start(&[("VAULT_AUTH_MAX_FAILURES", "3")]);
    aws.create("a", "v").await;
    assert_eq!(aws.vault.terminate().code(), Some(0));
    aws.emulator.close_port();
    aws.vault.resume();

    for _ in 0..10 {
        let listed = aws.vault.request(Method::GET, "/v1/tokens").bearer_auth(ADMIN).send().await.unwrap();
        assert_eq!(listed.status(), 503, "management");
        expect(aws.vault.request(Method::GET, "/v1/secrets/no/such"), 404).await;
        aws.expect_unavailable("a").await;
    }
    let (status, reason) = aws.readiness().await;
    assert!(status == 503 && reason.contains("KMS"), "{status} {reason}");

    aws.emulator.open_port();
    aws.wait_ready().await;
    until("tokens are accepted again", async || {
        let listed = aws.vault.admin(Method::GET, "/v1/tokens").send().await.unwrap();
        (listed.status() == 200).then_some(())
    })
    .await;
    aws.expect_value("a", "v").await;
}

/// The long variant also waits 10 s for the CRL to expire.
#[tokio::test]
async fn last_crl_is_served_while_the_kms_hangs() {
    let aws = AwsVault::start(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    let vault = &aws.vault;
    mount(vault, "pki", "pki").await;
    let root = json!({"key_type": "ec", "common_name": "Root", "ttl": "24h"});
    send(vault, ADMIN, "POST pki/root/generate/internal", root, 200).await;
    send(vault, ADMIN, "POST pki/config/crl", json!({"expiry": "10s"}), 200).await;
    let fetch = async || vault.request(Method::GET, "/v1/pki/crl/pem").send().await.unwrap();
    let signed = fetch().await.text().await.unwrap();
    aws.emulator.stall(ALL_OPERATIONS, Duration::from_secs(60));
    until("the mount's key has expired", async || {
        assert_eq!(fetch().await.text().await.unwrap(), signed);
        let records = audit_records(vault, "pki.crl_read").await;
        records.iter().any(|record| record["detail"] == "kept copy").then_some(())
    })
    .await;
    if crate::test_env::long() {
        until("the CRL has expired", async || (fetch().await.status() == 503).then_some(())).await;
    }
}
