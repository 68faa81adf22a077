//! Compares the native and Vault-compatible APIs with OpenBao. Both servers use the same disk and write an audit file.
//! Requests go to the leader.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Deserialize;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::aim::{Verdict, per_second};
use crate::load::{Load, Numbers};
use crate::report::Part;
use crate::rounds::{Case, Schedule, measure};
use crate::servers::{Environment, Operation, Server, TOKEN, UPDATED_SECRETS, VALUE, Vault, free_port};

const CONNECTIONS: u32 = 64;
/// Timeout for each OpenBao setup command, including retries.
const START_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn run(
    environment: &Environment,
    program: &Path,
    nodes: usize,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    let peer = OpenBao::start(environment, program, nodes).await?;
    let vault = Vault::start(environment, nodes, &[]).await?;
    vault.fill(0..1_000).await?;
    let (leader, _) = vault.leader_and_follower().await?;
    let mut cases = Vec::new();
    for (name, operation) in [
        ("create", Operation::CreateMap),
        ("update", Operation::Update(UPDATED_SECRETS)),
        ("read", Operation::ReadWithToken),
    ] {
        cases.push(Case::new(name, operation.load(leader, CONNECTIONS), vault.pids()?));
        let kv2 = kv2_load(operation, &leader.address, TOKEN)?;
        cases.push(Case::new(&format!("{name} via KV v2"), kv2, vault.pids()?));
        cases.push(Case::new(&format!("OpenBao {name}"), peer.load(operation)?, peer.pids()?));
    }
    let rows = measure(&cases, &environment.script, schedule).await?;
    let aims = [
        (5.0, "read, 64", "OpenBao read, 64"),
        (2.0, "create, 64", "OpenBao create, 64"),
        (2.0, "update, 64", "OpenBao update, 64"),
        (7.0, "read via KV v2, 64", "OpenBao read, 64"),
        (3.0, "create via KV v2, 64", "OpenBao create, 64"),
        (3.0, "update via KV v2, 64", "OpenBao update, 64"),
        (0.9, "read via KV v2, 64", "read, 64"),
        (0.9, "create via KV v2, 64", "create, 64"),
        (0.9, "update via KV v2, 64", "update, 64"),
    ];
    let verdict = |(min, subject, baseline)| {
        Verdict::ratio_at_least(&rows, min, (subject, per_second), (baseline, per_second))
    };
    let aims = aims.into_iter().map(verdict).collect();
    Ok(Part::new(&format!("OpenBao comparison, nodes: {nodes}"), rows, aims))
}

pub(super) struct OpenBao {
    nodes: Vec<Server>,
    program: PathBuf,
    token: String,
    home: TempDir,
}

/// Output of `operator init`.
#[derive(Deserialize)]
struct InitResponse {
    root_token: String,
}

impl OpenBao {
    pub(super) async fn start(
        environment: &Environment,
        program: &Path,
        nodes: usize,
    ) -> anyhow::Result<OpenBao> {
        let mut bao = OpenBao {
            nodes: Vec::new(),
            program: program.to_owned(),
            token: String::new(),
            home: environment.home()?,
        };
        fs::write(bao.home.path().join("key"), [7; 32])?;
        for id in 1..=nodes {
            bao.add_node(id)?;
            if id == 1 {
                let stdout = bao.run_until_success(&["operator", "init", "-format=json"]).await?;
                bao.token = serde_json::from_slice::<InitResponse>(&stdout)?.root_token;
            }
        }
        bao.run_until_success(&["secrets", "enable", "-path=secret", "kv-v2"]).await?;
        // A new mount may briefly reject writes.
        bao.run_until_success(&["kv", "put", "-mount=secret", "load/0", &format!("value={VALUE}")]).await?;
        let followers = nodes.saturating_sub(1);
        let is_follower =
            |stdout: &[u8]| String::from_utf8_lossy(stdout).matches("follower").count() == followers;
        while !is_follower(&bao.run_until_success(&["operator", "raft", "list-peers"]).await?) {
            sleep(Duration::from_millis(200)).await;
        }
        Ok(bao)
    }

