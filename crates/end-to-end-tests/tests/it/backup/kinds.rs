//! Every kind of restore, into the same and into another cluster, changes nothing outside its scope.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{backup, refusal, restore};
use crate::engines::wait_until;
use crate::postgres_server::Server;
use crate::rotation::{self, FIRST};
use crate::terminal::{expect_code, run, run_piped};
use crate::vault::Vault;

/// The secrets in the backup. Each has a neighbour with a similar name.
const NAMES: [&str; 6] =
    ["shop/db", "shop/db/main", "shop/db/key", "shop/db-replica", "/pay/key", "/payroll/key"];
/// Created after the backup.
const NEWER: [&str; 3] = ["shop/db/new", "shop/db-reports", "/pay/new"];
/// Secrets that manage the password of a PostgreSQL role, with their mounts.
const MANAGED: [(&str, &str, &str); 3] =
    [("secret", "shop/db", "shop"), ("secret", "shop/db/main", "main"), ("pay", "db", "pay")];
const POLL: (&str, &str) = ("VAULT_ROTATION_POLL_SECS", "1");

/// How a restore is requested, and the names that it covers. `None` covers everything.
const KINDS: [(&str, Option<&[&str]>); 9] = [
    ("FILE --secret shop/db", Some(&["shop/db"])),
    ("FILE --prefix shop/db/", Some(&["shop/db/main", "shop/db/key", "shop/db/new"])),
    ("FILE --prefix shop/db", Some(&["shop/db", "shop/db/main", "shop/db/key", "shop/db/new"])),
    ("FILE --prefix /pay", Some(&["/pay/key", "/pay/new"])),
    ("FILE --mount pay", Some(&["/pay/key", "/pay/new"])),
    ("--scheduled NAME --prefix shop/db/", Some(&["shop/db/main", "shop/db/key", "shop/db/new"])),
    ("--scheduled NAME", None),
    ("FILE", None),
    ("SNAPSHOT", None),
];

/// A backup as a file, under its name in a destination, and as a snapshot of Vault's API.
struct Backup {
    directory: tempfile::TempDir,
    name: String,
    snapshot: Vec<u8>,
}

impl Backup {
    async fn of(vault: &Vault) -> Backup {
        let directory = tempfile::tempdir().unwrap();
        let response = vault.admin(Method::GET, "/v1/backup").send().await.unwrap();
        let name =
            response.headers()["content-disposition"].to_str().unwrap().split('"').nth(1).unwrap().to_owned();
        std::fs::write(directory.path().join(&name), response.bytes().await.unwrap()).unwrap();
        let snapshot = vault.admin(Method::GET, "/v1/sys/storage/raft/snapshot").send().await.unwrap();
        Backup { directory, name, snapshot: snapshot.bytes().await.unwrap().to_vec() }
    }

    fn settings(&self) -> [(&str, &str); 3] {
        [
            POLL,
            ("VAULT_BACKUP_DIR", self.directory.path().to_str().unwrap()),
            ("VAULT_BACKUP_READ_ONLY", "true"),
        ]
    }

    async fn restore(&self, vault: &Vault, kind: &str) {
        if kind == "SNAPSHOT" {
            let request = vault.admin(Method::POST, "/v1/sys/storage/raft/snapshot-force");
            assert_eq!(request.body(self.snapshot.clone()).send().await.unwrap().status(), 204);
            return;
        }
        let file = self.directory.path().join(&self.name);
        let words = kind.split(' ').map(|word| match word {
            "FILE" => file.to_str().unwrap(),
            "NAME" => &self.name,
            other => other,
        });
        let arguments = Vec::from_iter(["restore", "--other-cluster", "--yes"].into_iter().chain(words));
        expect_code(&run(vault, &arguments), 0, "restored");
    }
}

fn database() -> Server {
    let server = Server::with("log_connections = on", None);
    for (_, _, role) in MANAGED {
        server.sql(&format!("CREATE ROLE {role} LOGIN PASSWORD '{FIRST}'"));
    }
    server
}

fn passwords(server: &Server) -> String {
    server.sql("SELECT string_agg(rolpassword, ' ' ORDER BY rolname) FROM pg_authid")
}

fn path(name: &str) -> String {
    let (mount, name) =
        name.strip_prefix('/').and_then(|rest| rest.split_once('/')).unwrap_or(("secret", name));
    format!("/v1/secrets/{name}?mount={mount}")
}

