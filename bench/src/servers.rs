//! Starts the servers under test, with one process per node.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::history::Material;
use hyperion_vault_api::secrets::CreateSecretRequest;
use hyperion_vault_api::text::SecretText;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};
use zeroize::Zeroizing;

use crate::load::{Load, Numbers};
use crate::rounds::Case;
use crate::vault_api::VaultApi;

/// Bootstrap token of the temporary vaults.
pub(crate) const TOKEN: &str = "hvt_of-a-vault-that-is-measured";
const MASTER_KEY: &str = "dGhpcyBpcyBhIDMyIGJ5dGUgbWFzdGVyIGtleSAhISE=";
/// Has the length of a generated password.
pub(crate) const VALUE: &str = "0123456789012345678901234567890123456789012";
const START_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Tells a build that is instrumented for profile-guided optimization where to write its profile.
const PROFILE_VARIABLE: &str = "LLVM_PROFILE_FILE";
/// Number of concurrent requests used to populate a vault.
const FILL_CONCURRENCY: usize = 128;

/// Paths shared by all parts of the benchmark.
#[derive(Clone)]
pub(crate) struct Environment {
    vault: PathBuf,
    /// A command line that precedes the server's.
    launcher: Vec<String>,
    pub(crate) folder: PathBuf,
    /// Path of the script for `wrk`.
    pub(crate) script: String,
}

impl Environment {
    pub(crate) fn new(vault: PathBuf, folder: PathBuf) -> anyhow::Result<Environment> {
        let script = folder.join("workload.lua");
        fs::write(&script, include_str!("workload.lua"))?;
        let script = script.to_str().context("the folder's name isn't UTF-8")?.to_owned();
        Ok(Environment { vault, launcher: Vec::new(), folder, script })
    }

    /// Returns the same environment for another build of the vault.
    pub(crate) fn with_vault(&self, vault: &Path) -> Environment {
        Environment { vault: vault.to_owned(), ..self.clone() }
    }

    pub(crate) fn launched_by(&self, launcher: Vec<String>) -> Environment {
        Environment { launcher, ..self.clone() }
    }

    /// Creates a temporary directory on the measured disk.
    pub(crate) fn home(&self) -> anyhow::Result<TempDir> {
        Ok(tempfile::tempdir_in(&self.folder)?)
    }

    /// Returns the server command with the common settings. Data and logs are stored in `home`.
    #[expect(clippy::disallowed_methods, reason = "LLVM defines this variable, and it is only passed on")]
    fn command(&self, home: &Path, name: &str) -> anyhow::Result<Command> {
        let mut command = Command::new(&self.vault);
        if let Some((program, options)) = self.launcher.split_first() {
            command = Command::new(program);
            command.args(options).arg(&self.vault);
        }
        command
            .arg("server")
            .env_clear()
            .envs(std::env::var_os(PROFILE_VARIABLE).map(|pattern| (PROFILE_VARIABLE, pattern)))
            .env("VAULT_KMS_MODE", "local")
            .env("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)
            .env("VAULT_BOOTSTRAP_TOKEN", TOKEN)
            .env("VAULT_ALLOWED_IPS", "127.0.0.1")
            .env("VAULT_LOG", "warn")
            .env("VAULT_DATA_DIR", home.join(name))
            .stderr(File::create(home.join(format!("{name}.log")))?)
            .stdout(Stdio::null())
            .kill_on_drop(true);
        Ok(command)
    }
}

pub(crate) fn free_port() -> anyhow::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}

/// A running server.
pub(crate) struct Server {
    /// `http://host:port`
    pub(crate) address: String,
    process: Child,
}

impl Server {
    pub(crate) fn start(command: &mut Command, address: String) -> anyhow::Result<Server> {
        Ok(Server { address, process: command.spawn().context("cannot start the server")? })
    }

    pub(crate) fn pid(&self) -> anyhow::Result<u32> {
        self.process.id().context("the server has exited")
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        Ok(self.process.kill().await?)
    }

    /// Sends SIGTERM and waits for the process to exit successfully.
    pub(crate) async fn terminate(&mut self) -> anyhow::Result<()> {
        // Every shell has `kill`, but not every system has it as a program.
        let script = format!("kill -TERM {}", self.pid()?);
        let sent = Command::new("sh").args(["-c", &script]).status().await?;
        ensure!(sent.success(), "cannot send SIGTERM to the server");
        let status =
            timeout(STOP_TIMEOUT, self.process.wait()).await.context("the server did not stop")??;
        ensure!(status.success(), "the server failed while stopping ({status})");
        Ok(())
    }
}

