//! Test harness that runs the server binary on a temporary data directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::wait::until;
use reqwest::{Client, Method, RequestBuilder, StatusCode};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::Instant;

/// The admin token of every vault that a test starts.
pub(crate) const ADMIN: &str = "hvt_the-bootstrap-token-of-the-tests";
/// 32 bytes in base64.
pub(crate) const MASTER_KEY: &str = "dGhpcyBpcyBhIDMyIGJ5dGUgbWFzdGVyIGtleSAhISE=";
/// Simulates a system without CA certificates, which plain HTTP must not require.
pub(crate) const NO_SYSTEM_CAS: (&str, &str) = ("SSL_CERT_DIR", "/nonexistent");

/// Generous enough for startup on a loaded machine.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A server's data directory and settings, and its process while it is running.
pub(crate) struct Vault {
    dir: TempDir,
    /// Command prefix that wraps the server, for example to enter a network namespace.
    launcher: Vec<String>,
    /// The binary for the next start.
    pub(crate) program: String,
    pub(crate) settings: BTreeMap<String, String>,
    running: Option<Running>,
    pub(crate) http: Client,
    pub(crate) scheme: &'static str,
}

struct Running {
    child: Child,
    address: String,
}

impl Vault {
    /// Starts a server. Unless `settings` override it, loopback may read and lockout is disabled.
    pub(crate) fn start(settings: &[(&str, &str)]) -> Vault {
        let mut vault = Vault::prepare(settings);
        vault.resume();
        vault
    }

    /// Like [`Vault::start`], but does not start the process.
    pub(crate) fn prepare(settings: &[(&str, &str)]) -> Vault {
        let defaults = [
            ("VAULT_KMS_MODE", "local"),
            ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY),
            ("VAULT_BOOTSTRAP_TOKEN", ADMIN),
            ("VAULT_ALLOWED_IPS", "127.0.0.0/8"),
            ("VAULT_AUTH_MAX_FAILURES", "0"),
            ("VAULT_API_LISTEN", "127.0.0.1:0"),
            ("VAULT_SHUTDOWN_DELAY_SECS", "0"),
            ("VAULT_LOG", "info"),
            ("VAULT_LOG_FORMAT", "json"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let settings = defaults.iter().chain(settings).map(owned).collect();
        let dir = TempDir::new().unwrap();
        // Plain HTTP needs no CA certificates, and the system's are slow to load.
        let http = Client::builder().tls_certs_only([]).build().unwrap();
        let program = crate::test_env::binary();
        Vault { dir, launcher: Vec::new(), program, settings, running: None, http, scheme: "http" }
    }

    /// Sets a wrapper command, which must `exec` the server.
    pub(crate) fn launched_by(mut self, launcher: Vec<String>) -> Vault {
        self.launcher = launcher;
        self
    }

    /// From the next start, the node accepts 416 connections, and 312 from one address.
    pub(crate) fn limit_connections(&mut self) {
        self.launcher.extend(["prlimit", "--nofile=832"].map(str::to_owned));
    }

    /// Changes a setting for the next start.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.settings.insert(name.to_owned(), value.to_owned());
    }

    /// Removes a setting for the next start.
    pub(crate) fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    /// Starts the process on the existing data and waits until it is serving.
    pub(crate) fn resume(&mut self) {
        assert!(self.running.is_none(), "server is already running");
        let child = self.command().spawn().unwrap();
        let mut running = Running { child, address: String::new() };
        running.address = wait_for_address(&mut running.child, &self.log_path());
        self.running = Some(running);
    }

    /// Starts the process and doesn't wait for it. `VAULT_API_LISTEN` must name a port.
    pub(crate) fn spawn(&mut self) {
        assert!(self.running.is_none(), "server is already running");
        let child = self.command().spawn().unwrap();
        self.running = Some(Running { child, address: self.settings["VAULT_API_LISTEN"].clone() });
    }

    /// Starts the process and kills it after the given delay, even during startup.
    pub(crate) fn resume_and_kill(&mut self, after: Duration) {
        assert!(self.running.is_none(), "server is already running");
        let mut child = self.command().spawn().unwrap();
        #[expect(clippy::disallowed_methods, reason = "blocks while waiting for a child process")]
        std::thread::sleep(after);
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Builds the server command, redirecting its output to freshly truncated log files.
    pub(crate) fn command(&self) -> Command {
        let own = [self.program.clone(), "server".to_owned()];
        let words: Vec<_> = self.launcher.iter().chain(&own).collect();
        let mut command = Command::new(words[0]);
        command
            .args(&words[1..])
            .env_clear()
            .envs(&self.settings)
            .env("VAULT_DATA_DIR", self.data_dir())
            .stdin(Stdio::null())
            .stdout(File::create(self.home().join("stdout.log")).unwrap())
            .stderr(File::create(self.log_path()).unwrap());
        command
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(&mut self) {
        let mut running = self.running.take().unwrap();
        running.child.kill().unwrap();
        running.child.wait().unwrap();
    }

    /// Sends SIGTERM and returns the exit status.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.request_stop();
        self.wait_for_exit()
    }

    /// Sends SIGTERM without waiting.
    pub(crate) fn request_stop(&self) {
        self.signal("TERM");
    }

    /// Sends the signal of this name. For `STOP`, waits until it has taken effect.
    pub(crate) fn signal(&self, name: &str) {
        hyperion_vault_fixtures::signal::send(self.pid(), name);
    }

    /// Waits for the process to exit.
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        self.running.take().unwrap().child.wait().unwrap()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.running.as_ref().unwrap().child.id()
    }

