//! The `backup`, `restore` and `audit` commands.

mod audit_archive;
mod audit_faults;

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::audit_log::records;
use crate::vault::{ADMIN, Vault, expect};

/// Builds a CLI command that runs in the server's directory, with its address and the admin token.
fn program(vault: &Vault, words: &[&str]) -> Command {
    let mut command = Command::new(executable::path());
    command.args(words).env_clear().current_dir(vault.home()).stdin(Stdio::null());
    if vault.is_running() {
        command.env("VAULT_ADDR", format!("http://{}", vault.address())).env("VAULT_TOKEN", ADMIN);
    }
    command
}

fn run(vault: &Vault, words: &[&str]) -> Output {
    program(vault, words).output().unwrap()
}

fn output_text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[track_caller]
fn expect_code(output: &Output, code: i32, words: &str) {
    let text = output_text(output);
    assert!(output.status.code() == Some(code) && text.contains(words), "{:?}: {text}", output.status);
    assert!(!text.contains(ADMIN));
}

async fn put(vault: &Vault, name: &str) {
    let body = json!({"name": name, "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
}

#[tokio::test]
async fn backup_verify_and_restore() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db").await;
    expect_code(&run(&vault, &["backup", "b.jsonl"]), 0, "b.jsonl: OK");
    expect_code(&run(&vault, &["backup", "verify", "b.jsonl"]), 0, "secrets: 1, versions: 1");
    expect_code(&run(&vault, &["backup", "b.jsonl"]), 1, "already exists");
    put(&vault, "shop/new").await;
    expect_code(
        &run(&vault, &["restore", "b.jsonl", "--dry-run"]),
        0,
        "secrets: 0 added, 0 changed, 1 removed\n  - shop/new",
    );
    expect_code(&run(&vault, &["restore", "b.jsonl"]), 1, "pass --yes to proceed (nothing was changed)");
    expect(vault.request(Method::GET, "/v1/secrets/shop/new"), 200).await;
    expect_code(
        &run(&vault, &["restore", "b.jsonl", "--yes"]),
        0,
        "the restored values require master key local:",
    );
    expect(vault.request(Method::GET, "/v1/secrets/shop/new"), 404).await;
    let named = run(&vault, &["backup"]);
    expect_code(&named, 0, "hyperion-vault-");
    let piped = run(&vault, &["backup", "-"]);
    fs::write(vault.home().join("piped.jsonl"), &piped.stdout).unwrap();
    expect_code(&run(&vault, &["backup", "verify", "piped.jsonl"]), 0, ": OK");
}

#[tokio::test]
async fn reports_corrupt_backup_and_request_errors() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db").await;
    run(&vault, &["backup", "b.jsonl"]);
    let path = vault.home().join("b.jsonl");
    let whole = fs::read_to_string(&path).unwrap();
    fs::write(&path, whole.replacen("shop/db", "shop/dc", 1)).unwrap();
    expect_code(&run(&vault, &["backup", "verify", "b.jsonl"]), 1, "damaged backup, line 5");
    expect_code(&run(&vault, &["restore", "b.jsonl", "--yes"]), 1, "damaged backup, line 5");
    let mut unauthorized = program(&vault, &["backup", "c.jsonl"]);
    expect_code(&unauthorized.env("VAULT_TOKEN", "hvt_wrong").output().unwrap(), 4, "set VAULT_TOKEN");
    let mut misconfigured = program(&vault, &["backup", "c.jsonl"]);
    expect_code(&misconfigured.env("VAULT_ADDR", "not an address").output().unwrap(), 1, "invalid address");
    assert!(!vault.home().join("c.jsonl").exists());
    let left: Vec<_> = fs::read_dir(vault.home()).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert!(left.iter().all(|name| !name.to_string_lossy().starts_with(".hyperion")), "{left:?}");
}

#[tokio::test]
async fn skips_unreachable_node() {
    let vault = Vault::start(&[]);
    let mut command = program(&vault, &["backup", "b.jsonl"]);
    command.env("VAULT_ADDR", format!("http://127.0.0.1:1,http://{}", vault.address()));
    expect_code(&command.output().unwrap(), 0, ": OK");
}

/// Returns a stopped server whose audit log spans several segments and is fully anchored.
async fn stopped_vault() -> Vault {
    let mut vault = Vault::start(&[("VAULT_AUDIT_SEGMENT_BYTES", "65536"), ("VAULT_AUDIT_ANCHOR_SECS", "1")]);
    for number in 0..700 {
        vault.expect(Method::GET, &format!("/v1/versions/s{number}"), Value::Null, 404).await;
    }
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    vault.terminate();
    vault
}

