//! A release's projects, access record, waiting notifications, AWS leases, identity tokens and audit archive stay usable.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hkdf::Hkdf;
use hyperion_vault_audit::ClosedSegment;
use hyperion_vault_fixtures::iam::IamServer;
use hyperion_vault_fixtures::prerequisite;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::Sha256;

use super::exchange::Exchange;
use super::fixed_address::Relay;
use super::stored::{Manifest, ready, recordings, unpack};
use super::{assert_audit_log_intact, assert_reads_replay, depot};
use crate::backup::restore;
use crate::engines::identity_tokens::{is_active, issue};
use crate::engines::{send, wait_until};
use crate::leak::files_under;
use crate::notifications::changes;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault, expect};

pub(super) const BACKUP: &str = "team-backup.jsonl";
pub(super) const RECEIVER_ADDRESS: &str = "127.19.1.1:8301";
pub(super) const IAM_ADDRESS: &str = "127.19.1.1:8302";
pub(super) const PASSWORD: &str = "for-tests-only";
pub(super) const PEOPLE: [&str; 3] = ["ada", "alan", "bob"];
/// Alan read it, and the audit record of that is only in the archive.
pub(super) const READ_SECRET: &str = "shop/prod";
const LEASE_LOOKUP: &str = "/v1/sys/leases/lookup";

/// What people and other services got from the release.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Team {
    pub(super) invitation_code: String,
    pub(super) webhook_key: String,
    /// The ID of the message that the receiver refused.
    pub(super) webhook_id: String,
    /// One signed by a retired key version, and one by the current version.
    pub(super) identity_tokens: Vec<String>,
    /// The lease of the only IAM user that the vault created.
    pub(super) aws_lease: String,
    pub(super) iam_users: BTreeMap<String, BTreeSet<(String, String)>>,
    /// The login of a pull request's job. Absent for releases without the project [`depot`].
    pub(super) preview_login: Option<Value>,
    /// Whether the release recorded the IDs of the secrets that were read, as those from 0.9.0 on do.
    #[serde(default)]
    pub(super) has_secret_ids: bool,
}

/// A webhook receiver and an AWS account, at the addresses that the vault has stored.
pub(super) struct Services {
    _relays: [Relay; 2],
    pub(super) receiver: Receiver,
    pub(super) aws: IamServer,
}

impl Services {
    pub(super) fn start() -> Services {
        let receiver = Receiver::start();
        let aws = IamServer::start();
        let relays = [Relay::start(RECEIVER_ADDRESS, &receiver.url()), Relay::start(IAM_ADDRESS, &aws.url)];
        Services { _relays: relays, receiver, aws }
    }

    /// The account has the release's IAM user, and accepts only the root key to which the release rotated.
    fn resume(team: &Team) -> Services {
        let services = Services::start();
        services.aws.iam().users.clone_from(&team.iam_users);
        services
    }
}

/// Prepares a server whose audit archive is inside its data directory.
pub(super) fn prepare(manifest: &Manifest) -> Vault {
    let mut vault = manifest.vault(&[]);
    vault.set("VAULT_BACKUP_DIR", vault.data_dir().join("backups").to_str().unwrap());
    vault
}

/// Can take over 5 s, because it starts two servers and waits for deliveries and the archive.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continues_from_data_and_from_backup() {
    for (release, manifest) in recordings("team") {
        assert_continues(&release, &manifest).await;
        assert_restores(&release, manifest).await;
    }
}

pub(super) async fn assert_continues(release: &Path, manifest: &Manifest) {
    let team = manifest.team.as_ref().unwrap();
    let services = Services::resume(team);
    let mut vault = prepare(manifest);
    unpack(release, "team", &vault);
    vault.resume();
    ready(&vault).await;
    assert_audit_log_intact(&vault, 1).await;
    assert_records_are_found(&vault).await;
    assert_reads_replay(release, manifest, &vault).await;
    assert_delivers(&services.receiver, team).await;
    assert_invitation_opens(&vault, &team.invitation_code).await;
    assert_renews_and_revokes(&vault, &services.aws, &team.aws_lease).await;
    assert_usable(manifest, &vault, &services, false).await;
    assert_eq!(assert_offboards(&vault).await["gaps"], json!([]));
    assert_archive_continues(&vault).await;
}

