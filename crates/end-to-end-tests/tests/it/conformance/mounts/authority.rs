//! The rows of the engines that issue certificates. They have no secret that can be read back.

mod purge;
mod records;

use hyperion_vault_fixtures::faketime;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::{Cell, Service, person, replace_master_key};
use crate::backup::{backup, restore};
use crate::disk_reserve::{self, DISK_KIB};
use crate::engines::{mount, send, wait_until};
use crate::small_disk::SmallDisk;
use crate::vault::{ADMIN, Vault, expect};
use crate::web_ui::tab::Tab;

pub(super) fn cell(service: Service) -> Cell {
    match service {
        Service::AccessReview => Cell::Tested(|kind| Box::pin(access_review(kind))),
        Service::Offboarding => Cell::Tested(|kind| Box::pin(offboarding(kind))),
        Service::RestorePreview => Cell::Tested(|kind| Box::pin(restore_preview(kind))),
        Service::FullDisk => Cell::Tested(|kind| Box::pin(full_disk(kind))),
        Service::Shares => Cell::Tested(|kind| Box::pin(shares(kind))),
        Service::Rewrap => Cell::Tested(|kind| Box::pin(rewrap(kind))),
        Service::Pause => Cell::Inapplicable("it changes no outside system"),
    }
}

/// A mount at `team/` with the role `web`.
struct Ca {
    vault: Vault,
    kind: &'static str,
}

impl Ca {
    async fn mount(vault: Vault, kind: &'static str) -> Ca {
        mount(&vault, "team", kind).await;
        let ca = Ca { vault, kind };
        ca.add_issuer("first").await;
        ca.set_role("web", "first").await;
        ca
    }

    async fn admin(&self, line: &str, body: Value) -> Value {
        let (method, path) = line.split_once(' ').unwrap();
        let response = self
            .vault
            .admin(method.parse().unwrap(), &format!("/v1/{path}"))
            .json(&body)
            .send()
            .await
            .unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{} {line}: {text}", self.kind);
        serde_json::from_str(&text).unwrap_or_default()
    }

    async fn add_issuer(&self, name: &str) {
        let path = if self.kind == "ssh" { "issuers/import" } else { "issuers/generate/root/internal" };
        let body = json!({"key_type": "ec", "issuer_name": name, "common_name": name, "ttl": "365d"});
        self.admin(&format!("POST team/{path}"), body).await;
    }

    async fn set_role(&self, name: &str, issuer: &str) {
        let body = match self.kind {
            "ssh" => {
                json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*", "issuer_ref": issuer})
            }
            _ => json!({"key_type": "ec", "allow_any_name": true, "ttl": "1h", "issuer_ref": issuer}),
        };
        self.admin(&format!("POST team/roles/{name}"), body).await;
    }

    fn request(&self, token: &str, role: &str) -> RequestBuilder {
        let body = match self.kind {
            "ssh" => json!({"key_type": "ed25519", "valid_principals": "deploy"}),
            _ => json!({"common_name": "shop.example.test"}),
        };
        self.vault
            .request(Method::POST, &format!("/v1/team/issue/{role}"))
            .header("x-vault-token", token)
            .json(&body)
    }

    /// Returns the serial number.
    async fn issue(&self, token: &str) -> String {
        expect(self.request(token, "web"), 200).await["data"]["serial_number"].as_str().unwrap().to_owned()
    }

    async fn revoke(&self, serial: &str) {
        self.admin("POST team/revoke", json!({"serial_number": serial})).await;
    }

    /// Looks in the list that relying parties fetch.
    async fn is_revoked(&self, serial: &str) -> bool {
        let path = if self.kind == "ssh" { "/v1/team/krl" } else { "/v1/team/issuer/first/crl/der" };
        let list = self.vault.request(Method::GET, path).send().await.unwrap().error_for_status().unwrap();
        hex::encode(list.bytes().await.unwrap()).contains(&serial.replace(':', ""))
    }

    async fn expect_revoked(&self, serial: &str) {
        wait_until("the revocation is published", async || self.is_revoked(serial).await).await;
    }

    async fn restore(&self, file: &str) {
        assert_eq!(restore(&self.vault, "?other_cluster=true", file.to_owned()).await.status(), 204);
    }

