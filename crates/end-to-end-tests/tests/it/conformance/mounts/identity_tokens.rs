//! The row of identity tokens, which have a fixed mount and are not stored.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::time::Timestamp;
use reqwest::Method;
use serde_json::{Value, json};

use super::pause::{OBSERVATION, restart};
use super::{Cell, Service, person, replace_master_key};
use crate::backup::{backup, restore};
use crate::disk_reserve::{self, DISK_KIB};
use crate::engines::identity_tokens::{configure, is_active, issue, key_set, log_in};
use crate::engines::{send, wait_until};
use crate::small_disk::SmallDisk;
use crate::vault::{ADMIN, Vault, expect};

const TOKENS: &[(&str, &str)] = &[("identity/oidc/token/*", "read")];

pub(super) fn cell(service: Service) -> Cell {
    Cell::Tested(match service {
        Service::AccessReview => |_| Box::pin(access_review()),
        Service::Offboarding => |_| Box::pin(offboarding()),
        Service::RestorePreview => |_| Box::pin(restore_preview()),
        Service::FullDisk => |_| Box::pin(full_disk()),
        Service::Shares => |_| Box::pin(shares()),
        Service::Rewrap => |_| Box::pin(rewrap()),
        Service::Pause => |_| Box::pin(pause()),
    })
}

async fn start(settings: &[(&str, &str)]) -> Vault {
    let vault = Vault::start(settings);
    configure(&vault, "app").await;
    vault
}

async fn access_review() {
    let vault = Vault::start(&[]);
    let token = person(&vault, &[("identity/oidc/token/app", "read"), ("identity/*", "read")]).await;
    let is_allowed = async |role: &str| {
        let question =
            format!("/v1/admin/access?who=userpass/ada&action=read&name=/identity/oidc/token/{role}");
        let finding = vault.expect(Method::GET, &question, Value::Null, 200).await["findings"][0].take();
        let is_explained = finding.to_string().contains("only if it starts with identity/oidc");
        assert_eq!(finding["allowed"], !is_explained, "{finding}");
        !is_explained
    };
    assert!(is_allowed("app").await, "before the first write");
    for (role, status) in [("app", 200), ("other", 403)] {
        configure(&vault, role).await;
        send(&vault, &token, &format!("GET identity/oidc/token/{role}"), Value::Null, status).await;
        assert_eq!(is_allowed(role).await, status == 200, "{role}");
    }
}

async fn offboarding() {
    let mut vault = start(&[("VAULT_CLOCK_JUMP_HOLD_SECS", "0")]).await;
    let token = person(&vault, TOKENS).await;
    let held = issue(&vault, &token, "app").await;
    let items = async |vault: &Vault, step: &str| {
        let report = vault
            .expect(Method::POST, &format!("/v1/admin/people/{step}"), json!({"name": "ada"}), 200)
            .await;
        let all = report["exposure"]["items"].as_array().unwrap().iter();
        Vec::from_iter(all.filter(|item| item["id"] == "/identity/oidc/role/app").cloned())
    };
    let [item] = &items(&vault, "offboard").await[..] else { panic!("the token is not listed") };
    assert_eq!([&item["state"], &item["step"]], ["current", "manual"]);
    assert!(item["advice"].as_str().unwrap().contains("withdraw_all=true"), "{item}");
    let claims = URL_SAFE_NO_PAD.decode(held.split('.').nth(1).unwrap()).unwrap();
    let expiry = serde_json::from_slice::<Value>(&claims).unwrap()["exp"].as_u64().unwrap();
    assert_eq!(item["valid_until"], rfc3339(Timestamp::from_unix_ms(expiry * 1_000)));
    send(&vault, &token, "GET identity/oidc/token/app", Value::Null, 403).await;
    assert!(!is_active(&vault, &held).await);
    send(&vault, ADMIN, "DELETE identity/oidc/role/app", Value::Null, 204).await;
    assert_eq!(items(&vault, "clean-up").await.len(), 1);
    restart(&mut vault, false);
    wait_until("the token has expired", async || items(&vault, "clean-up").await.is_empty()).await;
}

async fn restore_preview() {
    let vault = start(&[]).await;
    let token = log_in(&vault, "ada", TOKENS).await;
    let file = backup(&vault).await;
    send(&vault, ADMIN, "DELETE identity/oidc/role/app", Value::Null, 204).await;
    configure(&vault, "newer").await;
    let newer = issue(&vault, &token, "newer").await;
    let plan: Value = restore(&vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    let names = |effect: &str| {
        let kinds = plan["kinds"].as_array().unwrap().iter();
        let all = kinds.flat_map(|each| each["difference"][effect]["names"].as_array().unwrap());
        json!(Vec::from_iter(all.filter(|name| name.as_str().unwrap().contains("identity/oidc"))))
    };
    assert_eq!(
        [names("added"), names("removed")],
        [json!(["identity/oidc:app"]), json!(["identity/oidc:newer"])]
    );
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    let token = log_in(&vault, "bob", TOKENS).await;
    send(&vault, &token, "GET identity/oidc/token/newer", Value::Null, 400).await;
    assert!(is_active(&vault, &newer).await && is_active(&vault, &issue(&vault, &token, "app").await).await);
}

async fn full_disk() {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let vault = disk_reserve::start(&disk);
    configure(&vault, "app").await;
    let token = log_in(&vault, "ada", TOKENS).await;
    disk_reserve::leave(&vault, &disk, 16 << 20).await;
    send(&vault, ADMIN, "POST identity/oidc/key/new", json!({"algorithm": "EdDSA"}), 503).await;
    send(&vault, ADMIN, "POST identity/oidc/key/app/rotate", json!({}), 204).await;
    issue(&vault, &token, "app").await;
    wait_until("only removals are served", async || {
        disk.leave(3 << 20);
        vault.admin(Method::GET, "/v1/admin/usage").send().await.unwrap().status() == 503
    })
    .await;
    for item in ["role", "key"] {
        send(&vault, ADMIN, &format!("DELETE identity/oidc/{item}/app"), Value::Null, 204).await;
    }
}

async fn shares() {
    let vault = start(&[("VAULT_OWNER_MAX_ONE_TIME_BYTES", "4096")]).await;
    let greedy = log_in(&vault, "ada", TOKENS).await;
    let other = log_in(&vault, "bob", TOKENS).await;
    let mut statuses = Vec::new();
    for token in [&greedy; 6].into_iter().chain([&other]) {
        let request =
            vault.request(Method::GET, "/v1/identity/oidc/token/app").header("x-vault-token", token);
        statuses.push(request.header("x-vault-wrap-ttl", "1h").send().await.unwrap().status());
    }
    statuses.dedup();
    assert_eq!(statuses, [200, 400, 200]);
}

async fn rewrap() {
    let mut vault = start(&[]).await;
    let token = log_in(&vault, "ada", TOKENS).await;
    let before = issue(&vault, &token, "app").await;
    replace_master_key(&mut vault);
    let replace =
        vault.admin(Method::POST, "/v1/admin/kms/keys/replace").json(&json!({"mount": "identity/oidc"}));
    expect(replace, 202).await;
    assert!(is_active(&vault, &before).await && is_active(&vault, &issue(&vault, &token, "app").await).await);
}

async fn pause() {
    let mut vault = start(&[]).await;
    let before = key_set(&vault).await;
    restart(&mut vault, true);
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(key_set(&vault).await, before);
    restart(&mut vault, false);
    wait_until("the key is rotated", async || key_set(&vault).await != before).await;
}
