//! Starts the vault and its peers as they are deployed: with TLS, an audit file, and tokens from logins that have
//! several policies.

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Map, Value, json};

use crate::load::{Load, Numbers};
use crate::peers::{Peer, Product};
use crate::rounds::{Case, Node, Row, Work};
use crate::servers::{Environment, Server, Tls, Vault};
use crate::vault_api::{Rule, VaultApi};

pub(crate) const VAULT: &str = "hyperion-vault";
pub(crate) const CONNECTIONS: u32 = 64;
/// Holds `SECRETS` numbered secrets.
pub(crate) const FOLDER: &str = "secret/data/shop/production/";
pub(crate) const SECRETS: u32 = 1_000;
pub(crate) const ROLES: u32 = 20;
const TOKENS: u32 = 500;
const SETUP_CONCURRENCY: usize = 16;
/// A login grants one policy for each. Only `shop` matches the measured requests.
const TEAMS: [&str; 4] = ["billing", "platform", "search", "shop"];

/// Keeps the servers running.
pub(crate) struct Deployment {
    /// The vault, followed by its peers.
    pub(crate) subjects: Vec<Subject>,
    pub(crate) vault: Vault,
    other_builds: Vec<(Subject, Vault)>,
    _peers: Vec<Peer>,
}

/// The leader of a cluster that is ready for requests.
pub(crate) struct Subject {
    pub(crate) name: &'static str,
    pub(crate) admin: VaultApi,
    /// Has a token from a login.
    pub(crate) app: VaultApi,
    pub(crate) pids: Vec<u32>,
    /// Empty for a peer.
    nodes: Vec<Node>,
    token_headers: Vec<String>,
}

impl Deployment {
    pub(crate) async fn start(
        environment: &Environment,
        products: &[Product<'_>],
        nodes: usize,
        tls: Option<&Tls>,
    ) -> anyhow::Result<Deployment> {
        let (own, vault) = start_vault(VAULT, environment, nodes, tls).await?;
        let mut subjects = vec![own];
        let mut peers = Vec::new();
        for product in products {
            let peer = Peer::start(environment, *product, nodes, tls, None).await.context(product.name())?;
            subjects.push(Subject::prepare(product.name(), peer.api.clone(), peer.pids()?).await?);
            peers.push(peer);
        }
        Ok(Deployment { subjects, vault, other_builds: Vec::new(), _peers: peers })
    }

    /// Starts another build of the vault with the same number of nodes.
    pub(crate) async fn add_build(
        &mut self,
        name: &'static str,
        build: &Environment,
        tls: &Tls,
    ) -> anyhow::Result<()> {
        let started = start_vault(name, build, self.vault.nodes.len(), Some(tls)).await.context(name)?;
        self.other_builds.push(started);
        Ok(())
    }

    pub(crate) fn stop_other_builds(&mut self) {
        self.other_builds.clear();
    }

    /// The other builds come first, so that they don't separate the vault from its peers in a round.
    pub(crate) fn builds_and_subjects(&self) -> impl Iterator<Item = &Subject> {
        self.other_builds.iter().map(|(subject, _)| subject).chain(&self.subjects)
    }

    pub(crate) fn own(&self) -> anyhow::Result<&Subject> {
        self.subjects.first().context("no server was started")
    }
}

impl Subject {
    pub(crate) async fn prepare(
        name: &'static str,
        admin: VaultApi,
        pids: Vec<u32>,
    ) -> anyhow::Result<Subject> {
        write_policies(&admin).await?;
        admin.post("sys/auth/approle", &json!({"type": "approle"})).await?;
        for number in 0..ROLES {
            let role = format!("auth/approle/role/shop-{number}");
            admin.post(&role, &json!({"token_policies": TEAMS, "token_ttl": "12h"})).await?;
            admin.post(&format!("{role}/role-id"), &credentials(number)).await?;
            admin.post(&format!("{role}/custom-secret-id"), &credentials(number)).await?;
        }
        let anonymous = admin.with_token(String::new());
        let log_in = async |number: u32| anonymous.log_in(&credentials(number % ROLES)).await;
        let logins = stream::iter(0..TOKENS).map(&log_in).buffer_unordered(SETUP_CONCURRENCY);
        let token_headers = logins.map_ok(|app| app.token_header()).try_collect().await?;
        let subject = Subject { name, admin, app: log_in(0).await?, pids, nodes: Vec::new(), token_headers };
        subject.fill(FOLDER, SECRETS).await?;
        Ok(subject)
    }

