//! An empty directory in which `server init` runs, and the server that its printed command starts.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{executable, signal};
use reqwest::{Certificate, Client};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::authenticator;
use crate::terminal::expect_code;
use crate::vault::expect;

/// The settings file and the start command must both quote this name.
const DIRECTORY: &str = "team's $vault";
pub(super) const PASSWORD: &str = "chosen-at-the-link";

pub(super) struct Machine {
    pub(super) home: TempDir,
    pub(super) port: u16,
    pub(super) node_port: u16,
}

impl Machine {
    pub(super) fn new() -> Machine {
        Machine { home: TempDir::new().unwrap(), port: free_port(), node_port: free_port() }
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(DIRECTORY).join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.file(name).parent().unwrap()).unwrap();
        fs::write(self.file(name), text).unwrap();
    }

    /// A later line takes precedence.
    pub(super) fn append_settings(&self, lines: &str) {
        self.write("vault.env", &(fs::read_to_string(self.file("vault.env")).unwrap() + lines));
    }

    pub(super) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", "/usr/bin:/bin").env("AWS_EC2_METADATA_DISABLED", "true");
        command.env("HOME", self.home.path()).current_dir(&self.home).stdin(Stdio::null());
        command
    }

    pub(super) fn cli(&self, line: &str) -> Command {
        let mut command = self.command(executable::path());
        command.args(line.split_whitespace());
        command
    }

    /// An option in `changes` replaces the usual one, and `--option=` omits it.
    pub(super) fn init(&self, changes: &str) -> Command {
        let usual = format!(
            "--name=localhost --listen=127.0.0.1:{} --node-address=127.0.0.1:{} --master-key=file --tls=private-ca \
             --allow=any --backup-to=local --admin=ada",
            self.port, self.node_port
        );
        let mut command = self.cli("server init --yes");
        command.args(["--dir", DIRECTORY]);
        command.args(
            usual.split(' ').filter(|option| !changes.contains(option.split_inclusive('=').next().unwrap())),
        );
        command.args(changes.split_whitespace().filter(|option| !option.ends_with('=')));
        command
    }

    pub(super) fn change(&self, options: &str) -> Command {
        let mut command = self.cli(&format!("server init --change --yes {options}"));
        command.args(["--dir", DIRECTORY]);
        command
    }

    /// Every file and directory.
    pub(super) fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut found = BTreeMap::new();
        collect(self.home.path(), &mut found);
        found
    }

    #[track_caller]
    pub(super) fn expect_unchanged(&self, changes: &str, code: i32, text: &str) -> String {
        let before = self.contents();
        let printed = outcome(&mut self.init(changes), code, text);
        assert!(self.contents() == before, "{changes} changed a file");
        printed
    }

    pub(super) async fn start(&self, printed: &str, ca_file: &str) -> Server {
        let server = self.spawn(printed, ca_file);
        until("the server is ready", async || (server.status_of("/readyz").await? == 200).then_some(()))
            .await;
        server
    }

    /// Does not wait until the server is ready.
    pub(super) fn spawn(&self, printed: &str, ca_file: &str) -> Server {
        let script = format!("exec {}", line_with(printed, "sh -c"));
        let child = self
            .command("sh")
            .args(["-c", &script])
            .current_dir("/")
            .env("VAULT_LOG", "error")
            .spawn()
            .unwrap();
        let ca = Certificate::from_pem(&fs::read(self.file(ca_file)).unwrap()).unwrap();
        let http = Client::builder().no_proxy().tls_certs_only([ca]).build().unwrap();
        Server { child, http, url: format!("https://localhost:{}", self.port) }
    }
}

fn collect(directory: &Path, found: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            collect(&path, found);
        }
        found.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
}

#[track_caller]
pub(super) fn outcome(command: &mut Command, code: i32, text: &str) -> String {
    let output = command.output().unwrap();
    expect_code(&output, code, text);
    String::from_utf8(output.stdout).unwrap()
}

