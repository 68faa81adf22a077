//! The rows of the auth methods. Each check compares what the host reports with real logins.

mod samples;
mod sts;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use hyperion_vault_auth::{Purpose, Route, Verb};
use hyperion_vault_server::auth_methods::registered;
use serde_json::{Value, json};

use super::{Cell, Service};
use crate::authenticator::{answer, code};
use crate::backup::{backup, restore};
use crate::disk_reserve::{DISK_KIB, leave};
use crate::engines::{send, token_with, wait_until};
use crate::small_disk::SmallDisk;
use crate::usage::metric;
use crate::vault::MASTER_KEY;
use samples::Sample;

const NONE: Value = Value::Null;
const READ: &str = "GET secret/data/allowed";
const NEW_KEY: &str = "YW5vdGhlciBrZXkgb2YgMzIgYnl0ZXMgZXhhY3RseSE=";

/// Returns one type of each method.
pub(super) fn kinds() -> Vec<&'static str> {
    registered().iter().map(|method| method.declaration().types.last().unwrap().0).collect()
}

pub(super) fn cell(kind: &str, service: Service) -> Option<Cell> {
    samples::KINDS.contains(&kind).then_some(match service {
        Service::AccessReview => Cell::Tested(|kind| Box::pin(access_review(kind))),
        Service::Offboarding => Cell::Tested(|kind| Box::pin(offboarding(kind))),
        Service::RestorePreview => Cell::Tested(|kind| Box::pin(restore_preview(kind))),
        Service::FullDisk => Cell::Tested(|kind| Box::pin(full_disk(kind))),
        Service::Shares => Cell::Tested(|kind| Box::pin(shares(kind))),
        Service::Rewrap => Cell::Tested(|kind| Box::pin(rewrap(kind))),
        Service::Pause => Cell::Inapplicable("a login changes no account or credential in another system"),
    })
}

async fn access_review(kind: &'static str) {
    let (sample, client) = Sample::start(kind, |_| {}).await;
    let who = if sample.directory.is_some() { "m/users/shop" } else { "m/shop" };
    let mut answers = Vec::new();
    for name in ["allowed", "other"] {
        let mut report = sample.admin(&format!("GET admin/access?who={who}&name={name}"), NONE, 200).await;
        answers.push(report["findings"][0]["allowed"].take());
    }
    assert_eq!(answers, [true, false], "{kind}");
    let login = sample.log_in(&client, 200).await;
    sample.with_login(&login, READ, 200).await;
    sample.with_login(&login, "GET secret/data/other", 403).await;
}

/// The person has a password at another mount, and this method is a second way into their entity.
async fn offboarding(kind: &'static str) {
    let (sample, client) = Sample::start(kind, |_| {}).await;
    let login = sample.log_in(&client, 200).await;
    sample.with_login(&login, READ, 200).await;
    sample.admin("POST sys/auth/people", json!({"type": "userpass"}), 204).await;
    sample.admin("POST auth/people/users/ada", json!({"password": "first"}), 204).await;
    let accessor = sample.admin("GET sys/auth/people", NONE, 200).await["data"]["accessor"].take();
    let alias =
        json!({"name": "ada", "mount_accessor": accessor, "canonical_id": login["auth"]["entity_id"]});
    sample.admin("POST identity/entity-alias", alias, 200).await;

    let report = sample.admin("POST admin/people/offboard", json!({"name": "people/ada"}), 200).await;
    assert!(report["revoked_tokens"] == 1 && report["secrets"][0]["name"] == "allowed", "{kind}: {report}");
    sample.log_in(&client, 403).await;
    sample.admin("POST admin/people/enable", json!({"name": "people/ada"}), 204).await;
    sample.with_login(&login, READ, 403).await;
}