    /// Writes `count` numbered secrets.
    pub(crate) async fn fill(&self, folder: &str, count: u32) -> anyhow::Result<()> {
        let secret = secret();
        let write = async |number| self.app.post(&format!("{folder}{number}"), &secret).await.map(drop);
        stream::iter(0..count).map(write).buffer_unordered(SETUP_CONCURRENCY).try_collect().await
    }

    /// Returns a load whose requests take turns among the login tokens.
    pub(crate) fn load(&self, path: &str, body: Option<&Value>) -> Load {
        let headers = self.token_headers.clone();
        let numbers = Numbers::Cycle(SECRETS);
        Load { headers, numbers, ..self.app.load(path, body, CONNECTIONS) }
    }

    pub(crate) fn case(&self, work: &str, load: Load) -> Case {
        let pids = self.pids.clone();
        let nodes = self.nodes.clone();
        Case { name: self.label(work), work: Work::Requests { load, background: None, pids, nodes } }
    }

    pub(crate) fn label(&self, what: &str) -> String {
        format!("{}: {what}", self.name)
    }

    pub(crate) fn row<'a>(&self, rows: &'a [Row], work: &str) -> anyhow::Result<&'a Row> {
        let name = self.label(work);
        rows.iter().find(|row| row.name == name).with_context(|| format!("{name} was not measured"))
    }
}

async fn start_vault(
    name: &'static str,
    environment: &Environment,
    nodes: usize,
    tls: Option<&Tls>,
) -> anyhow::Result<(Subject, Vault)> {
    let mut settings = tls.map(Tls::settings).unwrap_or_default();
    settings.push(("VAULT_ALLOWED_IPS", "127.0.0.0/8".to_owned()));
    let vault = Vault::start(environment, nodes, &settings).await?;
    let subject = Subject::prepare(name, vault.api().await?, vault.pids()?).await?;
    let node = |server: &Server| Ok(Node { api: subject.admin.at(&server.address), pid: server.pid()? });
    let nodes = vault.nodes.iter().map(node).collect::<anyhow::Result<_>>()?;
    Ok((Subject { nodes, ..subject }, vault))
}

async fn write_policies(admin: &VaultApi) -> anyhow::Result<()> {
    for team in TEAMS {
        let rules: [Rule<'_>; 6] = [
            (&format!("secret/data/{team}/*"), &["create", "read", "update"]),
            (&format!("secret/metadata/{team}/*"), &["read", "list"]),
            (&format!("secret/data/shared/+/{team}"), &["read"]),
            (&format!("secret/data/{team}/production/root"), &["deny"]),
            (&format!("transit/encrypt/{team}"), &["update"]),
            (&format!("pki/sign/{team}"), &["update"]),
        ];
        admin.write_policy(team, &rules).await?;
    }
    Ok(())
}

/// Returns the login request of a numbered AppRole.
pub(crate) fn credentials(role: impl std::fmt::Display) -> Value {
    json!({"role_id": format!("role-id-of-shop-{role}"), "secret_id": format!("secret-id-of-a-measured-role-{role}")})
}

/// Returns a write request for a map of 16 keys, whose JSON has 1,025 bytes.
pub(crate) fn secret() -> Value {
    let entry = |number: u8| (format!("SETTING_{number:02}"), json!(format!("value-{number:02}").repeat(6)));
    json!({"data": (0..16).map(entry).collect::<Map<_, _>>()})
}