    fn add_node(&mut self, id: usize) -> anyhow::Result<()> {
        let (home, api, cluster) = (self.home.path(), free_port()?, free_port()?);
        let data = home.join(format!("node{id}"));
        fs::create_dir(&data)?;
        let join = self
            .nodes
            .first()
            .map_or(String::new(), |first| format!("retry_join {{ leader_api_addr = {:?} }}", first.address));
        let address = format!("http://127.0.0.1:{api}");
        let configuration = format!(
            "storage \"raft\" {{ path = {data:?}\n node_id = \"node{id}\"\n {join} }}
             listener \"tcp\" {{ address = \"127.0.0.1:{api}\"\n cluster_address = \"127.0.0.1:{cluster}\"\n tls_disable = true }}
             seal \"static\" {{ current_key_id = \"1\"\n current_key = \"file://{key}\" }}
             audit \"file\" \"file\" {{ options {{ file_path = \"{log}\" }} }}
             api_addr = {address:?}\n cluster_addr = \"https://127.0.0.1:{cluster}\"\n log_level = \"warn\"",
            key = home.join("key").display(),
            log = data.join("audit.log").display(),
        );
        let file = home.join(format!("node{id}.hcl"));
        fs::write(&file, configuration)?;
        let mut command = Command::new(&self.program);
        let log = fs::File::create(home.join(format!("node{id}.log")))?;
        command.arg("server").arg(format!("-config={}", file.display())).kill_on_drop(true);
        command.stdout(log.try_clone()?).stderr(log);
        self.nodes.push(Server::start(&mut command, address)?);
        Ok(())
    }

    /// Runs the OpenBao CLI against the first node, retrying until it succeeds or times out.
    async fn run_until_success(&self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let first = self.nodes.first().context("the cluster has no nodes")?;
        let mut command = Command::new(&self.program);
        command.args(arguments).env("BAO_ADDR", &first.address).env("BAO_TOKEN", &self.token);
        command.stdin(Stdio::null());
        let succeeded = async {
            loop {
                let output = command.output().await?;
                if output.status.success() {
                    return anyhow::Ok(output.stdout);
                }
                sleep(Duration::from_millis(200)).await;
            }
        };
        let succeeded = timeout(START_TIMEOUT, succeeded).await;
        succeeded
            .with_context(|| format!("OpenBao command {arguments:?} did not succeed before the timeout"))?
    }

    pub(super) fn pids(&self) -> anyhow::Result<Vec<u32>> {
        self.nodes.iter().map(Server::pid).collect()
    }

    pub(super) fn load(&self, operation: Operation) -> anyhow::Result<Load> {
        ensure!(!self.token.is_empty(), "OpenBao is not initialized");
        let first = self.nodes.first().context("the cluster has no nodes")?;
        kv2_load(operation, &first.address, &self.token)
    }
}

/// Builds KV v2 requests, which are identical for both servers.
pub(super) fn kv2_load(operation: Operation, address: &str, token: &str) -> anyhow::Result<Load> {
    let written = format!("{{\"data\":{{\"value\":\"{VALUE}\"}}}}");
    let (method, path, body, numbers) = match operation {
        Operation::ReadWithToken => ("GET", "/v1/secret/data/load/#", String::new(), Numbers::Cycle(1)),
        Operation::CreateMap => ("POST", "/v1/secret/data/@/#", written, Numbers::CountUp),
        Operation::Update(names) => ("POST", "/v1/secret/data/load/#", written, Numbers::Cycle(names)),
        other => anyhow::bail!("{other:?} has no KV v2 equivalent"),
    };
    Ok(Load {
        address: address.to_owned(),
        connections: CONNECTIONS,
        method,
        path: path.to_owned(),
        body,
        numbers,
        headers: vec![format!("X-Vault-Token: {token}")],
    })
}
