//! Leases that are issued and expire through leader kills and database outages leave no account behind.
//!
//! `VAULT_TEST_LONG=1` issues 1,000 leases and also interrupts requests. The short run injects its faults only while
//! leases expire, because the lease of an interrupted request is revoked after 35 s.

#![allow(clippy::print_stdout, reason = "the test prints its measurements")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{mariadb_server, postgres_server};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::engines::{mount, send};
use crate::test_env;
use crate::vault::{ADMIN, Vault};

const LEASES_SHORT: u64 = 16;
const LEASES_LONG: u64 = 1_000;
/// The long run issues this many leases between two faults.
const LEASES_PER_FAULT: u64 = 30;
const NODES: usize = 3;
const CLIENTS: u64 = 4;
const TTL: Duration = Duration::from_secs(2);
/// Paces the long run, so that the clients are still active during the last fault.
const CLIENT_PAUSE: Duration = Duration::from_millis(300);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const WAIT_MAX: Duration = Duration::from_secs(180);
const CONNECTIONS: [&str; 2] = ["postgresql", "mysql"];

struct Fixture {
    /// The node with ID 1 comes first.
    nodes: Vec<Vault>,
    postgres: postgres_server::Server,
    mariadb: mariadb_server::Server,
}

#[derive(Default)]
struct Counts {
    claimed: AtomicU64,
    issued: AtomicU64,
    failed: AtomicU64,
}

/// Takes about 10 s, because it restarts a node and a database while leases expire.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_account_outlives_its_lease() {
    let (mut fixture, counts) = (Fixture::start().await, Arc::new(Counts::default()));
    let (leases, started) = (if test_env::long() { LEASES_LONG } else { LEASES_SHORT }, Instant::now());
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let urls = fixture.nodes.iter().map(|node| format!("http://{}", node.address())).collect();
        clients.spawn(issue(fixture.nodes[0].http.clone(), urls, leases, Arc::clone(&counts)));
    }
    let mut faults = 0;
    while counts.issued.load(Ordering::SeqCst) + LEASES_PER_FAULT < leases {
        faults += 1;
        let due = (counts.issued.load(Ordering::SeqCst) + LEASES_PER_FAULT).min(leases);
        let is_due = || counts.issued.load(Ordering::SeqCst) >= due;
        until("more leases are issued", async || is_due().then_some(())).await;
        fixture.inject(faults).await;
    }
    clients.join_all().await;
    assert!(test_env::long() || fixture.accounts() > 0);
    let issued_in = started.elapsed();

    fixture.postgres.kill();
    fixture.replace_leader().await;
    sleep(TTL.saturating_sub(started.elapsed() - issued_in)).await;
    fixture.postgres.restart();
    while fixture.leases().await > 0 {
        assert!(started.elapsed() < issued_in + WAIT_MAX, "leases are not revoked");
        sleep(RETRY_PAUSE).await;
    }
    assert_eq!(fixture.accounts(), 0);
    println!(
        "issued {leases} leases in {issued_in:.1?} through {faults} faults and {} failed requests; none left {:.1?} later",
        counts.failed.load(Ordering::SeqCst),
        started.elapsed() - issued_in,
    );
}

/// Requests credentials from every node and connection in turn, until the clients have `leases` between them.
async fn issue(http: reqwest::Client, urls: Vec<String>, leases: u64, counts: Arc<Counts>) {
    let mut turn = 0;
    while counts.claimed.fetch_add(1, Ordering::SeqCst) < leases {
        let started = Instant::now();
        loop {
            assert!(started.elapsed() < WAIT_MAX, "no lease is issued");
            let url = format!("{}/v1/db/creds/{}", urls[turn % NODES], CONNECTIONS[turn % CONNECTIONS.len()]);
            turn += 1;
            let response = http.get(url).bearer_auth(ADMIN).send().await;
            if response.is_ok_and(|response| response.status() == 200) {
                break;
            }
            counts.failed.fetch_add(1, Ordering::SeqCst);
            sleep(RETRY_PAUSE).await;
        }
        counts.issued.fetch_add(1, Ordering::SeqCst);
        sleep(if test_env::long() { CLIENT_PAUSE } else { Duration::ZERO }).await;
    }
}