/// A backup has no silences, links or login tokens, and the leases of those tokens end when the copy is resumed.
pub(super) async fn assert_restores(release: &Path, mut manifest: Manifest) {
    let services = Services::resume(manifest.team.as_ref().unwrap());
    let mut vault = prepare(&manifest);
    vault.resume();
    ready(&vault).await;
    let restored = restore(&vault, "", fs::read(release.join(BACKUP)).unwrap()).await;
    assert_eq!(restored.status(), StatusCode::NO_CONTENT);
    for name in PEOPLE {
        let auth = log_in(&vault, name).await;
        manifest.tokens.insert(name.to_owned(), auth["client_token"].as_str().unwrap().to_owned());
    }
    manifest
        .exchanges
        .retain(|exchange| exchange.path != "/v1/admin/problems" && exchange.token.as_deref() != Some("ci"));
    manifest.exchanges.retain(|exchange| !depot::CHANGED_BY_RESTORE.contains(&exchange.path.as_str()));
    for lookup in manifest.exchanges.iter_mut().filter(|exchange| exchange.path.starts_with(LEASE_LOOKUP)) {
        expect_ended_lease(&vault, lookup).await;
    }
    assert_reads_replay(release, &manifest, &vault).await;
    assert_eq!(services.aws.iam().issued_users().len(), 1);
    send(&vault, ADMIN, "PUT sys/leases/resume", Value::Null, 204).await;
    wait_until("the IAM user is deleted", async || services.aws.iam().issued_users().is_empty()).await;
    assert_usable(&manifest, &vault, &services, true).await;
    assert_offboards(&vault).await;
}

/// Waits until the leader has noticed that the lease's token is gone, and makes `lookup` expect that.
async fn expect_ended_lease(vault: &Vault, lookup: &mut Exchange) {
    let lease =
        async || vault.expect(Method::POST, LEASE_LOOKUP, lookup.body.clone(), 200).await["data"].take();
    let recorded = lookup.response["data"]["expire_time"].as_str().unwrap();
    wait_until("the lease has ended", async || {
        let lease = lease().await;
        lease["expire_time"].as_str().unwrap() < recorded && lease["renewable"] == false
    })
    .await;
    lookup.response["data"]["expire_time"] = lease().await["expire_time"].take();
    lookup.response["data"]["renewable"] = json!(false);
}

pub(super) async fn log_in(vault: &Vault, name: &str) -> Value {
    let login = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{name}"));
    expect(login.json(&json!({"password": PASSWORD})), 200).await["auth"].take()
}

async fn assert_usable(manifest: &Manifest, vault: &Vault, services: &Services, is_restored: bool) {
    let team = manifest.team.as_ref().unwrap();
    if let Some(login) = &team.preview_login {
        depot::assert_verdicts(vault, team.has_secret_ids, is_restored).await;
        depot::assert_usable(vault, &manifest.tokens, login, is_restored).await;
    }
    assert_owner_manages(vault, &manifest.tokens).await;
    assert_identity_tokens_verify(vault, &team.identity_tokens, &manifest.tokens["alan"]).await;
    assert_signs(vault, &services.receiver, &team.webhook_key).await;
    send(vault, ADMIN, "GET aws/creds/session", Value::Null, 200).await;
    assert_eq!(services.aws.iam().last("AssumeRole").get("RoleArn"), "arn:aws:iam::123456789012:role/deploy");
    let device = vault.home().join("stdout.log");
    let has_record = async || fs::read_to_string(&device).unwrap().contains("userpass/ada");
    wait_until("the audit device copies the log", has_record).await;
}

/// The first change waits in the destination's outbox, and the second in the change log.
async fn assert_delivers(receiver: &Receiver, team: &Team) {
    let expected =
        ["created /secret/watched/first bootstrap-admin", "created /secret/watched/second bootstrap-admin"];
    assert_eq!(changes(receiver, expected.len()).await, expected);
    assert_eq!(receiver.requests()[0].headers["webhook-id"], team.webhook_id);
}

async fn assert_signs(vault: &Vault, receiver: &Receiver, key: &str) {
    vault.expect(Method::POST, "/v1/admin/notifications/hook/test", Value::Null, 200).await;
    assert_eq!(receiver.events("test").len(), 1);
    let key = STANDARD.decode(key.strip_prefix("whsec_").unwrap()).unwrap();
    for request in receiver.requests() {
        let headers = &request.headers;
        let signed = format!("{}.{}.{}", headers["webhook-id"], headers["webhook-timestamp"], request.body);
        // HKDF-Extract is HMAC, with the salt as its key.
        let (mac, _) = Hkdf::<Sha256>::extract(Some(&key), signed.as_bytes());
        assert_eq!(headers["webhook-signature"], format!("v1,{}", STANDARD.encode(mac)));
    }
}

async fn assert_owner_manages(vault: &Vault, tokens: &BTreeMap<String, String>) {
    let grant = json!({"kind": "person", "name": "bob", "access": {"prod": "read"}});
    for (token, line, body, status) in [
        ("alan", "POST admin/projects/shop/access", grant.clone(), 403),
        ("bob", "GET secret/data/shop/prod", Value::Null, 403),
        ("ada", "POST admin/projects/shop/access", grant, 204),
        ("bob", "GET secret/data/shop/prod", Value::Null, 200),
        ("deploy", "GET secret/data/shop/dev", Value::Null, 200),
        ("ada", "POST admin/projects/shop/revoke", json!({"name": "deploy"}), 204),
        ("deploy", "GET secret/data/shop/dev", Value::Null, 403),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let request =
            vault.request(method.parse().unwrap(), &format!("/v1/{path}")).bearer_auth(&tokens[token]);
        expect(if body.is_null() { request } else { request.json(&body) }, status).await;
    }
}