#[track_caller]
pub(super) fn line_with<'a>(printed: &'a str, part: &str) -> &'a str {
    printed.lines().find(|line| line.contains(part)).expect(printed).trim()
}

pub(super) struct Server {
    child: Child,
    http: Client,
    pub(super) url: String,
}

impl Server {
    pub(super) async fn status_of(&self, path: &str) -> Option<u16> {
        Some(self.http.get(format!("{}{path}", self.url)).send().await.ok()?.status().as_u16())
    }

    /// Creates a secret whose value is its name, and returns the status.
    pub(super) async fn create(&self, token: &str, name: &str) -> u16 {
        let request = self.http.post(format!("{}/v1/secrets", self.url)).bearer_auth(token);
        let body = json!({"name": name, "kind": "manual", "value": name});
        request.json(&body).send().await.unwrap().status().as_u16()
    }

    pub(super) async fn value(&self, token: &str, name: &str) -> Value {
        let url = format!("{}/v1/secrets/{name}?consistency=linearizable", self.url);
        expect(self.http.get(url).bearer_auth(token), 200).await["value"].take()
    }

    /// Unlike a drop, this lets a leader hand over.
    pub(super) fn stop(mut self) {
        signal::send(self.child.id(), "TERM");
        assert!(self.child.wait().unwrap().success());
    }

    /// Chooses a password at the printed link, and returns the status.
    pub(super) async fn open_link(&self, printed: &str) -> u16 {
        let (page, code) = line_with(printed, "/ui/invitation#").split_once('#').unwrap();
        let form = self.http.post(page).header("sec-fetch-site", "same-origin");
        let form = form.header("content-type", "application/x-www-form-urlencoded");
        form.body(format!("code={code}&password={PASSWORD}&repeated={PASSWORD}"))
            .send()
            .await
            .unwrap()
            .status()
            .as_u16()
    }

    /// Uses the link, enrolls the required second factor and returns a token.
    pub(super) async fn accept(&self, name: &str, printed: &str) -> String {
        self.enroll(name, printed).await.0
    }

    /// Also returns the factor's key.
    pub(super) async fn enroll(&self, name: &str, printed: &str) -> (String, String) {
        assert_eq!(self.open_link(printed).await, 200);
        let login = self.post(&format!("auth/userpass/login/{name}"), &json!({"password": PASSWORD})).await;
        assert_eq!(login["auth"]["client_token"], "");
        let challenge = &login["auth"]["mfa_requirement"];
        let method = challenge["mfa_constraints"]["invited-users"]["any"][0]["id"].as_str().unwrap();
        let mut answer = json!({"mfa_request_id": challenge["mfa_request_id"], "mfa_method_id": method});
        let key = self.post("identity/mfa/method/totp/self-enroll", &answer).await;
        answer["mfa_payload"] =
            json!({method: [authenticator::code(key["data"]["url"].as_str().unwrap(), 0)]});
        (self.validate(&answer).await, key["data"]["url"].as_str().unwrap().to_owned())
    }

    pub(super) async fn log_in_again(&self, name: &str, factor: &str) -> String {
        let login = self.post(&format!("auth/userpass/login/{name}"), &json!({"password": PASSWORD})).await;
        let challenge = &login["auth"]["mfa_requirement"];
        let method = challenge["mfa_constraints"]["invited-users"]["any"][0]["id"].as_str().unwrap();
        let payload = json!({method: [authenticator::code(factor, 1)]});
        self.validate(&json!({"mfa_request_id": challenge["mfa_request_id"], "mfa_payload": payload})).await
    }

    pub(super) async fn accepts_password(&self, name: &str) -> bool {
        let login = self.http.post(format!("{}/v1/auth/userpass/login/{name}", self.url));
        login.json(&json!({"password": PASSWORD})).send().await.unwrap().status().is_success()
    }

    async fn validate(&self, answer: &Value) -> String {
        self.post("sys/mfa/validate", answer).await["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    async fn post(&self, path: &str, body: &Value) -> Value {
        expect(self.http.post(format!("{}/v1/{path}", self.url)).json(body), 200).await
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}