impl Fixture {
    async fn start() -> Fixture {
        let (postgres, mariadb) = (postgres_server::Server::start(), mariadb_server::Server::start());
        let fixture = Fixture { nodes: start_nodes().await, postgres, mariadb };
        mount(&fixture.nodes[0], "db", "database").await;
        let postgres = (
            format!("postgresql://{}/postgres?sslmode=disable", fixture.postgres.host()),
            (postgres_server::SUPERUSER, postgres_server::SUPERUSER_PASSWORD),
            r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'; GRANT CREATE ON SCHEMA public TO "{{name}}""#,
        );
        let mariadb = (
            format!("{{{{username}}}}:{{{{password}}}}@tcp({})/", fixture.mariadb.host()),
            (mariadb_server::SUPERUSER, mariadb_server::SUPERUSER_PASSWORD),
            "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'; GRANT SELECT ON app.* TO '{{name}}'@'%'",
        );
        for (name, (url, (username, password), statements)) in
            CONNECTIONS.into_iter().zip([postgres, mariadb])
        {
            let connection = json!({
                "plugin_name": format!("{name}-database-plugin"),
                "connection_url": url,
                "username": username,
                "password": password,
                "allowed_roles": name,
            });
            fixture.write(&format!("db/config/{name}"), connection).await;
            let role =
                json!({"db_name": name, "creation_statements": statements, "default_ttl": TTL.as_secs()});
            fixture.write(&format!("db/roles/{name}"), role).await;
        }
        fixture
    }

    async fn write(&self, path: &str, body: Value) {
        send(&self.nodes[0], ADMIN, &format!("POST {path}"), body, 204).await;
    }

    /// Kills the leader, alone or during an outage of one database.
    async fn inject(&mut self, number: u64) {
        match number % 3 {
            0 => self.replace_leader().await,
            1 => {
                self.postgres.kill();
                self.replace_leader().await;
                self.postgres.restart();
            }
            _ => {
                self.mariadb.kill();
                self.replace_leader().await;
                self.mariadb.restart();
            }
        }
    }

    async fn replace_leader(&mut self) {
        let leader = find_leader(&self.nodes).await;
        self.nodes[leader].kill();
        find_leader(&self.nodes).await;
        self.nodes[leader].spawn();
        wait_for_voters(&self.nodes).await;
    }

    async fn leases(&self) -> u64 {
        let leader = &self.nodes[find_leader(&self.nodes).await];
        let status = send(leader, ADMIN, "GET sys/leases/status", Value::Null, 200).await;
        status["data"]["lease_count"].as_u64().unwrap()
    }

    fn accounts(&self) -> u64 {
        let postgres = self.postgres.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'v-%'");
        let mariadb = self.mariadb.sql("SELECT count(*) FROM mysql.user WHERE user LIKE 'v-%'");
        [postgres, mariadb].iter().map(|count| count.trim().parse::<u64>().unwrap()).sum()
    }
}

async fn start_nodes() -> Vec<Vault> {
    let address = || format!("127.0.0.1:{}", free_port());
    let peers: Vec<String> = (1..=NODES).map(|id| format!("{id}={}", address())).collect();
    let start = |id: usize| {
        let (id, peers, listen) = (id.to_string(), peers.join(","), address());
        let mut node =
            Vault::prepare(&[("NODE_ID", &id), ("VAULT_PEERS", &peers), ("VAULT_API_LISTEN", &listen)]);
        node.spawn();
        node
    };
    let nodes: Vec<Vault> = (1..=NODES).map(start).collect();
    wait_for_voters(&nodes).await;
    nodes
}

async fn cluster_status(node: &Vault) -> Option<Value> {
    let response = node.admin(Method::GET, "/v1/admin/cluster").send().await.ok()?;
    response.error_for_status().ok()?.json().await.ok()
}

/// Returns the index of the node that leads a quorum.
async fn find_leader(nodes: &[Vault]) -> usize {
    until("a node leads", async || {
        for (index, node) in nodes.iter().enumerate().filter(|(_, node)| node.is_running()) {
            let status = cluster_status(node).await.unwrap_or_default();
            if status["leader"] == index + 1 && status["quorum"] == true {
                return Some(index);
            }
        }
        None
    })
    .await
}

async fn wait_for_voters(nodes: &[Vault]) {
    for node in nodes {
        until("every node is ready and votes", async || {
            node.request(Method::GET, "/readyz").send().await.ok()?.error_for_status().ok()?;
            let status = cluster_status(node).await?;
            let voters = status["nodes"].as_array()?.iter().filter(|member| member["voter"] == true);
            (voters.count() == NODES).then_some(())
        })
        .await;
    }
}