async fn assert_invitation_opens(vault: &Vault, code: &str) {
    let form = vault.request(Method::POST, "/ui/invitation").header("sec-fetch-site", "same-origin");
    let form = form.header("content-type", "application/x-www-form-urlencoded");
    expect(form.body(format!("code={code}&password={PASSWORD}&repeated={PASSWORD}")), 200).await;
    assert!(log_in(vault, "cleo").await["mfa_requirement"].is_object());
}

async fn assert_identity_tokens_verify(vault: &Vault, recorded: &[String], caller: &str) {
    let new = issue(vault, caller, "shop").await;
    for token in [&recorded[0], &recorded[1], &new] {
        assert!(is_active(vault, token).await, "{token}");
    }
    assert_eq!(new.split('.').next(), recorded[1].split('.').next(), "the header must name the same key");
}

async fn assert_renews_and_revokes(vault: &Vault, aws: &IamServer, lease_id: &str) {
    let lease = json!({"lease_id": lease_id});
    send(vault, ADMIN, "POST sys/leases/renew", lease.clone(), 200).await;
    assert_eq!(aws.iam().issued_users().len(), 1);
    send(vault, ADMIN, "POST sys/leases/revoke", lease, 204).await;
    assert_eq!(aws.iam().issued_users(), [""; 0]);
}

/// Returns the report's `exposure`. Only the release's access record knows what Alan has read.
async fn assert_offboards(vault: &Vault) -> Value {
    let mut report =
        vault.expect(Method::POST, "/v1/admin/people/offboard", json!({"name": "alan"}), 200).await;
    let exposure = report["exposure"].take();
    let items = exposure["items"].as_array().unwrap();
    let item = |id: &str| {
        items.iter().find(|item| item["id"] == id).unwrap_or_else(|| panic!("no {id}: {exposure}"))
    };
    assert_eq!(item(&format!("/secret/{READ_SECRET}"))["keys"], json!(["KEPT"]));
    assert!(item("/aws/roles/session")["valid_until"].is_string(), "{exposure}");
    exposure
}

/// Returns the records in the node's own log that match `query`.
pub(super) async fn search(vault: &Vault, query: &str) -> Vec<Value> {
    let found = vault.expect(Method::GET, &format!("/v1/admin/audit/search?{query}"), Value::Null, 200).await;
    assert_eq!(found["damaged"], json!([]));
    assert_eq!(found["next"], Value::Null);
    found["records"].as_array().unwrap().clone()
}

async fn assert_records_are_found(vault: &Vault) {
    assert_eq!(search(vault, "name=/secret/watched/").await.len(), 2);
    assert_eq!(search(vault, "person=alan").await, [Value::Null; 0]);
}

async fn assert_archive_continues(vault: &Vault) {
    archive_segment(vault).await;
    let url = format!("http://{}", vault.address());
    let verify = [
        "audit",
        "verify",
        "--archive",
        "data/backups",
        "--path",
        "data/audit/audit.jsonl",
        "--against",
        &url,
    ];
    expect_code(&run(vault, &verify), 0, "audit/node-1: OK, records 1 to");

    // The server does not search its archive, so the manual recommends zgrep.
    let files = files_under(&vault.data_dir().join("backups/audit"));
    let found = prerequisite::command("zgrep").args(["-h", "userpass/alan"]).args(files).output().unwrap();
    let mut records =
        serde_json::Deserializer::from_slice(&found.stdout).into_iter::<Value>().map(Result::unwrap);
    assert!(
        records.any(|record| record["entity"]["login"] == "userpass/alan" && record["name"] == READ_SECRET),
        "{found:?}"
    );
}

/// Writes long audit records until a segment closes, and waits until it is archived.
pub(super) async fn archive_segment(vault: &Vault) {
    let newest = || ClosedSegment::list(&vault.audit_path()).unwrap().pop().map(|segment| segment.first_seq);
    let before = newest();
    let path = format!("/v1/secret/data/{}", "ü".repeat(250));
    vault.expect(Method::POST, &path, json!({"data": {"a": "1"}}), 200).await;
    while newest() == before {
        vault.expect(Method::GET, &path, Value::Null, 200).await;
    }
    wait_until("the segment is archived", async || {
        let status = vault.expect(Method::GET, "/v1/admin/audit/status", Value::Null, 200).await;
        status["nodes"][0]["archives"][0]["last_seq"].as_u64() >= newest()
    })
    .await;
}
