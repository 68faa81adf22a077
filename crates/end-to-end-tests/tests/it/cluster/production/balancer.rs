//! HAProxy with the configuration that the manual prints. Only addresses and paths are replaced.

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::cluster::{API_PORT, Cluster, last_lines, until};
use crate::docs::{block, document};

pub(super) const PROGRAM: &str = "/usr/sbin/haproxy";
/// The address from which HAProxy connects to nodes on loopback.
pub(super) const SOURCE: &str = "127.0.0.1";

pub(super) struct Balancer {
    pub(super) address: SocketAddr,
    log: PathBuf,
    _process: Child,
}

impl Balancer {
    /// Keeps its files in `folder`. `authority` is the CA certificate of the nodes.
    pub(super) async fn start(cluster: &Cluster, authority: &Path, folder: &Path) -> Balancer {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let file = folder.join("haproxy.cfg");
        fs::write(&file, configuration(cluster, address, authority)).unwrap();
        let log = folder.join("haproxy.log");
        let output = File::create(&log).unwrap();
        let mut command = Command::from(prerequisite::command(PROGRAM));
        command.arg("-db").arg("-f").arg(file).stdin(Stdio::null()).kill_on_drop(true);
        let process = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        let balancer = Balancer { address, log, _process: process };
        until("HAProxy listens", async || TcpStream::connect(address).await.ok()).await;
        balancer
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("--- HAProxy ---\n{}", last_lines(&fs::read_to_string(&self.log).unwrap_or_default()));
        }
    }
}

fn configuration(cluster: &Cluster, address: SocketAddr, authority: &Path) -> String {
    let mut replacements = vec![
        ("bind :8200".to_owned(), format!("bind {address}")),
        ("/etc/haproxy/vault-ca.crt".to_owned(), authority.display().to_string()),
    ];
    for id in cluster.nodes.keys() {
        let node = format!("{}:{API_PORT}", cluster.network.api_host(*id));
        replacements.push((format!("vault-{id}.example:8200"), node));
    }
    let mut text = block(&document("docs/operations/operating-a-node.md"), "text haproxy");
    for (printed, actual) in replacements {
        assert!(text.contains(&printed), "the manual's HAProxy configuration no longer has {printed:?}");
        text = text.replace(&printed, &actual);
    }
    text
}