/// The baseline server, run as a child process.
pub(crate) struct BareRoute(Server);

impl BareRoute {
    /// Starts the server, which appends to a file in `folder`.
    pub(crate) async fn start(folder: &Path) -> anyhow::Result<BareRoute> {
        let address = format!("127.0.0.1:{}", free_port()?);
        let mut command = Command::new(std::env::current_exe()?);
        let server = Server::start(
            command.args(["bare-route", &address]).arg(folder).kill_on_drop(true),
            format!("http://{address}"),
        )?;
        while TcpStream::connect(&address).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
        Ok(BareRoute(server))
    }

    pub(crate) fn case(&self, connections: u32) -> anyhow::Result<Case> {
        Ok(Case::new("bare route", self.load("GET", connections), vec![self.0.pid()?]))
    }

    /// Returns a case in which each request durably appends 4 KiB.
    pub(crate) fn synced_case(&self, connections: u32) -> anyhow::Result<Case> {
        Ok(Case::new("bare route, synced", self.load("POST", connections), vec![self.0.pid()?]))
    }

    /// Returns a read case with an equal number of concurrent writers.
    pub(crate) fn mixed_case(&self, connections: u32) -> anyhow::Result<Case> {
        let case = Case::new("bare route during writes", self.load("GET", connections), vec![self.0.pid()?]);
        Ok(case.with_background(self.load("POST", connections)))
    }

    fn load(&self, method: &'static str, connections: u32) -> Load {
        let address = self.0.address.clone();
        let path = "/".to_owned();
        let body = String::new();
        Load { address, connections, method, path, body, numbers: Numbers::Cycle(1), headers: Vec::new() }
    }
}

