//! The rows of KV and the secrets engines. Each check compares what a service reports with what then happens.

mod authority;
mod aws;
mod identity_tokens;
mod pause;
mod sample;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};

use self::sample::Sample;
use super::{Cell, Service};
use crate::backup::{backup, restore};
use crate::disk_reserve::{self, DISK_KIB};
use crate::engines::{registered, send, token_with, wait_until};
use crate::small_disk::SmallDisk;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, MASTER_KEY, Vault, expect};

pub(super) fn kinds() -> Vec<&'static str> {
    ["kv"].into_iter().chain(registered().iter().map(|engine| engine.kind())).collect()
}

pub(super) fn cell(kind: &str, service: Service) -> Option<Cell> {
    if matches!(kind, "pki" | "ssh") {
        return Some(authority::cell(service));
    }
    if kind == "identity-tokens" {
        return Some(identity_tokens::cell(service));
    }
    sample::paths(kind)?;
    Some(match (service, kind) {
        (Service::AccessReview, _) => Cell::Tested(|kind| Box::pin(access_review(kind))),
        (Service::Offboarding, "aws") => Cell::Tested(|_| Box::pin(aws::offboarding())),
        (Service::Pause, "aws") => Cell::Tested(|_| Box::pin(aws::pause())),
        (Service::Offboarding, _) => Cell::Tested(|kind| Box::pin(offboarding(kind))),
        (Service::RestorePreview, _) => Cell::Tested(|kind| Box::pin(restore_preview(kind))),
        (Service::FullDisk, _) => Cell::Tested(|kind| Box::pin(full_disk(kind))),
        (Service::Shares, _) => Cell::Tested(|kind| Box::pin(shares(kind))),
        (Service::Rewrap, _) => Cell::Tested(|kind| Box::pin(rewrap(kind))),
        (Service::Pause, "kv") => Cell::Tested(|_| Box::pin(pause::rotation_target())),
        (Service::Pause, "transit") => Cell::Tested(|_| Box::pin(pause::key_rotation())),
        (Service::Pause, "database") => Cell::Tested(|_| Box::pin(pause::accounts())),
        (Service::Pause, "totp") => Cell::Inapplicable("it has no deadlines and connects to nothing"),
        (Service::Pause, _) => return None,
    })
}