/// Copies the audit log's files to a new directory, and returns its path.
fn copy_audit_log(vault: &Vault) -> std::path::PathBuf {
    let copy = tempfile::tempdir_in(vault.home()).unwrap().keep();
    for file in fs::read_dir(vault.audit_path().parent().unwrap()).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    copy
}

/// A tampered copy of an audit log, and a server that runs on the original and supplies the anchored heads.
struct Tampered {
    vault: Vault,
    copy: std::path::PathBuf,
}

impl Tampered {
    /// Applies `tamper` to a copy of the log and restarts the server on the original.
    async fn with(tamper: impl FnOnce(&Path)) -> Tampered {
        let mut vault = stopped_vault().await;
        let copy = copy_audit_log(&vault);
        tamper(&copy);
        vault.set("VAULT_AUDIT_ANCHOR_SECS", "86400");
        vault.resume();
        Tampered { vault, copy: copy.join("audit.jsonl") }
    }

    fn offline(&self) -> Output {
        run(&self.vault, &["audit", "verify", "--path", self.copy.to_str().unwrap()])
    }

    fn with_anchors(&self) -> Output {
        let url = format!("http://{}", self.vault.address());
        run(&self.vault, &["audit", "verify", "--path", self.copy.to_str().unwrap(), "--against", &url])
    }
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<String>)) {
    let mut lines: Vec<_> = fs::read_to_string(path).unwrap().lines().map(str::to_owned).collect();
    change(&mut lines);
    let mut file = fs::File::create(path).unwrap();
    lines.iter().for_each(|line| writeln!(file, "{line}").unwrap());
}

/// Returns the closed segments, oldest first.
fn segments(directory: &Path) -> Vec<std::path::PathBuf> {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let mut segments: Vec<_> = files.filter(|path| path.to_string_lossy().contains(".jsonl.0")).collect();
    segments.sort();
    segments
}

#[tokio::test]
async fn verifies_intact_audit_log() {
    let untouched = Tampered::with(|_| ()).await;
    assert!(segments(untouched.copy.parent().unwrap()).len() >= 3, "expected several segments");
    expect_code(&untouched.offline(), 0, "not compared with anchored heads");
    expect_code(&untouched.with_anchors(), 0, "matches all");
}

#[tokio::test]
async fn detects_tampering_offline() {
    type Tampering = fn(&Path);
    let tamperings: [(Tampering, &str); 5] = [
        (
            |copy| edit(&segments(copy)[0], |lines| lines[9] = lines[9].replacen("not_found", "ok", 1)),
            ":10: record 10: ",
        ),
        (
            |copy| edit(&segments(copy)[0], |lines| drop(lines.remove(9))),
            ":10: record 10: records are missing from here through 10",
        ),
        (
            |copy| edit(&segments(copy)[0], |lines| lines.swap(9, 12)),
            ":10: record 10: found record 13 instead",
        ),
        (|copy| fs::remove_file(&segments(copy)[1]).unwrap(), "a segment was deleted"),
        (
            |copy| fs::copy(&segments(copy)[0], &segments(copy)[1]).map(|_| ()).unwrap(),
            "the segment was replaced",
        ),
    ];
    let vault = stopped_vault().await;
    for (tamper, label) in tamperings {
        let copy = copy_audit_log(&vault);
        tamper(&copy);
        let output = run(&vault, &["audit", "verify", "--path", copy.join("audit.jsonl").to_str().unwrap()]);
        expect_code(&output, 1, "FAILED");
        expect_code(&output, 1, label);
    }
}

#[tokio::test]
async fn anchors_detect_truncation_and_replacement() {
    let cut = Tampered::with(|copy| edit(&copy.join("audit.jsonl"), |lines| drop(lines.pop()))).await;
    expect_code(&cut.offline(), 0, ": OK");
    expect_code(&cut.with_anchors(), 1, "the log is truncated");

    let rewritten = Tampered::with(|copy| {
        for file in fs::read_dir(copy).unwrap() {
            fs::remove_file(file.unwrap().path()).unwrap();
        }
        let mut other = Vault::start(&[]);
        other.terminate();
        fs::copy(other.audit_path(), copy.join("audit.jsonl")).unwrap();
    })
    .await;
    expect_code(&rewritten.offline(), 0, ": OK");
    let output = rewritten.with_anchors();
    expect_code(&output, 1, "FAILED");
}

