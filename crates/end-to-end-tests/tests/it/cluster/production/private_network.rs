//! A private loopback network, in which hosts have names, a name server can fall silent and a node can be cut off.
//!
//! A node with a host name listens on every address. Each node has its own search domain, in which the name of a peer
//! resolves to `127.20.CALLER.PEER`, so that the firewall can tell the links apart.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use hyperion_vault_fixtures::{executable, prerequisite};
use tempfile::NamedTempFile;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

use super::site::NODES;
use crate::cluster::{Cluster, RAFT_PORT};
use crate::test_env;

/// Set for the process that runs in the new namespaces.
const INSIDE: &str = "VAULT_TEST_IN_PRIVATE_NETWORK";
const NAME_SERVERS: [&str; 2] = ["127.0.53.1", "127.0.53.2"];
const DNS_HEADER_BYTES: usize = 12;
const DNS_TYPE_A: [u8; 2] = [0, 1];

pub(super) struct PrivateNetwork {
    first_server: Arc<NameServer>,
    _servers: JoinSet<()>,
    _files: [NamedTempFile; 2],
}

#[derive(Default)]
struct NameServer {
    is_silent: AtomicBool,
    ignored_queries: AtomicU64,
}

impl PrivateNetwork {
    /// Runs the calling test again in new network and mount namespaces, where this returns the network. In the original
    /// process it returns `None` once that run has passed.
    pub(super) async fn enter() -> Option<PrivateNetwork> {
        prerequisite::require("root", rustix::process::geteuid().is_root());
        ["unshare", "mount", "ip", "nft"].into_iter().for_each(prerequisite::require_program);
        if test_env::text(INSIDE).is_some() {
            return Some(PrivateNetwork::start().await);
        }
        let test = std::thread::current().name().unwrap().to_owned();
        assert!(test.starts_with("cluster::production::"), "{test} is not the thread of a test");
        let mut command = prerequisite::command("unshare");
        command.args(["--net", "--mount"]).arg(std::env::current_exe().unwrap()).env(INSIDE, "1");
        command.env(executable::VARIABLE, executable::path());
        command.args(["--exact", &test, "--include-ignored", "--nocapture"]);
        assert!(command.status().unwrap().success());
        None
    }

    async fn start() -> PrivateNetwork {
        run("ip", &["link", "set", "lo", "up"]);
        let servers = NAME_SERVERS.map(|address| format!("nameserver {address}\n")).concat();
        let files = [
            replace_file("/etc/resolv.conf", &servers),
            replace_file("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
        ];
        let first_server = Arc::<NameServer>::default();
        let mut tasks = JoinSet::new();
        for (address, server) in NAME_SERVERS.into_iter().zip([Arc::clone(&first_server), Arc::default()]) {
            tasks.spawn(server.serve(UdpSocket::bind((address, 53)).await.unwrap()));
        }
        PrivateNetwork { first_server, _servers: tasks, _files: files }
    }

    /// Makes the nodes find each other by host name.
    pub(super) fn name_peers(cluster: &mut Cluster) {
        let peers = NODES.map(|id| format!("{id}=vault-{id}:{}", u64::from(RAFT_PORT) + id)).join(",");
        for id in NODES {
            cluster.set(id, "VAULT_PEERS", &peers);
            cluster.set(id, "LOCALDOMAIN", &format!("from-{id}.test"));
        }
    }

    /// Replaces the loopback address in the URL of a service with a host name.
    pub(super) fn name_service(url: &str, service: &str) -> String {
        assert!(url.contains("127.0.0.1"), "{url}");
        url.replace("127.0.0.1", &format!("{service}.service.test"))
    }

    /// Drops every packet between the node and its peers. Clients still reach it.
    pub(super) fn cut_off(&self, id: u64) {
        let peers = NODES.into_iter().filter(|peer| *peer != id);
        let links: Vec<_> = peers.map(|peer| format!("127.20.{id}.{peer}, 127.20.{peer}.{id}")).collect();
        let rules = format!("ip saddr {{ {0} }} drop; ip daddr {{ {0} }} drop", links.join(", "));
        run(
            "nft",
            &[&format!("table ip cut {{ chain input {{ type filter hook input priority 0; {rules}; }}; }}")],
        );
    }

    pub(super) fn reconnect(&self) {
        run("nft", &["delete table ip cut"]);
    }

    /// Each lookup then takes the 5 s after which the C library asks the second server.
    pub(super) fn silence_first_name_server(&self) {
        self.first_server.is_silent.store(true, Ordering::Relaxed);
    }

    /// Returns the number of queries that the server has ignored.
    pub(super) fn restore_first_name_server(&self) -> u64 {
        self.first_server.is_silent.store(false, Ordering::Relaxed);
        self.first_server.ignored_queries.swap(0, Ordering::Relaxed)
    }
}

impl NameServer {
    async fn serve(self: Arc<Self>, socket: UdpSocket) {
        let mut query = [0; 512];
        loop {
            let (length, client) = socket.recv_from(&mut query).await.unwrap();
            if self.is_silent.load(Ordering::Relaxed) {
                self.ignored_queries.fetch_add(1, Ordering::Relaxed);
            } else {
                socket.send_to(&response(&query[..length]), client).await.unwrap();
            }
        }
    }
}

/// Answers a query with one question, in the format of RFC 1035, section 4.1.
fn response(query: &[u8]) -> Vec<u8> {
    let mut labels = Vec::new();
    let mut offset = DNS_HEADER_BYTES;
    while let length @ 1.. = usize::from(query[offset]) {
        labels.push(std::str::from_utf8(&query[offset + 1..][..length]).unwrap());
        offset += 1 + length;
    }
    let address = address(&labels).filter(|_| query[offset + 1..][..2] == DNS_TYPE_A);
    // The ID and the question stay. The flags say that this is a response, and the counts follow them.
    let mut response = query[..offset + 5].to_vec();
    response[2..DNS_HEADER_BYTES].copy_from_slice(&[
        0x81,
        0x80,
        0,
        1,
        0,
        u8::from(address.is_some()),
        0,
        0,
        0,
        0,
    ]);
    if let Some(address) = address {
        // A pointer to the question's name, type A, class IN, a TTL of 5 s and the length of the address.
        response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4]);
        response.extend(address.octets());
    }
    response
}

fn address(labels: &[&str]) -> Option<Ipv4Addr> {
    let number = |label: &str, prefix| label.strip_prefix(prefix)?.parse().ok();
    match labels {
        [_, "service", "test"] => Some(Ipv4Addr::LOCALHOST),
        [peer, caller, "test"] => {
            Some(Ipv4Addr::new(127, 20, number(caller, "from-")?, number(peer, "vault-")?))
        }
        _ => None,
    }
}

/// Affects only this mount namespace.
fn replace_file(path: &str, content: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, content).unwrap();
    fs::set_permissions(&file, fs::metadata(path).unwrap().permissions()).unwrap();
    run("mount", &["--bind", file.path().to_str().unwrap(), path]);
    file
}

fn run(program: &str, arguments: &[&str]) {
    let output = prerequisite::command(program).args(arguments).output().unwrap();
    assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
}