async fn restore_preview(kind: &'static str) {
    let (sample, earlier) = Sample::start(kind, |_| {}).await;
    let file = backup(&sample.vault).await;
    let later = sample.add_client("later").await;
    sample.admin(&format!("POST {}", earlier.path), json!({"token_policies": []}), 204).await;
    let login = sample.log_in(&later, 200).await;

    let preview: Value = restore(&sample.vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    let names = ["added", "removed", "changed"].map(|list| &preview["settings"][list]["names"]);
    assert_eq!(json!(names), json!([[], [later.path], [earlier.path]]), "{kind}: {preview}");
    sample.with_login(&login, READ, 200).await;
    assert_eq!(restore(&sample.vault, "", file).await.status(), 204);
    sample.with_login(&login, READ, 403).await;
    match sample.directory {
        Some(_) => sample.with_login(&sample.log_in(&later, 200).await, READ, 403).await,
        None => _ = sample.log_in(&later, 400).await,
    }
    sample.with_login(&sample.log_in(&earlier, 200).await, READ, 200).await;
}

async fn full_disk(kind: &'static str) {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let (sample, client) =
        Sample::start(kind, |vault| std::os::unix::fs::symlink(disk.path(), vault.data_dir()).unwrap()).await;
    let login = sample.log_in(&client, 200).await;
    leave(&sample.vault, &disk, 16 << 20).await;
    let new = sample.client("new");
    sample.admin(&format!("POST {}", new.path), new.role, 503).await;
    sample.log_in(&client, 503).await;
    sample.with_login(&login, "POST auth/token/renew-self", 200).await;
    disk.leave(5 << 20);
    sample.admin(&format!("POST {}", client.path), json!({"token_policies": []}), 200).await;
    sample.admin(&format!("DELETE {}", client.path), NONE, 204).await;
    sample.admin("DELETE sys/auth/m", NONE, 204).await;
    disk.free();
    let read = || sample.vault.admin(reqwest::Method::GET, "/v1/secret/data/allowed").send();
    wait_until("reads work again", async || read().await.unwrap().status() == 200).await;
    sample.with_login(&login, READ, 403).await;
}

async fn shares(kind: &'static str) {
    let (sample, greedy) = Sample::start(kind, |vault| vault.set("VAULT_OWNER_MAX_TOKENS", "2")).await;
    wait_until("the quota applies", async || metric(&sample.vault, "owner_tokens_limit").await == 2).await;
    let logins = [sample.log_in(&greedy, 200).await, sample.log_in(&greedy, 200).await];
    let refusal = sample.log_in(&greedy, 400).await.to_string();
    assert!(refusal.contains("login:m/shop would exceed its quota"), "{kind}: {refusal}");
    let other = sample.log_in(&sample.add_client("other").await, 200).await;
    sample.admin("POST admin/usage/free", json!({"resource": "tokens", "owner": "login:m/shop"}), 200).await;
    for login in &logins {
        sample.with_login(login, READ, 403).await;
    }
    sample.with_login(&other, READ, 200).await;
    sample.log_in(&greedy, 200).await;
}

async fn rewrap(kind: &'static str) {
    let (mut sample, client) = Sample::start(kind, |_| {}).await;
    let earlier = sample.log_in(&client, 200).await;
    sample.vault.kill();
    sample.vault.set("VAULT_LOCAL_MASTER_KEY", NEW_KEY);
    sample.vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    sample.vault.resume();
    assert_eq!(sample.admin("POST admin/kms/rewrap", NONE, 200).await["failed"], 0);
    sample.vault.kill();
    sample.vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
    sample.vault.resume();
    for login in [earlier, sample.log_in(&client, 200).await] {
        sample.with_login(&login, READ, 200).await;
    }
}

/// The CLI finds configurations, roles and mappings through its own list of declarations.
#[test]
fn client_knows_every_registered_type() {
    let types = registered().into_iter().flat_map(|method| method.declaration().types);
    let mut types = Vec::from_iter(types.map(|(kind, _)| *kind));
    types.sort_unstable();
    assert_eq!(types, hyperion_vault_admin::auth_types());
}

/// Each management route needs its capability on its own path, and its method handles it.
#[tokio::test]
async fn declared_routes_are_authorized_and_handled() {
    for (kind, method) in kinds().into_iter().zip(registered()) {
        let (sample, _) = Sample::start(kind, |_| {}).await;
        if kind == "aws" {
            // Writing it needs `create` only while it does not exist.
            sample.admin("DELETE auth/m/config/client", NONE, 204).await;
        }
        let declared = method.declaration();
        for form in declared.role_form.iter().chain(&declared.config_form) {
            assert!(
                [Verb::Read, Verb::Write].iter().all(|verb| declared.route(*verb, form.pattern).is_some())
            );
        }
        let mut tokens_without: BTreeMap<&str, String> = BTreeMap::new();
        let is_managed = |route: &&Route| matches!(route.purpose, Purpose::Setting(_) | Purpose::SecretIds);
        for route in declared.routes.iter().filter(is_managed) {
            let (verb, needed) = match route.verb {
                Verb::Read => ("GET", "read"),
                Verb::List => ("LIST", "list"),
                Verb::Write if route.is_upsert => ("POST", "create"),
                Verb::Write => ("POST", "update"),
                Verb::Patch => ("PATCH", "patch"),
                Verb::Delete => ("DELETE", "delete"),
            };
            let path = format!("auth/m/{}", route.path("new"));
            if let Entry::Vacant(entry) = tokens_without.entry(needed) {
                let others = "create delete list patch read update sudo".replace(&format!("{needed} "), "");
                let policy = format!("without-{needed}");
                entry.insert(token_with(&sample.vault, &policy, &[("auth/*", &others)]).await);
            }
            send(&sample.vault, &tokens_without[needed], &format!("{verb} {path}"), NONE, 403).await;
            let token = token_with(&sample.vault, "least", &[(&path, needed)]).await;
            let request = sample.vault.request(verb.parse().unwrap(), &format!("/v1/{path}"));
            let response = request.bearer_auth(token).send().await.unwrap();
            let (status, text) = (response.status().as_u16(), response.text().await.unwrap());
            let is_handled = matches!(status, 200 | 202 | 204 | 400 | 404) && !text.contains("unsupported");
            assert!(is_handled, "{kind}: {verb} {path}: {status} {text}");
        }
    }
}

#[tokio::test]
async fn mfa_covers_every_auth_method() {
    for kind in kinds() {
        let (sample, client) = Sample::start(kind, |_| {}).await;
        let method = json!({"method_name": "app", "issuer": "a", "enable_self_enrollment": true});
        sample.admin("POST identity/mfa/method/totp", method, 200).await;
        let rule = json!({"mfa_method_ids": "app", "auth_method_types": kind});
        sample.admin("POST identity/mfa/login-enforcement/all", rule, 204).await;
        let login = sample.log_in(&client, 200).await;
        let key = sample.admin("POST identity/mfa/method/totp/self-enroll", answer(&login, ""), 200).await;
        let proof = answer(&login, code(key["data"]["url"].as_str().unwrap(), 0));
        let login = sample.admin("POST sys/mfa/validate", proof, 200).await;
        sample.with_login(&login, READ, 200).await;
        sample.with_login(&login, "POST auth/token/renew-self", 200).await;
    }
}

#[tokio::test]
async fn narrowing_the_bindings_of_a_role_warns_of_stopped_renewals() {
    for (kind, field, wider, narrower) in [
        ("aws", "bound_iam_principal_arn", "arn:aws:iam::123456789012:*", "arn:aws:iam::123456789012:user/*"),
        ("cert", "allowed_common_names", "", "other"),
    ] {
        let (sample, client) = Sample::start(kind, |_| {}).await;
        let login = sample.log_in(&client, 200).await;
        for (value, status) in [(wider, 200), (narrower, 400)] {
            let write = sample.vault.admin(reqwest::Method::POST, &format!("/v1/{}", client.path));
            let written = write.json(&json!({field: value})).send().await.unwrap();
            assert_eq!(written.status(), if status == 400 { 200 } else { 204 }, "{kind}");
            let said = crate::vault::notices(written).await;
            assert_eq!(said.contains("stops the renewal"), status == 400, "{kind}: {said}");
            sample.with_login(&login, "POST auth/token/renew-self", status).await;
        }
    }
}

#[tokio::test]
async fn every_auth_method_moves() {
    for kind in kinds() {
        let (sample, client) = Sample::start(kind, |_| {}).await;
        let before = sample.log_in(&client, 200).await;
        sample.with_login(&before, READ, 200).await;
        sample.admin("POST sys/remount", json!({"from": "auth/m", "to": "auth/team/n"}), 200).await;
        sample.with_login(&before, READ, 403).await;
        let after = sample.log_in(&client.moved_to("team/n"), 200).await;
        assert_eq!(after["auth"]["entity_id"], before["auth"]["entity_id"], "{kind}");
        sample.with_login(&after, READ, 200).await;
        sample.with_login(&after, "POST auth/token/renew-self", 200).await;
        sample.admin("POST sys/auth/m", json!({"type": kind}), 204).await;
        sample.admin(&format!("GET {}", client.path), NONE, 404).await;
    }
}