async fn add_mounts(vault: &Vault) {
    for mount in ["pay", "payroll"] {
        vault.expect(Method::POST, &format!("/v1/sys/mounts/{mount}"), json!({"type": "kv-v2"}), 204).await;
    }
}

/// Writes `text` as the value of each secret. A managed one gets it as its description, and keeps its password.
async fn write(vault: &Vault, names: &[&str], text: &str) {
    for name in names {
        let read = vault.admin(Method::GET, &path(name)).send().await.unwrap().json::<Value>().await.unwrap();
        if read["username"].is_string() {
            vault.expect(Method::PUT, &path(name), json!({"description": text}), 200).await;
        } else {
            expect_code(&run_piped(vault, &["secret", "put", name], text), 0, "");
        }
    }
}

async fn fill(vault: &Vault, server: &Server, interval_secs: u64) {
    add_mounts(vault).await;
    for (mount, name, role) in MANAGED {
        let mut secret = rotation::secret(server, interval_secs);
        secret["name"] = name.into();
        secret["username"] = role.into();
        vault.expect(Method::POST, &format!("/v1/secrets?mount={mount}"), secret, 201).await;
    }
    write(vault, &NAMES, "backed up").await;
}

/// Returns what [`write`] has written to each secret that exists, and the rest of its value and metadata.
async fn state(vault: &Vault) -> BTreeMap<&'static str, (Value, Value)> {
    let mut state = BTreeMap::new();
    for name in NAMES.into_iter().chain(NEWER) {
        let response = vault.admin(Method::GET, &path(name)).send().await.unwrap();
        if response.status() == 404 {
            continue;
        }
        let read: Value = response.json().await.unwrap();
        let list = path(name).replace("?mount", "&mount").replace("secrets/", "secrets?prefix=");
        let metadata = vault.expect(Method::GET, &list, Value::Null, 200).await[0].take();
        let text = if read["username"].is_string() { &metadata["description"] } else { &read["value"] };
        state.insert(name, (text.clone(), json!([read, metadata])));
    }
    state
}

/// Restores, and checks that the scope has the backup's secrets, and that the others are exactly as they were.
async fn check_scope(vault: &Vault, backup: &Backup, kind: &str, scope: Option<&[&str]>) {
    let before = state(vault).await;
    backup.restore(vault, kind).await;
    let after = state(vault).await;
    for name in NAMES.into_iter().chain(NEWER) {
        if scope.is_none_or(|scope| scope.contains(&name)) {
            let expected = NAMES.contains(&name).then(|| json!("backed up"));
            assert_eq!(after.get(name).map(|(text, _)| text), expected.as_ref(), "{kind}: {name}");
        } else {
            assert_eq!(after.get(name), before.get(name), "{kind}: {name}");
        }
    }
}

async fn is_paused(vault: &Vault) -> bool {
    vault.expect(Method::GET, "/v1/sys/leases/status", Value::Null, 200).await["data"]["paused"] == true
}

/// Takes several seconds, because it runs each kind against PostgreSQL.
#[tokio::test]
async fn into_the_same_cluster() {
    let server = database();
    let mut vault = Vault::start(&[]);
    fill(&vault, &server, 86_400).await;
    let backup = Backup::of(&vault).await;
    vault.terminate();
    backup.settings().into_iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
    let before = passwords(&server);
    for (kind, scope) in KINDS {
        write(&vault, &[NAMES.as_slice(), &NEWER].concat(), kind).await;
        check_scope(&vault, &backup, kind, scope).await;
        assert!(!is_paused(&vault).await, "{kind}");
        assert_eq!(passwords(&server), before, "{kind}");
    }
    vault.expect(Method::POST, "/v1/secrets/shop/db/rotate", Value::Null, 200).await;
    assert!(!server.can_log_in("shop", FIRST));
}

