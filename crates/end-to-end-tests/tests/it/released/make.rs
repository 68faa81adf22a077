//! Generates fixtures: stores every kind of data with a release's binary and records its responses.

mod access;
mod changes;
mod content;
mod credentials;
mod database;
mod depot;
mod history;
mod identity;
mod issued;
mod mounts;
mod probes;
mod requests;
mod resumption;
mod rewound;
mod script;
mod sealed;
mod server_init;
mod team;
mod transit;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_fixtures::age::AgeKey;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use self::access::Access;
use self::credentials::Credentials;
use self::script::Script;
use super::exchange::Exchange;
use super::metrics::series;
use super::nodes::Nodes;
use super::stored::{Manifest, RECOVERY_KEY, folder, pack, ready, unpack};
use super::{anchored, api, branch_keys, settings};
use crate::backup::{backup, restore};
use crate::engines::wait_until;
use crate::vault::{ADMIN, Vault};
use crate::{rotation, test_env};

/// Test master keys, each 32 bytes in base64.
const FIRST_KEY: &str = "dGhlIDFzdCBtYXN0ZXIga2V5LCBmb3IgdGVzdHMgISE=";
const SECOND_KEY: &str = "dGhlIDJuZCBtYXN0ZXIga2V5LCBmb3IgdGVzdHMgISE=";
const THIRD_KEY: &str = "dGhlIDNyZCBtYXN0ZXIga2V5LCBmb3IgdGVzdHMgISE=";
const RECIPIENTS: &str = "VAULT_RECOVERY_RECIPIENTS";
/// Number of writes to acknowledge before the server is killed.
const ACKNOWLEDGED: usize = 40;
const WRITERS: usize = 4;
/// Enough changes to compact the log, so that a stopped node needs a snapshot to catch up.
const CHANGES_FOR_SNAPSHOT: usize = 5_500;
const CONCURRENCY: usize = 50;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "generates the release fixtures: see crates/cli/tests/released/README.md"]
async fn write_the_release() {
    let release = folder().join(test_env::text("VAULT_RELEASED_NAME").expect("set VAULT_RELEASED_NAME"));
    fs::create_dir_all(&release).unwrap();
    let settings = serde_json::to_string_pretty(&settings::load_current()).unwrap();
    fs::write(release.join("settings.json"), settings + "\n").unwrap();
    fs::copy(api::current_path(), release.join("openapi.json")).unwrap();
    // `age-keygen` does not overwrite the key of an earlier attempt.
    let _ = fs::remove_file(release.join(RECOVERY_KEY));
    let recipient = AgeKey::generate(&release.join(RECOVERY_KEY)).recipient;
    team::record(&release).await;
    requests::record(&release).await;
    changes::record(&release).await;
    server_init::record(&release).await;
    rewound::record(&release).await;
    let backed_up = stopped(&release, &recipient).await;
    killed(&release, &backed_up).await;
    cluster(&release, &recipient).await;
}

/// What one vault holds in addition to its [`content`].
struct Filled {
    role_tokens: Vec<String>,
    access: Access,
    credentials: Credentials,
    probes: Vec<Exchange>,
}

async fn fill(vault: &Vault, manifest: &mut Manifest) -> Filled {
    let role_tokens = manifest.tokens.keys().cloned().collect();
    let access = Access::fill(vault).await;
    let credentials = Credentials::issue(vault, manifest.client(vault), &access).await;
    manifest.tokens.extend(credentials.tokens.clone());
    let client = manifest.client(vault);
    let mut script = Script { vault, tokens: &mut manifest.tokens, probes: Vec::new() };
    mounts::fill(&mut script).await;
    transit::fill(&mut script).await;
    identity::fill(&mut script, &access.jwt()).await;
    resumption::fill(&mut script, &client).await;
    manifest.accounts = Some(database::fill(&mut script).await);
    manifest.issued = Some(issued::fill(&mut script).await);
    sealed::fill(&mut script).await;
    Filled { role_tokens, access, credentials, probes: script.probes }
}

async fn wait_for_recovery_copies(vault: &Vault) {
    let status = async || vault.expect(Method::GET, "/v1/admin/kms/status", Value::Null, 200).await;
    wait_until("every key has a recovery copy", async || status().await["recovery"]["complete"] == true)
        .await;
}

/// Returns a manifest with the settings needed to open a fixture.
fn manifest(extra: &[(&str, &str)]) -> Manifest {
    let settings = [
        ("VAULT_KMS_MODE", "local"),
        ("VAULT_LOCAL_MASTER_KEY", THIRD_KEY),
        ("VAULT_LOCAL_PREVIOUS_KEYS", SECOND_KEY),
        ("VAULT_KMS_REWRAP_MAX_PER_SEC", "0"),
        ("VAULT_BOOTSTRAP_TOKEN", ADMIN),
        ("VAULT_READ_AUTH", "token"),
        ("VAULT_ALLOWED_IPS", "10.0.0.0/8,127.0.0.0/8"),
        ("VAULT_TRUST_PROXY", "true"),
        ("VAULT_TRUSTED_PROXIES", "127.0.0.0/8"),
        ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
        ("VAULT_AUDIT_ANCHOR_SECS", "1"),
        // The target databases do not exist during a replay.
        ("VAULT_ROTATION_ENABLED", "false"),
    ];
    let settings =
        settings.iter().chain(extra).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Manifest { settings: settings.collect(), ..empty_manifest() }
}

