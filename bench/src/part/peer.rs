//! The vault beside OpenBao, each with its audit log in a file and on the same disk. Both are asked where they lead, and the
//! vault by its own API and by OpenBao's.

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
use crate::rounds::{Case, Pace, measure};
use crate::servers::{Means, Operation, Server, TOKEN, UPDATED_SECRETS, VALUE, Vault, free_port};

const CONNECTIONS: u32 = 64;
/// Longest until a new cluster of the peer's takes requests.
const START_WITHIN: Duration = Duration::from_secs(60);

pub(crate) async fn run(means: &Means, program: &Path, nodes: usize, pace: Pace) -> anyhow::Result<Part> {
    let peer = OpenBao::start(means, program, nodes).await?;
    let vault = Vault::start(means, nodes, &[]).await?;
    vault.fill(0..1_000).await?;
    let (leader, _) = vault.leader_and_follower().await?;
    let mut cases = Vec::new();
    for (name, operation) in [
        ("create", Operation::CreateMap),
        ("update", Operation::Update(UPDATED_SECRETS)),
        ("read", Operation::ReadWithToken),
    ] {
        cases.push(Case::new(name, operation.load(leader, CONNECTIONS), vault.pids()?));
        let by_its_api = load_by_vaults_api(operation, &leader.address, TOKEN)?;
        cases.push(Case::new(&format!("{name} by Vault's API"), by_its_api, vault.pids()?));
        cases.push(Case::new(&format!("OpenBao {name}"), peer.load(operation)?, peer.pids()?));
    }
    let rows = measure(&cases, &means.script, pace).await?;
    let aims = [
        (5.0, "read, 64", "OpenBao read, 64"),
        (2.0, "create, 64", "OpenBao create, 64"),
        (2.0, "update, 64", "OpenBao update, 64"),
        (7.0, "read by Vault's API, 64", "OpenBao read, 64"),
        (3.0, "create by Vault's API, 64", "OpenBao create, 64"),
        (3.0, "update by Vault's API, 64", "OpenBao update, 64"),
        (0.9, "read by Vault's API, 64", "read, 64"),
        (0.9, "create by Vault's API, 64", "create, 64"),
        (0.9, "update by Vault's API, 64", "update, 64"),
    ];
    let verdict =
        |(least, of, beside)| Verdict::ratio_at_least(&rows, least, (of, per_second), (beside, per_second));
    let aims = aims.into_iter().map(verdict).collect();
    Ok(Part::new(&format!("beside OpenBao, nodes: {nodes}"), rows, aims))
}

pub(super) struct OpenBao {
    nodes: Vec<Server>,
    program: PathBuf,
    token: String,
    home: TempDir,
}

/// What `operator init` says that is needed here.
#[derive(Deserialize)]
struct Initialized {
    root_token: String,
}

impl OpenBao {
    pub(super) async fn start(means: &Means, program: &Path, nodes: usize) -> anyhow::Result<OpenBao> {
        let mut bao = OpenBao {
            nodes: Vec::new(),
            program: program.to_owned(),
            token: String::new(),
            home: means.home()?,
        };
        fs::write(bao.home.path().join("key"), [7; 32])?;
        for id in 1..=nodes {
            bao.add_node(id)?;
            if id == 1 {
                let said = bao.until_it_succeeds(&["operator", "init", "-format=json"]).await?;
                bao.token = serde_json::from_slice::<Initialized>(&said)?.root_token;
            }
        }
        bao.until_it_succeeds(&["secrets", "enable", "-path=secret", "kv-v2"]).await?;
        // The first write after that may still be refused.
        bao.until_it_succeeds(&["kv", "put", "-mount=secret", "load/0", &format!("value={VALUE}")]).await?;
        let followers = nodes.saturating_sub(1);
        let is_follower =
            |said: &[u8]| String::from_utf8_lossy(said).matches("follower").count() == followers;
        while !is_follower(&bao.until_it_succeeds(&["operator", "raft", "list-peers"]).await?) {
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

    /// Runs its command line against the first node.
    async fn until_it_succeeds(&self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let first = self.nodes.first().context("no node")?;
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
        let succeeded = timeout(START_WITHIN, succeeded).await;
        succeeded.with_context(|| format!("OpenBao didn't manage {arguments:?}"))?
    }

    pub(super) fn pids(&self) -> anyhow::Result<Vec<u32>> {
        self.nodes.iter().map(Server::pid).collect()
    }

    pub(super) fn load(&self, operation: Operation) -> anyhow::Result<Load> {
        ensure!(!self.token.is_empty(), "no token");
        let first = self.nodes.first().context("no node")?;
        load_by_vaults_api(operation, &first.address, &self.token)
    }
}

/// The same requests, whoever answers them.
pub(super) fn load_by_vaults_api(operation: Operation, address: &str, token: &str) -> anyhow::Result<Load> {
    let written = format!("{{\"data\":{{\"value\":\"{VALUE}\"}}}}");
    let (method, path, body, numbers) = match operation {
        Operation::ReadWithToken => ("GET", "/v1/secret/data/load/#", String::new(), Numbers::Cycle(1)),
        Operation::CreateMap => ("POST", "/v1/secret/data/@/#", written, Numbers::CountUp),
        Operation::Update(names) => ("POST", "/v1/secret/data/load/#", written, Numbers::Cycle(names)),
        other => anyhow::bail!("{other:?} has no counterpart"),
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