/// Alters the records and recomputes the hash chain, as an attacker who knows the format could.
fn recompute_chain(copy: &Path) {
    let mut prev = [0; 32];
    let mut files = segments(copy);
    files.push(copy.join("audit.jsonl"));
    for file in files {
        edit(&file, |lines| {
            for line in lines {
                let (record, _) = line.split_once(r#","prev":""#).unwrap();
                let hashed =
                    format!(r#"{},"prev":"{}""#, record.replacen("not_found", "ok", 1), hex::encode(prev));
                let label = b"hyperion-vault audit record v1\0".as_slice();
                prev = Sha256::digest([label, &prev, hashed.as_bytes()].concat()).into();
                *line = format!(r#"{hashed},"hash":"{}"}}"#, hex::encode(prev));
            }
        });
    }
}

#[tokio::test]
async fn anchors_detect_recomputed_chain() {
    let forged = Tampered::with(recompute_chain).await;
    expect_code(&forged.offline(), 0, ": OK");
    expect_code(&forged.with_anchors(), 1, "the log was rewritten");
}

/// Regression test: missing leading records used to be attributed to retention.
#[tokio::test]
async fn anchors_detect_missing_first_segment() {
    let truncated = Tampered::with(|copy| {
        segments(copy).iter().take(2).for_each(|segment| fs::remove_file(segment).unwrap());
    })
    .await;
    expect_code(&truncated.offline(), 0, "not compared with anchored heads");
    expect_code(&truncated.with_anchors(), 1, "records 1 to ");
}

#[tokio::test]
async fn reports_truncation_after_restart() {
    let mut vault = stopped_vault().await;
    edit(&vault.audit_path(), |lines| drop(lines.pop()));
    vault.resume();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let (url, path) = (format!("http://{}", vault.address()), vault.audit_path());
    let words = ["audit", "verify", "--path", path.to_str().unwrap(), "--against", &url];
    expect_code(&run(&vault, &words), 1, "an earlier audit log of this node");
    expect_code(&run(&vault, &[&words[..], &["--accept-new-trail"]].concat()), 0, "matches all");
}

#[tokio::test]
async fn inconclusive_verification_exits_with_2() {
    let vault = Vault::start(&[]);
    expect_code(&run(&vault, &["audit", "verify", "--path", "/nowhere/audit.jsonl"]), 2, "/nowhere");
    let path = vault.audit_path();
    let words = ["audit", "verify", "--path", path.to_str().unwrap(), "--against", "http://127.0.0.1:1"];
    expect_code(&run(&vault, &words), 2, "no node could be reached");
}

#[tokio::test]
async fn tail_follows_without_gaps() {
    let vault = Vault::start(&[]);
    for name in ["a", "b", "c"] {
        put(&vault, name).await;
    }
    let output = run(&vault, &["audit", "tail", "-n", "2", "--action", "secret.create"]);
    let names = |text: &str| -> Vec<String> {
        let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        lines.map(|record| record["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(&String::from_utf8(output.stdout).unwrap()), ["b", "c"]);

    let file = fs::File::create(vault.home().join("followed")).unwrap();
    let words = ["audit", "tail", "-f", "-n", "1", "--action", "secret.create"];
    let mut following = program(&vault, &words).stdout(file).spawn().unwrap();
    let followed = || fs::read_to_string(vault.home().join("followed")).unwrap();
    let wait_for = async |count: usize| {
        for _ in 0..400 {
            if followed().lines().count() >= count {
                return;
            }
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
        panic!("{}", followed());
    };
    wait_for(1).await;
    for number in 0..30 {
        put(&vault, &format!("n{number}")).await;
    }
    wait_for(31).await;
    following.kill().unwrap();
    following.wait().unwrap();
    let expected: Vec<_> =
        ["c".to_owned()].into_iter().chain((0..30).map(|number| format!("n{number}"))).collect();
    assert_eq!(names(&followed()), expected);
    assert!(records(&vault).len() > 30);
}

/// Each poll is itself audited, so printing those records would produce endless output.
#[tokio::test]
async fn tail_omits_only_its_own_polls() {
    let vault = Vault::start(&[]);
    let file = fs::File::create(vault.home().join("followed")).unwrap();
    let mut following = program(&vault, &["audit", "tail", "-f", "-n", "1"]).stdout(file).spawn().unwrap();
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    let other = vault.admin(Method::GET, "/v1/admin/audit").send().await.unwrap();
    put(&vault, "a").await;
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    following.kill().unwrap();
    following.wait().unwrap();
    let followed = fs::read_to_string(vault.home().join("followed")).unwrap();
    let followed: Vec<Value> = followed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let polls: Vec<_> = followed.iter().filter(|record| record["action"] == "audit.read").collect();
    assert_eq!(polls.len(), 1, "{polls:?}");
    assert_eq!(polls[0]["request_id"], other.headers()["x-request-id"].to_str().unwrap());
    assert_eq!(followed.last().unwrap()["action"], "secret.create");
    assert!(records(&vault).iter().filter(|record| record["action"] == "audit.read").count() > 4);
}