/// Logs in the user `ada`, who has only these rules.
async fn person(vault: &Vault, rules: &[(&str, &str)]) -> String {
    const PASSWORD: &str = "correct horse battery";
    token_with(vault, "staff", rules).await;
    send(vault, ADMIN, "POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    let user = json!({"password": PASSWORD, "token_policies": "staff"});
    send(vault, ADMIN, "POST auth/userpass/users/ada", user, 204).await;
    let login =
        vault.request(Method::POST, "/v1/auth/userpass/login/ada").json(&json!({"password": PASSWORD}));
    expect(login, 200).await["auth"]["client_token"].as_str().unwrap().to_owned()
}

async fn access_review(kind: &'static str) {
    let sample = Sample::start(kind, &["granted", "other"]).await;
    let token = person(&sample.vault, &[(&sample.secret_path("granted"), "read")]).await;
    for (name, is_allowed) in [("granted", true), ("other", false)] {
        assert_eq!(sample.secret(&token, name).await.is_some(), is_allowed, "{kind} {name}");
        let full_path = sample.secret_path(name).replace("/data/", "/");
        let question = format!("/v1/admin/access?who=userpass/ada&action=read&name=/{full_path}");
        let answer = sample.vault.expect(Method::GET, &question, Value::Null, 200).await;
        assert_eq!(answer["findings"][0]["allowed"], is_allowed, "{kind}: {answer}");
    }
}

async fn offboarding(kind: &'static str) {
    let sample = Sample::start(kind, &["other"]).await;
    let token = person(&sample.vault, &[("team/*", "create read update")]).await;
    assert!(sample.create(&token, "known").await.is_success(), "{kind}");
    let seen = sample.secret(&token, "known").await.unwrap();
    let post = async |step: &str, body: Value| {
        sample.vault.expect(Method::POST, &format!("/v1/admin/people/{step}"), body, 200).await["exposure"]
            .take()
    };
    let current = |exposure: &Value| {
        Vec::from_iter(
            exposure["items"].as_array().unwrap().iter().filter(|item| item["state"] == "current").cloned(),
        )
    };
    let exposure = post("offboard", json!({"name": "ada"})).await;
    assert_eq!(sample.secret(&token, "known").await, None, "{kind}");
    let [item] = &current(&exposure)[..] else { panic!("{kind}: {exposure}") };
    let id = item["id"].as_str().unwrap();
    assert!(id.starts_with("/team/") && id.ends_with("/known"), "{kind}: {item}");
    assert_eq!(item["step"], sample.paths.remedy, "{kind}: {item}");
    if item["step"] == "rotate" {
        // Within one second, the order of a read and a rotation is unknown.
        tokio::time::sleep(std::time::Duration::from_millis(1_100)).await;
        post("clean-up", json!({"name": "ada", "confirm": exposure["plan"]})).await;
        assert_ne!(sample.secret(ADMIN, "known").await.unwrap(), seen, "{kind}");
    } else {
        sample.remove("known").await;
    }
    let exposure = post("clean-up", json!({"name": "ada"})).await;
    assert!(current(&exposure).is_empty(), "{kind}: {exposure}");
}

async fn restore_preview(kind: &'static str) {
    let sample = Sample::start(kind, &["older"]).await;
    let (secret, file) = (sample.secret(ADMIN, "older").await.unwrap(), backup(&sample.vault).await);
    sample.remove("older").await;
    assert!(sample.create(ADMIN, "newer").await.is_success(), "{kind}");
    let plan: Value = restore(&sample.vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    let announces = |effect: &str, name: &str| {
        plan["kinds"]
            .as_array()
            .unwrap()
            .iter()
            .any(|each| each["difference"][effect]["names"].to_string().contains(name))
    };
    assert_eq!(restore(&sample.vault, "", file).await.status(), 204);
    assert!(announces("added", "older"), "{kind}: {plan}");
    assert_eq!(sample.secret(ADMIN, "older").await, Some(secret), "{kind}");
    assert_eq!(
        announces("removed", "newer"),
        sample.secret(ADMIN, "newer").await.is_none(),
        "{kind}: {plan}"
    );
}

async fn full_disk(kind: &'static str) {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let sample = Sample::mount(disk_reserve::start(&disk), kind, &["old"]).await;
    disk_reserve::leave(&sample.vault, &disk, 16 << 20).await;
    assert_eq!(sample.create(ADMIN, "new").await, 503, "{kind}");
    // Credentials from AWS need a new lease.
    let secret = if kind == "aws" { Value::Null } else { sample.secret(ADMIN, "old").await.unwrap() };
    if kind == "totp" {
        let validated = send(&sample.vault, ADMIN, "POST team/code/old", json!({"code": secret}), 200).await;
        assert_eq!(validated["data"]["valid"], true);
    }
    wait_until("only removals are served", async || {
        disk.leave(3 << 20);
        sample.vault.admin(Method::GET, "/v1/admin/usage").send().await.unwrap().status() == 503
    })
    .await;
    sample.remove("old").await;
}

/// Every mount can produce wrapped responses, which count towards the share of their owner.
async fn shares(kind: &'static str) {
    let vault = Vault::start(&[("VAULT_OWNER_MAX_ONE_TIME_BYTES", "4096")]);
    let sample = Sample::mount(vault, kind, &["shared"]).await;
    let path = sample.secret_path("shared");
    let greedy = person(&sample.vault, &[(&path, "read")]).await;
    for (token, status) in [(&*greedy, 200), (&greedy, 200), (&greedy, 400), (ADMIN, 200)] {
        let request =
            sample.vault.request(Method::GET, &format!("/v1/{path}")).header("x-vault-token", token);
        expect(request.header("x-vault-wrap-ttl", "1h"), status).await;
    }
}

async fn rewrap(kind: &'static str) {
    let mut sample = Sample::start(kind, &["kept"]).await;
    let before = sample.secret(ADMIN, "kept").await.unwrap();
    replace_master_key(&mut sample.vault);
    assert_eq!(sample.secret(ADMIN, "kept").await, Some(before), "{kind}");
}

fn replace_master_key(vault: &mut Vault) {
    vault.terminate();
    vault.set("VAULT_LOCAL_MASTER_KEY", &STANDARD.encode([9; 32]));
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.resume();
    expect_code(&run(vault, &["kms", "rewrap"]), 0, "");
    vault.terminate();
    vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
    vault.resume();
}
