//! Problems that come from what an admin has done or left undone.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::problem::Code;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_fixtures::age::AgeKey;
use hyperion_vault_fixtures::webhook::Receiver;
use hyperion_vault_platform::SystemClock;
use serde_json::{Value, json};

use super::announced;
use super::stage::Stage;
use crate::backup::{backup, put, restore};
use crate::engines::mount;
use crate::own_credentials::serve;
use crate::terminal::{expect_code, run};
use crate::test_env::long;

pub(super) async fn unfinished_setup() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.set("VAULT_READ_AUTH", "none");
    // Keeps the recovery copies incomplete for long enough.
    stage.set("VAULT_KMS_REWRAP_MAX_PER_SEC", "1");
    stage.start().await;
    for number in 0..if long() { 120 } else { 40 } {
        put(stage.vault(), &format!("secret-{number}"), "v").await;
    }
    let risks = [Code::NoBackup, Code::NoRecoveryKey, Code::TokenlessReads];
    stage.begins(&risks.map(|code| (code, "cluster"))).await;
    stage.outlasts(&risks).await;

    stage.run_fix(Code::NoBackup, "");
    stage.outlasts(&[Code::NoRecoveryKey, Code::TokenlessReads]).await;
    stage.advises(Code::TokenlessReads, "VAULT_READ_AUTH=token");
    stage.set("VAULT_READ_AUTH", "token");
    stage.advises(Code::NoRecoveryKey, "VAULT_RECOVERY_RECIPIENTS");
    let key = AgeKey::generate(&stage.vault().home().join("recovery.key"));
    stage.set("VAULT_RECOVERY_RECIPIENTS", &key.recipient);
    stage.restart(1).await;
    stage.begins(&[(Code::RecoveryIncomplete, "cluster")]).await;
    stage.outlasts(&[Code::RecoveryIncomplete]).await;
    let tokens = stage.call("GET tokens", Value::Null).await;
    expect_code(
        &run(stage.vault(), &["token", "revoke", tokens[0]["name"].as_str().unwrap(), "--yes"]),
        0,
        "",
    );
    stage.begins(&[(Code::NoAdmin, "cluster")]).await;
    stage.outlasts(&[Code::NoAdmin]).await;
    stage.ends(&risks).await;

    stage.advises(Code::RecoveryIncomplete, "The leader adds the copies");
    stage.set("VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
    stage.advises(Code::NoAdmin, "VAULT_BOOTSTRAP_TOKEN");
    stage.set("VAULT_BOOTSTRAP_TOKEN", "hvt_the-second-bootstrap-token-of-this-test");
    stage.restart(1).await;
    stage.ends(&[Code::RecoveryIncomplete, Code::NoAdmin]).await;
    stage
}

pub(super) async fn neglect() -> Stage {
    let mut stage = Stage::prepare(1);
    let backups = stage.vault().home().join("backups");
    fs::write(&backups, "not a directory").unwrap();
    stage.set("VAULT_BACKUP_DIR", backups.to_str().unwrap());
    stage.set("VAULT_BACKUP_INTERVAL_SECS", "1");
    stage.set("VAULT_OWNER_MAX_SECRET_IDS", "1");
    stage.start().await;
    let chat = Receiver::start();
    chat.respond_with(500);
    stage.add_webhook("chat", &chat).await;
    let next_week = rfc3339(SystemClock.now().plus(Seconds::new(7 * 86_400)));
    for (name, date) in [("soon", next_week.split('T').next().unwrap()), ("past", "2020-01-01")] {
        put(stage.vault(), name, "v").await;
        stage.call(&format!("PUT secrets/{name}"), json!({"expires": {"": date}})).await;
    }
    mount(stage.vault(), "pki", "pki").await;
    stage.call("POST sys/mounts/pki/tune", json!({"max_lease_ttl": "3650d"})).await;
    use_new_issuer(&stage, "old", "1h").await;
    stage.call("POST pki/roles/web", json!({"ttl": "24h", "max_ttl": "24h"})).await;
    let early = json!({"key_type": "ec", "issuer_name": "early", "common_name": "early",
        "not_before": "2090-01-01T00:00:00Z", "not_after": "2091-01-01T00:00:00Z"});
    stage.call("POST pki/root/generate/internal", early).await;
    stage.call("POST pki/roles/mail", json!({"issuer_ref": "early"})).await;
    stage.call("POST sys/auth/approle", json!({"type": "approle"})).await;
    stage.call("POST auth/approle/role/ci", json!({})).await;
    let secret_id = stage.call("POST auth/approle/role/ci/secret-id", json!({})).await;
    stage.call("POST sys/auth/kubernetes", json!({"type": "kubernetes"})).await;
    assert_eq!(log_in_as_pod(&stage, "expired").await, 503);
    let any =
        json!({"bound_service_account_names": "*", "bound_service_account_namespaces": "*", "policies": "a"});
    stage.call("POST auth/kubernetes/role/any", any).await;
    let problems = [
        (Code::LoginRoleOpen, "auth/kubernetes/role/any"),
        (Code::SecretExpiring, "/secret/soon"),
        (Code::SecretExpired, "/secret/past"),
        (Code::IssuerExpiring, "/pki/issuer/old"),
        (Code::IssuerInvalid, "/pki/issuer/early"),
        (Code::QuotaNearlyUsed, "secret"),
        (Code::LoginsFailing, "kubernetes"),
        (Code::NotificationsFailing, "chat"),
        (Code::BackupFailing, "backups"),
    ];
    stage.begins(&problems).await;
    stage.outlasts(&problems.map(|(code, _)| code)).await;

    expect_problems_to_follow_moves(&mut stage).await;

    stage.advises(Code::BackupFailing, "Repair the destination");
    fs::remove_file(&backups).unwrap();
    stage.advises(Code::NotificationsFailing, "Repair the receiver");
    chat.respond_with(200);
    for code in [
        Code::SecretExpiring,
        Code::SecretExpired,
        Code::NotificationsFailing,
        Code::QuotaNearlyUsed,
        Code::LoginsFailing,
    ] {
        stage.run_fix(code, "");
    }
    stage.advises(Code::IssuerExpiring, "Create a new issuer");
    use_new_issuer(&stage, "new", "3000d").await;
    stage.advises(Code::IssuerInvalid, "in roles");
    stage.call("POST pki/roles/mail", json!({"issuer_ref": "new", "max_ttl": "24h"})).await;
    stage.advises(Code::QuotaNearlyUsed, "free what it holds");
    stage
        .call(
            "POST auth/approle/role/ci/secret-id/destroy",
            json!({"secret_id": secret_id["data"]["secret_id"]}),
        )
        .await;
    stage.run_fix(Code::LoginRoleOpen, "");
    stage.call("POST auth/kubernetes/role/any", json!({"bound_service_account_namespaces": "prod"})).await;
    stage.advises(Code::LoginsFailing, "log in once");
    assert_eq!(log_in_as_pod(&stage, "valid").await, 200);
    stage.ends(&problems.map(|(code, _)| code)).await;
    stage
}