fn empty_manifest() -> Manifest {
    Manifest { binary: test_env::text("VAULT_RELEASED_BINARY"), ..Manifest::default() }
}

/// Records a cleanly stopped node that has rotated a database password, restored a backup and used three master keys.
async fn stopped(release: &Path, recipient: &str) -> Filled {
    let mut manifest = manifest(&[(RECIPIENTS, recipient)]);
    let first = [("VAULT_LOCAL_MASTER_KEY", FIRST_KEY), ("VAULT_ROTATION_ENABLED", "true")];
    let mut vault = manifest.vault(&first);
    // The first versions get their recovery copies from the backfill.
    vault.unset(RECIPIENTS);
    vault.resume();
    ready(&vault).await;
    manifest.tokens = content::fill(&vault).await;
    rotate_with_a_database(&vault).await;
    let taken = backup(&vault).await;
    assert_eq!(restore(&vault, "", taken).await.status(), StatusCode::NO_CONTENT);
    let filled = fill(&vault, &mut manifest).await;
    for (key, previous, name) in [(SECOND_KEY, FIRST_KEY, "second"), (THIRD_KEY, SECOND_KEY, "third")] {
        assert_eq!(vault.terminate().code(), Some(0));
        vault.set("VAULT_LOCAL_MASTER_KEY", key);
        vault.set("VAULT_LOCAL_PREVIOUS_KEYS", previous);
        vault.set("VAULT_ROTATION_ENABLED", "false");
        vault.set(RECIPIENTS, recipient);
        vault.resume();
        ready(&vault).await;
        wait_for_recovery_copies(&vault).await;
        // Leave the rewrap to the third key for the test that opens the fixture.
        if key == SECOND_KEY {
            let pass = vault.expect(Method::POST, "/v1/admin/kms/rewrap", Value::Null, 200).await;
            assert_eq!(pass["failed"], 0, "{pass}");
        }
        let body = json!({"name": format!("wrapped/by-{name}"), "kind": "manual", "value": name});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    }
    fs::write(release.join("backup.jsonl"), backup(&vault).await).unwrap();
    assert_eq!(vault.terminate().code(), Some(0));
    pack(release, "stopped", &vault);

    let opened = open(release, "stopped", &mut manifest, &filled).await;
    let metrics = opened.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    let series: Vec<_> = series(&metrics).into_iter().collect();
    fs::write(release.join("metrics.txt"), series.join("\n") + "\n").unwrap();
    filled
}

/// Completes one rotation and leaves another pending on an unreachable database.
async fn rotate_with_a_database(vault: &Vault) {
    let mut server = rotation::server();
    let mut secret = rotation::secret(&server, 86_400);
    secret["grace_period_secs"] = json!(content::TEN_YEARS_SECS);
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    let path = format!("{}/rotate", rotation::SECRET);
    vault.expect(Method::POST, &path, Value::Null, 200).await;
    server.kill();
    vault.expect(Method::POST, &path, Value::Null, 503).await;
}

/// Opens the archived files with the release's binary and records its responses.
async fn open(release: &Path, name: &str, manifest: &mut Manifest, filled: &Filled) -> Vault {
    let mut vault = manifest.vault(&[]);
    unpack(release, name, &vault);
    vault.resume();
    ready(&vault).await;
    record_manifest(release, name, manifest, &vault, filled).await;
    vault
}

async fn record_manifest(
    release: &Path,
    name: &str,
    manifest: &mut Manifest,
    vault: &Vault,
    filled: &Filled,
) {
    let (client, Filled { role_tokens, access, credentials, probes }) = (manifest.client(vault), filled);
    let mut exchanges = probes::record_all(&client, role_tokens.iter()).await;
    exchanges.extend(history::record(&client).await);
    exchanges.extend(access.record(&client).await);
    exchanges.extend(credentials.record_tokens(&client).await);
    exchanges.extend(script::record(&client, probes).await);
    exchanges.extend(credentials.record_uses(&client).await);
    exchanges.extend(credentials.record_logins(&client).await);
    exchanges.extend(history::record_undeletes(&client).await);
    manifest.exchanges = exchanges;
    // Rounded up, so that it follows every stored timestamp.
    manifest.clock = Some(time_in("1 second"));
    manifest.write(release, name);
    manifest.issued.as_ref().unwrap().assert_still_works(vault).await;
}

/// Returns a future time in the format of [`Manifest::clock`].
fn time_in(delay: &str) -> String {
    let date = Command::new("date").args(["--utc", "--date", delay, "+%F %T"]).output().unwrap();
    String::from_utf8(date.stdout).unwrap().trim().to_owned()
}

