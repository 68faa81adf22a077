//! The web UI and the CLI merge and export the audit logs of all nodes and report unreachable nodes.

use std::process::Output;

use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::json;

use super::Cluster;
use crate::terminal::expect_code;
use crate::vault::{ADMIN, expect};

impl Cluster {
    /// Signs in to the web UI and returns the session cookie.
    pub(super) async fn session(&self, id: u64) -> String {
        let request = self.request(id, Method::POST, "/ui/sign-in").header("sec-fetch-site", "same-origin");
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let response = request.body(format!("with=token&token={ADMIN}")).send().await.unwrap();
        assert_eq!(response.status(), 303);
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        cookie.split(';').next().unwrap().to_owned()
    }

    /// Returns the exit code and both outputs of `audit search` through node 1.
    fn search_creations(&self) -> (Option<i32>, String) {
        let output = self.run_audit(&["search", "--action", "secret.create", "--since", "1h"]);
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn run_audit(&self, words: &[&str]) -> Output {
        let mut command = std::process::Command::new(executable::path());
        command.env_clear().env("VAULT_ADDR", self.url(1)).env("VAULT_TOKEN", ADMIN);
        command.arg("audit").args(words).output().unwrap()
    }

    fn verify_saved(&self, contents: &[u8], options: &[&str]) -> Output {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, contents).unwrap();
        self.run_audit(&[&["verify", "--path", file.path().to_str().unwrap()], options].concat())
    }

    fn check_export_of_all_nodes(&self) {
        let export = self.run_audit(&["export", "--since", "1h"]);
        expect_code(&export, 0, "checksum sha256:");
        assert_eq!(String::from_utf8_lossy(&export.stdout).matches(r#""action":"secret.create""#).count(), 3);
        expect_code(&self.verify_saved(&export.stdout, &[]), 0, "node 3: records 1 to");
        expect_code(&self.verify_saved(&export.stdout, &["--against", &self.url(2)]), 0, "matches the logs");
        let node = tempfile::tempdir().unwrap();
        let log = node.path().join("audit.jsonl");
        std::fs::write(log.with_added_extension("lock"), "").unwrap();
        std::fs::write(&log, &export.stdout).unwrap();
        expect_code(&self.run_audit(&["verify", "--path", log.to_str().unwrap()]), 1, "malformed record");
        let edited = String::from_utf8(export.stdout).unwrap().replace("made-at-2", "made-at-9");
        expect_code(&self.verify_saved(edited.as_bytes(), &[]), 1, "node 2, record");
        let search = self.run_audit(&["search", "--since", "1h", "--all"]);
        expect_code(&self.verify_saved(&search.stdout, &[]), 2, "is the output of `audit search`");
        expect_code(&self.verify_saved(b"", &[]), 2, "is empty");
        let future = self.run_audit(&["export", "--since", "1h", "--until", "2999-01-01"]);
        expect_code(&future, 1, "the period has not ended");
    }

    async fn page(&self, id: u64, path: &str, cookie: &str) -> String {
        let response = self.request(id, Method::GET, path).header("cookie", cookie).send().await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        response.text().await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn searches_merge_audit_logs() {
    let mut cluster = Cluster::start(3).await;
    for id in 1..=3 {
        let secret = json!({"name": format!("made-at-{id}"), "kind": "manual", "value": "v"});
        expect(cluster.admin(id, Method::POST, "/v1/secrets").json(&secret), 201).await;
    }
    let backup = cluster.admin(2, Method::GET, "/v1/backup").send().await.unwrap();
    assert_eq!(backup.status(), 200);
    backup.bytes().await.unwrap();

    let cookie = cluster.session(1).await;
    let html = cluster.page(1, "/ui/audit?action=change", &cookie).await;
    for id in 1..=3 {
        assert!(html.contains(&format!("/ui/secrets/made-at-{id}\"")), "node {id}: {html}");
    }
    assert!(!html.contains("is unreachable.</b>"), "{html}");
    let health = cluster.page(1, "/ui/health", &cookie).await;
    assert!(!health.contains("none recorded"), "node 2 made a backup: {health}");

    let (code, found) = cluster.search_creations();
    assert_eq!((code, found.lines().count(), found.matches("made-at-").count()), (Some(0), 3, 3), "{found}");
    cluster.check_export_of_all_nodes();

    cluster.kill(3);
    let export = cluster.run_audit(&["export", "--since", "1h"]);
    expect_code(&export, 1, "the export is incomplete");
    expect_code(&cluster.verify_saved(&export.stdout, &[]), 1, "incomplete: node 3");
    let (code, found) = cluster.search_creations();
    assert!(
        code == Some(1) && found.contains("made-at-2") && found.contains("node 3 did not answer"),
        "{found}"
    );
    let html = cluster.page(1, "/ui/audit?action=change", &cookie).await;
    assert!(html.contains("Node 3 is unreachable"), "{html}");
    assert!(html.contains("made-at-2") && !html.contains("made-at-3"), "{html}");
}
