//! Development servers that are started as a compose file or Testcontainers starts Vault.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use hyperion_vault_fixtures::{executable, signal};
use reqwest::{Client, Method, RequestBuilder};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::vault::{Vault, expect};

const WAIT_MAX: Duration = Duration::from_secs(60);
const VARIABLES: [(&str, &str); 2] =
    [("VAULT_DEV_ROOT_TOKEN_ID", "root"), ("VAULT_DEV_LISTEN_ADDRESS", "0.0.0.0:0")];

fn command(home: &Path, line: &str) -> Command {
    let mut command = Command::new(executable::path());
    command.args(line.split(' ')).current_dir(home).env_clear().env("TMPDIR", home).envs(VARIABLES);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

async fn refusal(home: &Path, line: &str) -> String {
    let output = timeout(WAIT_MAX, command(home, line).output()).await.unwrap().unwrap();
    assert!(!output.status.success(), "{line}");
    String::from_utf8(output.stderr).unwrap()
}

struct Running {
    child: Child,
    url: String,
    http: Client,
}

impl Running {
    async fn start(command: &mut Command) -> Running {
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut printed = String::new();
        while !printed.contains("Development mode should NOT be used in production") {
            let Some(line) = timeout(WAIT_MAX, lines.next_line()).await.unwrap().unwrap() else {
                panic!("{:?}", child.wait_with_output().await);
            };
            printed.push_str(&line);
            printed.push('\n');
        }
        let url = printed.split_whitespace().nth(1).unwrap().to_owned();
        for line in [
            format!("Api Address: {url}\n").as_str(),
            "export VAULT_ADDR=",
            "\nUnseal Key: ",
            "\nRoot Token: ",
        ] {
            assert!(printed.contains(line), "{printed}");
        }
        Running { child, url, http: Client::builder().no_proxy().tls_certs_only([]).build().unwrap() }
    }

    fn request(&self, method: Method, path: &str, token: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}/v1/{path}", self.url));
        request.header("host", "vault:8200").header("x-vault-token", token)
    }

    /// Returns the standard error.
    async fn stop(self) -> String {
        signal::send(self.child.id().unwrap(), "TERM");
        let output = self.child.wait_with_output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    }
}

#[tokio::test]
async fn exposed_server_needs_its_token_and_leaves_no_data() {
    let home = tempfile::tempdir().unwrap();
    let mut in_container = command(home.path(), "vault server -dev -log-level=debug -log-format=json");
    in_container.env("TMPDIR", home.path().join("missing")).env("VAULT_DATA_DIR", home.path());
    let server = Running::start(&mut in_container).await;
    expect(server.request(Method::GET, "sys/health", ""), 200).await;
    let leader = expect(server.request(Method::GET, "sys/leader", ""), 200).await;
    assert_eq!(leader["leader_address"], "http://vault:8200");
    let proxied = server.request(Method::GET, "sys/leader", "").header("x-forwarded-proto", "https");
    assert_eq!(expect(proxied, 200).await["leader_address"], "https://vault:8200");
    expect(server.request(Method::PUT, "sys/audit/file", "root").json(&json!({"type": "file"})), 200).await;
    expect(server.request(Method::POST, "sys/mounts/secret", "root").json(&json!({"type": "kv"})), 400).await;
    let data = json!({"data": {"a": "b"}});
    expect(server.request(Method::POST, "secret/data/db", "root").json(&data), 200).await;
    for attempt in 0..30 {
        expect(server.request(Method::GET, "secret/data/db", &format!("wrong-{attempt}")), 403).await;
    }
    expect(server.request(Method::GET, "secret/data/db", "root"), 200).await;
    expect(server.http.get(format!("{}/v1/secrets/db", server.url)), 401).await;
    assert!(server.stop().await.contains("exposes its APIs and web UI on 0.0.0.0:"));
    assert_eq!(home.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn options_override_variables() {
    let home = tempfile::tempdir().unwrap();
    let line = "server -dev --data-dir vault-dev --port 0";
    let server = Running::start(command(home.path(), line).arg("-dev-root-token-id=mine")).await;
    expect(server.request(Method::GET, "auth/token/lookup-self", "mine"), 200).await;
    expect(server.request(Method::GET, "auth/token/lookup-self", "root"), 403).await;
    assert!(!server.stop().await.contains("exposes"));
    assert!(refusal(home.path(), line).await.contains("keeps the token of its first start"));
}

#[tokio::test]
async fn serves_kv_version_1_on_request() {
    let home = tempfile::tempdir().unwrap();
    let server = Running::start(&mut command(home.path(), "server -dev-kv-v1 --port 0")).await;
    expect(server.request(Method::POST, "secret/db", "root").json(&json!({"a": "b"})), 204).await;
    assert_eq!(expect(server.request(Method::GET, "secret/db", "root"), 200).await["data"]["a"], "b");
    server.stop().await;
}

#[tokio::test]
async fn bad_options_are_named() {
    let home = tempfile::tempdir().unwrap();
    for (line, expected) in [
        ("server -dev-root-token-id=root", "required arguments"),
        ("server -dev -dev-root-token-id=é", "printable ASCII"),
        ("server -dev -dev-listen-address=8200", "has no port"),
        ("server -dev -config=vault.hcl", "--config"),
    ] {
        let error = refusal(home.path(), line).await;
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[tokio::test]
async fn production_server_ignores_the_variables() {
    let vault = Vault::start(&VARIABLES);
    expect(vault.request(Method::GET, "/v1/sys/mounts").header("x-vault-token", "root"), 403).await;
    expect(vault.admin(Method::GET, "/v1/sys/mounts"), 200).await;
    expect(vault.admin(Method::PUT, "/v1/sys/audit/file").json(&json!({"type": "file"})), 400).await;
}