    async fn recover(&self) {
        let deleted = self.admin("LIST sys/deleted-mounts", Value::Null).await;
        self.admin(
            &format!("POST sys/deleted-mounts/{}", deleted["data"]["keys"][0].as_str().unwrap()),
            json!({}),
        )
        .await;
    }

    fn restart_at(&mut self, offset: &str) {
        self.vault.set("VAULT_CLOCK_JUMP_HOLD_SECS", "0");
        self.vault.terminate();
        for (name, value) in
            faketime::environment(offset).expect("faketime is not installed: run `cargo xtask setup`")
        {
            self.vault.set(name, &value);
        }
        self.vault.resume();
    }
}

async fn access_review(kind: &'static str) {
    let ca = Ca::mount(Vault::start(&[]), kind).await;
    let token = person(&ca.vault, &[("team/issue/web", "update")]).await;
    for (role, status) in [("web", 200), ("other", 403)] {
        expect(ca.request(&token, role), status).await;
        let question = format!("GET admin/access?who=userpass/ada&action=update&name=/team/issue/{role}");
        let answer = ca.admin(&question, Value::Null).await;
        assert_eq!(answer["findings"][0]["allowed"], status == 200, "{kind}: {answer}");
    }
}

async fn offboarding(kind: &'static str) {
    let ca = Ca::mount(Vault::start(&[]), kind).await;
    let token = person(&ca.vault, &[("team/issue/web", "update")]).await;
    let (own, other, is_personal) = (ca.issue(&token).await, ca.issue(ADMIN).await, kind == "ssh");
    ca.revoke(&ca.issue(&token).await).await;
    ca.admin("DELETE sys/mounts/team", Value::Null).await;
    let report = ca.admin("POST admin/people/offboard", json!({"name": "ada"})).await;
    ca.recover().await;
    assert_eq!(report["revoked_certificates"], u64::from(is_personal), "{report}");
    assert_eq!((ca.is_revoked(&own).await, ca.is_revoked(&other).await), (is_personal, false), "{kind}");
    let listed = Vec::from_iter(
        report["exposure"]["items"].as_array().unwrap().iter().filter(|item| item["state"] == "current"),
    );
    assert_eq!(listed.len(), usize::from(!is_personal), "{report}");
    for item in listed {
        assert_eq!(item["kind"], "pki certificate for shop.example.test");
        let named = ca.admin(&format!("GET {}", &item["id"].as_str().unwrap()[1..]), Value::Null).await;
        assert_eq!(named["data"], ca.admin(&format!("GET team/cert/{own}"), Value::Null).await["data"]);
    }
}

/// An older backup returns to its cluster, and a newer one reaches a standby that has the older one.
async fn restore_preview(kind: &'static str) {
    let (ca, standby) = (Ca::mount(Vault::start(&[]), kind).await, Ca { vault: Vault::start(&[]), kind });
    let (serial, older) = (ca.issue(ADMIN).await, backup(&ca.vault).await);
    standby.restore(&older).await;
    assert!(!standby.is_revoked(&serial).await, "{kind}");
    ca.revoke(&serial).await;
    ca.add_issuer("second").await;
    ca.set_role("newer", "second").await;
    ca.expect_revoked(&serial).await;
    standby.restore(&backup(&ca.vault).await).await;
    standby.expect_revoked(&serial).await;
    expect(standby.request(ADMIN, "newer"), 200).await;

    let plan: Value = restore(&ca.vault, "?dry_run=true", older.clone()).await.json().await.unwrap();
    let removed = plan["kinds"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|each| each["difference"]["removed"]["names"].as_array().unwrap());
    assert_eq!(Vec::from_iter(removed), [&json!("team:newer")], "{plan}");
    ca.restore(&older).await;
    assert!(ca.is_revoked(&serial).await, "{kind}");
    expect(ca.request(ADMIN, "newer"), 400).await;
    ca.set_role("web", "second").await;
    ca.issue(ADMIN).await;
}

