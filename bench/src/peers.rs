//! Starts OpenBao and HashiCorp Vault with Raft storage, an audit file and a KV v2 mount at `secret/`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::servers::{Environment, Server, Tls, VALUE, free_port};
use crate::slow_kms::SlowKms;
use crate::vault_api::{VaultApi, text};

/// Timeout for each setup step, including retries.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A server to compare with, and the path of its executable.
#[derive(Clone, Copy)]
pub(crate) enum Product<'a> {
    OpenBao(&'a Path),
    HashiCorp(&'a Path),
}

impl Product<'_> {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Product::OpenBao(_) => "OpenBao",
            Product::HashiCorp(_) => "HashiCorp Vault",
        }
    }

    fn program(&self) -> &Path {
        let (Product::OpenBao(program) | Product::HashiCorp(program)) = self;
        program
    }
}

pub(crate) struct Peer {
    /// The root token's client for the leader.
    pub(crate) api: VaultApi,
    nodes: Vec<Server>,
    program: PathBuf,
    home: TempDir,
}

impl Peer {
    /// With a KMS, the nodes use the `awskms` seal.
    pub(crate) async fn start(
        environment: &Environment,
        product: Product<'_>,
        size: usize,
        tls: Option<&Tls>,
        kms: Option<&SlowKms>,
    ) -> anyhow::Result<Peer> {
        let home = environment.home()?;
        let authority = tls.map(|tls| fs::read(&tls.certificate)).transpose()?;
        let client = |node: &Server| VaultApi::new(&node.address, "", authority.as_deref());
        let first = start_node(product, &home.path().join("node1"), None, tls, kms)?;
        let (api, key) = initialize(&client(&first)?, kms.is_some()).await?;
        unseal(&api, key.as_deref()).await?;
        retry(async || api.post("sys/mounts/secret", &json!({"type": "kv-v2"})).await).await?;
        if let Product::HashiCorp(_) = product {
            let audit =
                json!({"type": "file", "options": {"file_path": home.path().join("node1/audit.log")}});
            api.post("sys/audit/file", &audit).await?;
        }
        ensure!(api.get("sys/audit").await?.pointer("/data/file~1").is_some(), "no audit device is enabled");
        // A new mount may briefly reject writes.
        retry(async || api.post("secret/data/load/0", &json!({"data": {"value": VALUE}})).await).await?;

        let mut nodes = vec![first];
        for id in 2..=size {
            let node = start_node(product, &home.path().join(format!("node{id}")), nodes.first(), tls, kms)?;
            unseal(&client(&node)?, key.as_deref()).await?;
            nodes.push(node);
        }
        retry(async || check_voters(&api, size).await).await?;
        Ok(Peer { api, nodes, program: product.program().to_owned(), home })
    }

    /// Kills and starts a single node that has the `awskms` seal, and waits until it serves requests.
    pub(crate) async fn restart(&mut self) -> anyhow::Result<()> {
        let [node] = self.nodes.as_mut_slice() else { anyhow::bail!("expected exactly one node") };
        node.kill().await?;
        *node = launch(&self.program, &self.home.path().join("node1"), node.address.clone())?;
        retry(async || self.api.read("secret/data/load/0").await).await
    }

    pub(crate) fn pids(&self) -> anyhow::Result<Vec<u32>> {
        self.nodes.iter().map(Server::pid).collect()
    }
}

fn start_node(
    product: Product<'_>,
    home: &Path,
    leader: Option<&Server>,
    tls: Option<&Tls>,
    kms: Option<&SlowKms>,
) -> anyhow::Result<Server> {
    let api = format!("127.0.0.1:{}", free_port()?);
    let cluster = format!("127.0.0.1:{}", free_port()?);
    let (scheme, listener, trust) = match tls {
        Some(Tls { certificate, key }) => (
            "https",
            format!("tls_cert_file = {certificate:?}\n tls_key_file = {key:?}"),
            format!("leader_ca_cert_file = {certificate:?}"),
        ),
        None => ("http", "tls_disable = true".to_owned(), String::new()),
    };
    let join =
        leader.map(|leader| format!("retry_join {{ leader_api_addr = {:?}\n {trust} }}", leader.address));
    let own = match product {
        Product::OpenBao(_) => {
            format!("audit \"file\" \"file\" {{ options {{ file_path = {:?} }} }}", home.join("audit.log"))
        }
        Product::HashiCorp(_) => "disable_mlock = true".to_owned(),
    };
    // By default, OpenBao refuses a group with more than 1,000 members in one request.
    let limits = if let Product::OpenBao(_) = product { "max_request_json_strings = 10000" } else { "" };
    let configuration = format!(
        "storage \"raft\" {{ path = {home:?}\n node_id = {api:?}\n {join} }}
         listener \"tcp\" {{ address = {api:?}\n cluster_address = {cluster:?}\n {listener}\n {limits} }}
         api_addr = \"{scheme}://{api}\"\n cluster_addr = \"https://{cluster}\"\n log_level = \"warn\"\n {own}
         {seal}",
        seal = kms.map(SlowKms::seal).unwrap_or_default(),
        join = join.unwrap_or_default(),
    );
    fs::create_dir(home)?;
    fs::write(home.join("server.hcl"), configuration)?;
    launch(product.program(), home, format!("{scheme}://{api}"))
}

fn launch(program: &Path, home: &Path, address: String) -> anyhow::Result<Server> {
    let log = fs::File::create(home.join("server.log"))?;
    let mut command = Command::new(program);
    command.arg("server").arg("-config").arg(home.join("server.hcl"));
    command.env_clear().env("HOME", home).env("AWS_EC2_METADATA_DISABLED", "true");
    Server::start(command.stdout(log.try_clone()?).stderr(log).kill_on_drop(true), address)
}

/// Returns the root token's client, and the unseal key unless a KMS unseals the nodes.
async fn initialize(anonymous: &VaultApi, has_kms: bool) -> anyhow::Result<(VaultApi, Option<String>)> {
    let shares = if has_kms {
        json!({"recovery_shares": 1, "recovery_threshold": 1})
    } else {
        json!({"secret_shares": 1, "secret_threshold": 1})
    };
    retry(async || anonymous.get("sys/init").await).await?;
    let initialized = anonymous.post("sys/init", &shares).await?;
    let key = (!has_kms).then(|| text(&initialized, "/keys/0")).transpose()?;
    Ok((anonymous.with_token(text(&initialized, "/root_token")?), key))
}

/// Without a key, waits until the node has unsealed itself.
async fn unseal(node: &VaultApi, key: Option<&str>) -> anyhow::Result<()> {
    retry(async || {
        let status = match key {
            Some(key) => node.post("sys/unseal", &json!({"key": key})).await?,
            None => node.get("sys/seal-status").await?,
        };
        ensure!(status.get("sealed") == Some(&Value::Bool(false)), "the node is still sealed");
        Ok(())
    })
    .await
}

/// A new node votes only after a probation. Until then, commits don't wait for it.
async fn check_voters(leader: &VaultApi, expected: usize) -> anyhow::Result<()> {
    let configuration = leader.get("sys/storage/raft/configuration").await?;
    let servers = configuration.pointer("/data/config/servers").and_then(Value::as_array);
    let is_voter = |server: &&Value| server.get("voter") == Some(&Value::Bool(true));
    let voters = servers.context("the response lists no servers")?.iter().filter(is_voter).count();
    ensure!(voters == expected, "{voters} of {expected} nodes are voters");
    Ok(())
}

async fn retry<T>(attempt: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
            result => return result.context("timed out starting a peer"),
        }
    }
}