    /// Returns the directory that contains the data directory and the log files.
    pub(crate) fn home(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Returns the file that captures stderr of the latest run.
    pub(crate) fn log_path(&self) -> PathBuf {
        self.dir.path().join("stderr.log")
    }

    /// Returns the log so far. A background thread writes it, so it may lack the lines of a finished request.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    /// Waits until the log contains `text`, and returns the log.
    pub(crate) async fn wait_for_log(&self, text: &str) -> String {
        let condition = format!("the log contains {text:?}");
        until(&condition, async || Some(self.log()).filter(|log| log.contains(text))).await
    }

    pub(crate) fn audit_path(&self) -> PathBuf {
        self.data_dir().join("audit/audit.jsonl")
    }

    /// `127.0.0.1:<port>`.
    pub(crate) fn address(&self) -> &str {
        &self.running.as_ref().unwrap().address
    }

    /// Builds a request without a token.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}://{}{path}", self.scheme, self.address()))
    }

    /// Builds a request with the admin token.
    pub(crate) fn admin(&self, method: Method, path: &str) -> RequestBuilder {
        self.request(method, path).bearer_auth(ADMIN)
    }

    /// Sends `body` with the admin token and asserts the status. Returns the response JSON, or null if there is none.
    pub(crate) async fn expect(&self, method: Method, path: &str, body: Value, status: u16) -> Value {
        let mut request = self.admin(method, path);
        if !body.is_null() {
            request = request.json(&body);
        }
        expect(request, status).await
    }

    /// Deletes as the admin, even if an environment then cannot start.
    pub(crate) async fn delete_insisting(&self, path: &str) {
        expect(self.admin(Method::DELETE, path).header("x-allow-broken", "true"), 204).await;
    }
}

/// Number of lines of the server's log that a failing test prints.
const FAILURE_LOG_LINES: usize = 30;

impl Drop for Vault {
    #[expect(
        clippy::print_stdout,
        reason = "the log is deleted with the directory, and explains most failures"
    )]
    fn drop(&mut self) {
        if let Some(running) = &mut self.running {
            let _ = running.child.kill();
            let _ = running.child.wait();
        }
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(FAILURE_LOG_LINES)..].join("\n");
            println!("end of {}:\n{tail}", self.log_path().display());
        }
    }
}

/// Sends the request and asserts the status. Returns the response JSON, or null if there is none.
pub(crate) async fn expect(request: RequestBuilder, status: u16) -> Value {
    let response = request.send().await.unwrap();
    let (got, url) = (response.status(), response.url().clone());
    let text = response.text().await.unwrap();
    assert_eq!(got, StatusCode::from_u16(status).unwrap(), "{url}: {text}");
    serde_json::from_str(&text).unwrap_or(Value::Null)
}

/// Joins a response's notices, from its headers and from the warnings in its body.
pub(crate) async fn notices(response: reqwest::Response) -> String {
    let headers = response.headers().clone();
    let body: Value = response.json().await.unwrap_or_default();
    let in_headers = headers.get_all("x-vault-notice").iter().map(|notice| notice.to_str().unwrap());
    let in_body = body["warnings"].as_array().into_iter().flatten().map(|warning| warning.as_str().unwrap());
    in_headers.chain(in_body).collect()
}

/// Resident memory of the vault's process, in bytes.
pub(crate) fn resident_bytes(vault_pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{vault_pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() * 1_024
}

fn wait_for_address(child: &mut Child, log: &Path) -> String {
    let started = Instant::now();
    loop {
        let text = std::fs::read_to_string(log).unwrap_or_default();
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let serving = lines.map(|line| line["fields"].clone()).find(|fields| fields["message"] == "serving");
        if let Some(fields) = serving {
            return fields["address"].as_str().unwrap().to_owned();
        }
        if let Some(status) = child.try_wait().unwrap() {
            panic!("server exited with {status}: {text}");
        }
        assert!(started.elapsed() < START_TIMEOUT, "server did not start: {text}");
        #[expect(clippy::disallowed_methods, reason = "blocks while waiting for a child process")]
        std::thread::sleep(Duration::from_millis(20));
    }
}