async fn full_disk(kind: &'static str) {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let ca = Ca::mount(disk_reserve::start(&disk), kind).await;
    let serials = [ca.issue(ADMIN).await, ca.issue(ADMIN).await];
    disk_reserve::leave(&ca.vault, &disk, 16 << 20).await;
    expect(ca.request(ADMIN, "web"), 503).await;
    ca.revoke(&serials[0]).await;
    ca.expect_revoked(&serials[0]).await;
    wait_until("only removals are served", async || {
        disk.leave(3 << 20);
        ca.vault.admin(Method::GET, "/v1/admin/usage").send().await.unwrap().status() == 503
    })
    .await;
    ca.revoke(&serials[1]).await;
}

async fn shares(kind: &'static str) {
    let ca = Ca::mount(Vault::start(&[("VAULT_OWNER_MAX_ONE_TIME_BYTES", "8192")]), kind).await;
    let (greedy, mut statuses) = (person(&ca.vault, &[("team/issue/web", "update")]).await, Vec::new());
    for token in [greedy.as_str(); 6].into_iter().chain([ADMIN]) {
        statuses
            .push(ca.request(token, "web").header("x-vault-wrap-ttl", "1h").send().await.unwrap().status());
    }
    statuses.dedup();
    assert_eq!(statuses, [200, 400, 200], "{kind}");
}

async fn rewrap(kind: &'static str) {
    let mut ca = Ca::mount(Vault::start(&[]), kind).await;
    replace_master_key(&mut ca.vault);
    ca.issue(ADMIN).await;
}

/// Regression test: a mount that a restore had disabled was purged after 30 days, with keys that no backup had.
#[tokio::test]
async fn mount_that_a_restore_disables_keeps_its_keys() {
    for (kind, is_path_taken) in [("pki", true), ("ssh", false)] {
        let vault = Vault::start(&[]);
        mount(&vault, "team", "kv").await;
        let with_other_mount = backup(&vault).await;
        send(&vault, ADMIN, "POST sys/remount", json!({"from": "team", "to": "kv"}), 200).await;
        let mut ca = Ca::mount(vault, kind).await;
        ca.admin("DELETE sys/mounts/team", Value::Null).await;
        let while_disabled = backup(&ca.vault).await;
        ca.recover().await;
        ca.add_issuer("second").await;
        ca.restore(if is_path_taken { &with_other_mount } else { &while_disabled }).await;
        ca.restart_at("+40d");
        if is_path_taken {
            ca.admin("POST sys/remount", json!({"from": "team", "to": "kv"})).await;
        }
        ca.recover().await;
        ca.set_role("web", "second").await;
        ca.issue(ADMIN).await;
    }
}

#[tokio::test]
async fn expiring_issuer_raises_an_alert_until_it_is_replaced() {
    let mut ca = Ca::mount(Vault::start(&[]), "pki").await;
    ca.admin("POST team/roles/long", json!({"max_ttl": "90d"})).await;
    ca.restart_at("+250d");
    let reports = async |count: u8| {
        let metrics = ca.vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
        metrics.contains(&format!("hyperion_vault_issuers_expiring {count}\n"))
    };
    wait_until("the metric reports the issuer", async || reports(1).await).await;
    let mut tab = Tab::admin(&ca.vault).await;
    tab.open("/ui/health").await.shows("The issuer first");
    let cluster = ca.vault.admin(Method::GET, "/v1/admin/cluster").send().await.unwrap();
    let warning = cluster.headers()["x-vault-warning"].to_str().unwrap();
    assert!(warning.contains("the role long would outlast it in 25 days"), "{warning}");
    ca.add_issuer("second").await;
    ca.set_role("web", "second").await;
    ca.admin("POST team/config/issuers", json!({"default": "second"})).await;
    tab.open("/ui/health").await.lacks("The issuer");
    assert!(reports(0).await);

    let early = json!({"key_type": "ec", "issuer_name": "early", "common_name": "early",
        "not_before": "2090-01-01T00:00:00Z", "not_after": "2091-01-01T00:00:00Z"});
    ca.admin("POST team/root/generate/internal", early).await;
    ca.set_role("web", "early").await;
    tab.open("/ui/health").await.shows("is not valid yet, but the role web depends on it");
    assert!(reports(1).await);
}