/// The nodes of a vault.
pub(crate) struct Vault {
    pub(crate) nodes: Vec<Server>,
    pub(crate) home: TempDir,
    peers: String,
    /// Changes take effect at the next start of a node.
    pub(crate) settings: Vec<(&'static str, String)>,
}

impl Vault {
    pub(crate) async fn start(
        environment: &Environment,
        nodes: usize,
        settings: &[(&'static str, String)],
    ) -> anyhow::Result<Vault> {
        let ports = (1..=nodes).map(|id| anyhow::Ok(format!("{id}=127.0.0.1:{}", free_port()?)));
        let peers = ports.collect::<Result<Vec<_>, _>>()?.join(",");
        let mut vault =
            Vault { nodes: Vec::new(), home: environment.home()?, peers, settings: settings.to_vec() };
        for _ in 0..nodes {
            vault.add_node(environment)?;
        }
        vault.wait_ready().await?;
        Ok(vault)
    }

    /// Starts the next node with the current peer list.
    fn add_node(&mut self, environment: &Environment) -> anyhow::Result<()> {
        let node = self.start_node(environment, self.nodes.len() + 1, free_port()?)?;
        self.nodes.push(node);
        Ok(())
    }

    fn start_node(&self, environment: &Environment, id: usize, port: u16) -> anyhow::Result<Server> {
        let mut command = environment.command(self.home.path(), &format!("node{id}"))?;
        command
            .env("NODE_ID", id.to_string())
            .env("VAULT_PEERS", &self.peers)
            .env("VAULT_API_LISTEN", format!("127.0.0.1:{port}"))
            .envs(self.settings.iter().map(|(name, value)| (name, value)));
        let scheme = if self.certificate_path().is_some() { "https" } else { "http" };
        Server::start(&mut command, format!("{scheme}://127.0.0.1:{port}"))
    }

    /// Kills the first node and starts it again.
    pub(crate) async fn restart(&mut self, environment: &Environment) -> anyhow::Result<()> {
        self.node(0)?.kill().await?;
        self.start_again(environment, 0).await
    }

    /// Starts the killed node at `index` and waits until the cluster is ready.
    pub(crate) async fn start_again(
        &mut self,
        environment: &Environment,
        index: usize,
    ) -> anyhow::Result<()> {
        let port = self.node(index)?.address.rsplit(':').next().and_then(|port| port.parse().ok());
        let started =
            self.start_node(environment, index + 1, port.context("the node address has no port")?)?;
        *self.node(index)? = started;
        self.wait_ready().await
    }

    pub(crate) fn node(&mut self, index: usize) -> anyhow::Result<&mut Server> {
        self.nodes.get_mut(index).context("the cluster has no such node")
    }

    pub(crate) async fn leader_index(&self) -> anyhow::Result<usize> {
        let leader = self.client()?.cluster().await?.0.leader.context("no leader")?;
        Ok(usize::try_from(leader)? - 1)
    }

    /// Adds a node and waits until it has caught up.
    pub(crate) async fn join(&mut self, environment: &Environment) -> anyhow::Result<()> {
        let id = self.nodes.len() + 1;
        let address = format!("127.0.0.1:{}", free_port()?);
        self.peers = format!("{},{id}={address}", self.peers);
        self.add_node(environment)?;
        let client = self.client()?;
        let id = u64::try_from(id)?;
        let added = async {
            // The cluster rejects the node until it is reachable.
            while client.add_node(id, &address, false).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(START_TIMEOUT, added).await.context("timed out adding a node")?;
        self.wait_ready().await
    }

    /// Removes the most recently added node.
    pub(crate) async fn remove_last(&mut self) -> anyhow::Result<()> {
        let id = self.nodes.len();
        self.client()?.remove_node(u64::try_from(id)?, false).await?;
        self.nodes.pop().context("the cluster has no nodes")?.kill().await?;
        // The next node reuses this ID with a different address.
        if let Some((others, _)) = self.peers.rsplit_once(',') {
            self.peers = others.to_owned();
        }
        Ok(fs::remove_dir_all(self.home.path().join(format!("node{id}")))?)
    }

    /// Downloads and discards a backup. Returns its size in bytes and the elapsed time.
    #[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^53")]
    pub(crate) async fn back_up(&self) -> anyhow::Result<(f64, Duration)> {
        let start = Instant::now();
        let mut bytes = 0;
        let mut download = self.client()?.backup(false).await?;
        while let Some(chunk) = download.chunk().await? {
            bytes += chunk.len();
        }
        Ok((bytes as f64, start.elapsed()))
    }

    /// Returns a case that sends `operation` to the first node.
    pub(crate) fn case(&self, work: &str, operation: Operation, connections: u32) -> anyhow::Result<Case> {
        let first = self.nodes.first().context("the cluster has no nodes")?;
        Ok(Case::new(work, operation.load(first, connections), self.pids()?))
    }

    async fn wait_ready(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            client(&node.address, self.ca_certificate()?)?.ready().await.with_context(|| {
                let logs = fs::read_dir(self.home.path()).into_iter().flatten().flatten();
                let logs = logs.filter_map(|entry| fs::read_to_string(entry.path()).ok());
                format!("a node isn't ready; the logs: {}", logs.collect::<String>())
            })?;
        }
        Ok(())
    }

    fn certificate_path(&self) -> Option<&str> {
        self.settings.iter().find(|(name, _)| *name == "VAULT_TLS_CERT").map(|(_, path)| path.as_str())
    }

    fn ca_certificate(&self) -> anyhow::Result<Option<Vec<u8>>> {
        Ok(self.certificate_path().map(fs::read).transpose()?)
    }

    pub(crate) fn client(&self) -> anyhow::Result<Client> {
        client(&self.nodes.first().context("the cluster has no nodes")?.address, self.ca_certificate()?)
    }

    /// Returns an admin's client for the Vault API of the leader.
    pub(crate) async fn api(&self) -> anyhow::Result<VaultApi> {
        let (leader, _) = self.leader_and_follower().await?;
        VaultApi::new(&leader.address, TOKEN, self.ca_certificate()?.as_deref())
    }

    pub(crate) fn client_of(&self, node: &Server) -> anyhow::Result<Client> {
        client(&node.address, self.ca_certificate()?)
    }

    /// Returns a CLI command that is signed in to the first node.
    pub(crate) fn cli(&self, environment: &Environment) -> anyhow::Result<Command> {
        let address = &self.nodes.first().context("the cluster has no nodes")?.address;
        let mut command = Command::new(&environment.vault);
        command.env_clear().env("VAULT_ADDR", address).env("VAULT_TOKEN", TOKEN).kill_on_drop(true);
        command.envs(self.certificate_path().map(|path| ("VAULT_CACERT", path)));
        Ok(command)
    }

    pub(crate) fn pids(&self) -> anyhow::Result<Vec<u32>> {
        self.nodes.iter().map(Server::pid).collect()
    }

    /// Returns the leader and a follower. With a single node, both are that node.
    pub(crate) async fn leader_and_follower(&self) -> anyhow::Result<(&Server, &Server)> {
        let at = self.leader_index().await?;
        let follower = self.nodes.get((at + 1) % self.nodes.len());
        self.nodes.get(at).zip(follower).context("the leader is not a known node")
    }

    /// Creates the secret `load/<number>` for each number.
    pub(crate) async fn fill(&self, numbers: std::ops::Range<u32>) -> anyhow::Result<()> {
        let client = &self.client()?;
        let created = stream::iter(numbers)
            .map(async |number| client.create_secret(&secret(format!("load/{number}"))).await.map(drop));
        Ok(created.buffer_unordered(FILL_CONCURRENCY).try_collect().await?)
    }
}

fn client(address: &str, authorities: Option<Vec<u8>>) -> anyhow::Result<Client> {
    let token = Some(SecretText::new(Zeroizing::new(TOKEN.to_owned())));
    let config = ClientConfig {
        addresses: vec![address.to_owned()],
        token,
        authorities,
        identity: None,
        try_for: START_TIMEOUT,
    };
    Ok(Client::new(config)?)
}

pub(crate) fn secret(name: String) -> CreateSecretRequest {
    CreateSecretRequest::new(&name, &Material::Text(SecretText::new(Zeroizing::new(VALUE.to_owned()))))
}

/// The type of request to benchmark.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Operation {
    /// Reads spread over this many secrets.
    Read(u32),
    /// Authenticated reads of one secret.
    ReadWithToken,
    ReadLinearizable,
    Batch,
    Verify,
    Create,
    /// Updates spread over this many secrets.
    Update(u32),
}

/// Number of secrets per batch read.
pub(crate) const BATCH_SECRETS: u32 = 50;
/// Default number of distinct secrets updated.
pub(crate) const UPDATED_SECRETS: u32 = 1_000;

impl Operation {
    pub(crate) fn load(self, server: &Server, connections: u32) -> Load {
        let (method, path, body, numbers) = match self {
            Operation::Read(names) => ("GET", "/v1/secrets/load/#", String::new(), Numbers::Cycle(names)),
            Operation::ReadWithToken => ("GET", "/v1/secrets/load/#", String::new(), Numbers::Cycle(1)),
            Operation::ReadLinearizable => {
                let path = "/v1/secrets/load/#?consistency=linearizable";
                ("GET", path, String::new(), Numbers::Cycle(1))
            }
            Operation::Batch => {
                let names: Vec<_> = (0..BATCH_SECRETS).map(|number| format!("\"load/{number}\"")).collect();
                let body = format!("{{\"names\":[{}]}}", names.join(","));
                ("POST", "/v1/batch/secrets", body, Numbers::Cycle(1))
            }
            Operation::Verify => {
                let body = format!("{{\"value\":\"{VALUE}\"}}");
                ("POST", "/v1/secrets/load/#/verify", body, Numbers::Cycle(1))
            }
            Operation::Create => {
                let body = format!("{{\"name\":\"@/#\",\"kind\":\"manual\",\"value\":\"{VALUE}\"}}");
                ("POST", "/v1/secrets", body, Numbers::CountUp)
            }
            Operation::Update(names) => {
                let body = format!("{{\"value\":\"{VALUE}\"}}");
                ("PUT", "/v1/secrets/load/#", body, Numbers::Cycle(names))
            }
        };
        let takes_token = !matches!(
            self,
            Operation::Read(_) | Operation::ReadLinearizable | Operation::Batch | Operation::Verify
        );
        let headers = takes_token.then(|| format!("Authorization: Bearer {TOKEN}")).into_iter().collect();
        let address = server.address.clone();
        Load { address, connections, method, path: path.to_owned(), body, numbers, headers }
    }
}

/// The files of a self-signed certificate.
pub(crate) struct Tls {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl Tls {
    pub(crate) async fn generate(home: &Path) -> anyhow::Result<Tls> {
        let certificate = home.join("tls.crt");
        let key = home.join("tls.key");
        let output = Command::new("openssl")
            .args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"])
            .args([
                "-days",
                "2",
                "-subj",
                "/CN=localhost",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
                "-addext",
                "basicConstraints=critical,CA:FALSE",
            ])
            .arg("-keyout")
            .arg(&key)
            .arg("-out")
            .arg(&certificate)
            .output()
            .await?;
        ensure!(output.status.success(), "openssl failed to generate a certificate");
        Ok(Tls { certificate, key })
    }

    /// Returns the vault's settings for serving this certificate.
    pub(crate) fn settings(&self) -> Vec<(&'static str, String)> {
        let path = |path: &Path| path.to_string_lossy().into_owned();
        vec![("VAULT_TLS_CERT", path(&self.certificate)), ("VAULT_TLS_KEY", path(&self.key))]
    }
}