/// Records a node killed during writes, and its state after restoring a backup.
async fn killed(release: &Path, backed_up: &Filled) {
    let mut manifest = manifest(&[]);
    let mut vault = manifest.vault(&[("VAULT_ROTATION_ENABLED", "true")]);
    vault.resume();
    ready(&vault).await;
    manifest.tokens = content::fill(&vault).await;
    let filled = fill(&vault, &mut manifest).await;
    while anchored(&vault, 1).await.is_empty() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let acknowledged = write_until_killed(&mut vault).await;
    pack(release, "killed", &vault);

    let opened = open(release, "killed", &mut manifest, &filled).await;
    for name in acknowledged {
        let path = format!("/v1/secrets/{name}");
        let has_secret = |exchange: &Exchange| exchange.path == path && exchange.response["value"] == name;
        assert!(manifest.exchanges.iter().any(has_secret), "acknowledged secret {name} is missing");
    }
    let stopped = Manifest::read(release, "stopped");
    let taken = fs::read(release.join("backup.jsonl")).unwrap();
    assert_eq!(restore(&opened, "?other_cluster=true", taken).await.status(), StatusCode::NO_CONTENT);
    manifest.tokens = stopped.tokens;
    manifest.accounts = stopped.accounts;
    manifest.issued = stopped.issued;
    record_manifest(release, "restored", &mut manifest, &opened, backed_up).await;
    // These times count from the restore, so they differ in each replay.
    let lists = manifest.exchanges.iter_mut().filter_map(|exchange| exchange.response.as_array_mut());
    for item in lists.flatten().filter_map(Value::as_object_mut) {
        item.retain(|field, _| !["next_rotation_at", "kept_until"].contains(&field.as_str()));
        if let Some(Value::Object(rotation)) = item.get_mut("rotation") {
            rotation.remove("next_attempt_at");
        }
    }
    manifest.write(release, "restored");
}

/// Returns the names of the acknowledged secrets. Each secret's value equals its name.
async fn write_until_killed(vault: &mut Vault) -> Vec<String> {
    let count = Arc::new(AtomicUsize::new(0));
    let writers = (0..WRITERS).map(|writer| {
        let (http, url, count) =
            (vault.http.clone(), format!("http://{}/v1/secrets", vault.address()), Arc::clone(&count));
        tokio::spawn(async move {
            let mut acknowledged = Vec::new();
            loop {
                let name = format!("amid/{writer}-{}", acknowledged.len());
                let body = json!({"name": name, "kind": "manual", "value": name});
                match http.post(&url).bearer_auth(ADMIN).json(&body).send().await {
                    Ok(response) if response.status() == StatusCode::CREATED => acknowledged.push(name),
                    _ => return acknowledged,
                }
                count.fetch_add(1, Ordering::Relaxed);
            }
        })
    });
    let writers: Vec<_> = writers.collect();
    while count.load(Ordering::Relaxed) < ACKNOWLEDGED {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    vault.kill();
    join_all(writers).await.into_iter().flat_map(Result::unwrap).collect()
}

/// Records a three-node cluster with branch keys, whose third node lags so far that it needs a snapshot.
async fn cluster(release: &Path, recipient: &str) {
    let mut manifest = manifest(&Nodes::settings());
    manifest.settings.insert(RECIPIENTS.to_owned(), recipient.to_owned());
    manifest.settings.insert(branch_keys::SETTING.to_owned(), "true".to_owned());
    // These changes produce more audit records than the fixture needs.
    manifest.settings.insert("VAULT_AUDIT_SEGMENTS_MAX".to_owned(), "2".to_owned());
    let mut nodes = Nodes::prepare(&manifest);
    nodes.all_mut().iter_mut().for_each(|node| node.set("VAULT_ROTATION_ENABLED", "true"));
    nodes.start().await;
    branch_keys::wait_for_key_after(nodes.node(0), &Value::Null).await;
    manifest.tokens = content::fill(nodes.node(0)).await;
    let filled = fill(nodes.node(0), &mut manifest).await;
    wait_for_recovery_copies(nodes.node(0)).await;
    for node in nodes.all() {
        node.expect(Method::GET, "/v1/roles", Value::Null, 200).await;
    }
    nodes.terminate(2);
    change_often(nodes.node(0)).await;
    nodes.terminate(1);
    nodes.terminate(0);
    nodes.pack(release);
    // Release the addresses.
    drop(nodes);

    let mut opened = Nodes::prepare(&manifest);
    opened.unpack(release);
    opened.start().await;
    record_manifest(release, "cluster", &mut manifest, opened.node(0), &filled).await;
}

async fn change_often(vault: &Vault) {
    for _ in 0..CHANGES_FOR_SNAPSHOT / CONCURRENCY {
        let path = "/v1/roles/nothing/permissions";
        let changes =
            (0..CONCURRENCY).map(|_| vault.expect(Method::PUT, path, json!({"permissions": []}), 200));
        join_all(changes).await;
    }
}