async fn expect_problems_to_follow_moves(stage: &mut Stage) {
    stage.call("POST sys/remount", json!({"from": "pki", "to": "ca"})).await;
    expect_code(&run(stage.vault(), &["secret", "mv", "past", "moved"]), 0, "");
    stage.begins(&[(Code::IssuerInvalid, "/ca/issuer/early"), (Code::SecretExpired, "/secret/moved")]).await;
    assert!(announced(&stage.webhook).contains(&(Code::SecretExpired, "/secret/past".to_owned())));
    assert!(!stage.call("GET admin/problems", Value::Null).await["problems"].to_string().contains("/pki/"));
    assert!(announced(&stage.webhook).contains(&(Code::IssuerInvalid, "/pki/issuer/early".to_owned())));
    stage.call("POST sys/remount", json!({"from": "ca", "to": "pki"})).await;
}

pub(super) async fn use_new_issuer(stage: &Stage, name: &str, ttl: &str) {
    let root = json!({"common_name": name, "issuer_name": name, "key_type": "ec", "ttl": ttl});
    stage.call("POST pki/root/generate/internal", root).await;
    stage.call("POST pki/config/issuers", json!({"default": name})).await;
}

/// Gives the vault this token for an API server that accepts only `valid`, and returns the status of a login.
async fn log_in_as_pod(stage: &Stage, reviewer_token: &str) -> u16 {
    const ACCOUNT: &str = "system:serviceaccount:prod:shop";
    let review = json!({"status": {"authenticated": true, "user": {"username": ACCOUNT, "uid": "7"}}});
    let host =
        serve(move |token| (if token == "Bearer valid" { 201 } else { 401 }, review.to_string())).await;
    let config =
        json!({"kubernetes_host": host, "token_reviewer_jwt": reviewer_token, "disable_local_ca_jwt": true});
    stage.call("POST auth/kubernetes/config", config).await;
    let role = json!({"bound_service_account_names": "shop", "bound_service_account_namespaces": "prod"});
    stage.call("POST auth/kubernetes/role/shop", role).await;
    let parts = [json!({"alg": "RS256"}), json!({"sub": ACCOUNT}), json!("signature")];
    let jwt = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    stage.attempt("POST auth/kubernetes/login", json!({"role": "shop", "jwt": jwt})).await.0
}

pub(super) async fn restores() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.start().await;
    stage.add_heartbeat().await;
    let without_changes = backup(stage.vault()).await;
    let changes = Receiver::start();
    let settings = json!({"url": changes.url(), "format": "webhook", "changes": "/secret/"});
    stage.call("PUT admin/notifications/changes", settings).await;
    assert_eq!(restore(stage.vault(), "", backup(stage.vault()).await).await.status(), 204);
    stage.issue_token().await;
    stage.begins(&[(Code::NotificationsLost, "changes")]).await;
    stage.outlasts(&[Code::NotificationsLost]).await;
    stage.run_fix(Code::NotificationsLost, "");
    stage.ends(&[Code::NotificationsLost]).await;

    stage.cluster.kill(1);
    stage.cluster.wipe(1);
    stage.cluster.start_node(1).await;
    assert_eq!(restore(stage.vault(), "", without_changes).await.status(), 204);
    stage.issue_token().await;
    stage.accept_risks().await;
    let pauses = [Code::NotificationsPaused, Code::EnginesPaused];
    stage.stops_heartbeat(&pauses).await;
    stage.outlasts(&pauses).await;
    pauses.into_iter().for_each(|code| stage.run_fix(code, "--yes"));
    stage.ends(&pauses).await;
    stage.expect_heartbeat().await;
    stage
}