/// Regression test: a vault into which one folder was restored changed the passwords in the original's database.
///
/// Takes several seconds, because it starts a vault for each kind, and waits for their rotations to be overdue.
#[tokio::test]
async fn into_another_cluster() {
    let server = database();
    let original = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    fill(&original, &server, 1).await;
    let backup = Backup::of(&original).await;
    let before = passwords(&server);
    let mut copies = Vec::new();
    for (kind, scope) in KINDS {
        let copy = Vault::start(&backup.settings());
        // A mount is restored by its ID, which only a copy of the original has.
        if kind.contains("pay") {
            backup.restore(&copy, "FILE").await;
            for (mount, name, _) in MANAGED {
                copy.expect(Method::DELETE, &format!("/v1/secrets/{name}?mount={mount}"), Value::Null, 204)
                    .await;
            }
            copy.expect(Method::POST, "/v1/sys/leases/resume", Value::Null, 204).await;
        } else {
            add_mounts(&copy).await;
        }
        write(&copy, &[NAMES.as_slice(), &NEWER].concat(), "of the copy").await;
        check_scope(&copy, &backup, kind, scope).await;
        assert!(is_paused(&copy).await, "{kind}");
        copies.push(copy);
    }
    let first = copies.first_mut().unwrap();
    first.terminate();
    first.resume();
    expect_code(&run(first, &["secret", "rotate", "shop/db"]), 1, "paused after a restore");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(passwords(&server), before);
    let log = server.log();
    assert!(MANAGED.iter().all(|(_, _, role)| !log.contains(&format!("user={role}"))), "{log}");

    expect_code(&run(first, &["lease", "resume", "--yes"]), 0, "");
    wait_until("the resumed copy rotates", async || !server.can_log_in("shop", FIRST)).await;
    assert!(server.can_log_in("main", FIRST));
}

/// Regression test: the restore of a folder made a password current that the database no longer accepted.
#[tokio::test]
async fn a_folder_keeps_the_password_that_its_database_has() {
    let server = database();
    let vault = Vault::start(&[]);
    fill(&vault, &server, 86_400).await;
    let backup = Backup::of(&vault).await;
    for (round, is_deleted) in [false, true].into_iter().enumerate() {
        vault.expect(Method::POST, "/v1/secrets/shop/db/rotate", Value::Null, 200).await;
        write(&vault, &["shop/db"], "changed").await;
        if is_deleted {
            expect_code(&run(&vault, &["secret", "delete", "shop/db", "--yes"]), 0, "");
        }
        backup.restore(&vault, "FILE --prefix shop").await;
        assert_eq!(state(&vault).await["shop/db"].0, "backed up");
        let served = vault.expect(Method::GET, "/v1/secrets/shop/db", Value::Null, 200).await;
        assert_eq!(served["version"], round + 2);
        assert!(server.can_log_in("shop", served["password"].as_str().unwrap()));
    }
    vault.expect(Method::POST, "/v1/secrets/shop/db/rotate", Value::Null, 200).await;
}

#[tokio::test]
async fn a_mount_is_not_taken_for_another_clusters_namesake() {
    let source = Vault::start(&[]);
    let scratch = Vault::start(&[]);
    add_mounts(&source).await;
    add_mounts(&scratch).await;
    write(&source, &["/pay/key"], "backed up").await;
    let message = refusal(restore(&scratch, "?mount=pay", backup(&source).await).await, 400).await;
    assert!(message.contains("restore the whole backup into an empty vault"), "{message}");
}

/// Creates a secret whose target is never contacted.
async fn create_managed(vault: &Vault, name: &str) {
    let target = json!({"type": "postgres", "hosts": ["127.0.0.1:1"]});
    let body = json!({"name": name, "kind": "automatic", "username": "app", "password": "p",
                      "rotation_interval_secs": 86_400, "target": target});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
}

#[tokio::test]
async fn a_folder_does_not_pause_the_work_of_a_cluster_in_use() {
    let source = Vault::start(&[]);
    let busy = Vault::start(&[]);
    create_managed(&source, "shop/db").await;
    create_managed(&busy, "pay/db").await;
    for query in ["?prefix=shop/&other_cluster=true", "?prefix=shop/&other_cluster=true&dry_run=true"] {
        let message = refusal(restore(&busy, query, backup(&source).await).await, 409).await;
        assert!(message.contains("--no-rotation"), "{message}");
    }
    expect_code(&run(&source, &["secret", "set", "shop/db", "--no-rotation"]), 0, "");
    assert_eq!(restore(&busy, "?prefix=shop/&other_cluster=true", backup(&source).await).await.status(), 204);
    assert!(!is_paused(&busy).await);
}

/// Regression test: the copy was not paused, so undeleting the secret began to rotate the original's password.
#[tokio::test]
async fn a_deleted_secret_with_a_target_pauses_a_copy() {
    let source = Vault::start(&[]);
    let copy = Vault::start(&[]);
    create_managed(&source, "shop/db").await;
    expect_code(&run(&source, &["secret", "delete", "shop/db", "--yes"]), 0, "");
    assert_eq!(restore(&copy, "", backup(&source).await).await.status(), 204);
    assert!(is_paused(&copy).await);
}
