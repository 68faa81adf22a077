//! The real HAProxy, with the configuration of the operations guide.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::skip;
use reqwest::{Certificate, Client, ClientBuilder};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::{API_PORT, Cluster, REQUEST_MAX, until};
use crate::docs::{block, document};

pub(super) const HAPROXY: &str = "/usr/sbin/haproxy";

/// What the guide printed before the PROXY protocol was supported.
pub(super) const RELEASED_CONFIG: &str = "defaults
  mode tcp
  timeout connect 2s
  timeout client 60s
  timeout server 60s

listen vault
  bind :8200
  option httpchk GET /servingz
  default-server check inter 2s fall 2 rise 1 check-ssl ca-file /etc/haproxy/vault-ca.crt
  server vault-1 vault-1.example:8200
  server vault-2 vault-2.example:8200
  server vault-3 vault-3.example:8200
";

pub(super) fn documented_config() -> String {
    block(&document("docs/operations/operating-a-node.md"), "text haproxy")
}

impl Cluster {
    /// Configures nodes with TLS that accept the PROXY protocol from loopback. Reports a skip without HAProxy.
    pub(super) fn prepare_for_haproxy(members: u64) -> Option<Cluster> {
        if !Path::new(HAPROXY).exists() {
            skip("HAProxy");
            return None;
        }
        let mut cluster = Cluster::prepare(members);
        let hosts = (1..=members).map(|id| cluster.network.api_host(id)).chain(["127.0.0.1".to_owned()]);
        let identity = rcgen::generate_simple_self_signed(hosts.collect::<Vec<_>>()).unwrap();
        let files = [
            ("VAULT_TLS_CERT", identity.cert.pem()),
            ("VAULT_TLS_KEY", identity.signing_key.serialize_pem()),
        ];
        for node in cluster.nodes.values_mut() {
            for (setting, content) in &files {
                let path = node.home().join(setting);
                fs::write(&path, content).unwrap();
                node.set(setting, path.to_str().unwrap());
            }
            node.set("VAULT_PROXY_PROTOCOL_FROM", "127.0.0.1");
            node.unset("VAULT_SHUTDOWN_DELAY_SECS");
        }
        cluster.scheme = "https";
        cluster.http = client_trusting(&identity.cert.pem()).build().unwrap();
        Some(cluster)
    }
}

fn client_trusting(certificate: &str) -> ClientBuilder {
    let certificate = Certificate::from_pem(certificate.as_bytes()).unwrap();
    Client::builder().no_proxy().tls_certs_only([certificate]).timeout(REQUEST_MAX)
}

pub(super) struct HaProxy {
    _process: Child,
    dir: TempDir,
    certificate: String,
    pub(super) address: String,
}

impl HaProxy {
    /// Runs `config` with the test's addresses and CA file. A single node stands in for all three.
    pub(super) async fn start(cluster: &Cluster, config: &str) -> HaProxy {
        let address = format!("127.0.0.1:{}", free_port());
        let ca_file = cluster.nodes[&1].home().join("VAULT_TLS_CERT");
        let mut config = config
            .replace("bind :8200", &format!("bind {address}"))
            .replace("/etc/haproxy/vault-ca.crt", ca_file.to_str().unwrap());
        for (number, id) in (1..=3).zip(cluster.nodes.keys().cycle()) {
            let node = format!("{}:{API_PORT}", cluster.network.api_host(*id));
            config = config.replace(&format!("vault-{number}.example:8200"), &node);
        }
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("haproxy.cfg"), config).unwrap();
        let process = Command::new(HAPROXY)
            .args(["-db", "-f", "haproxy.cfg"])
            .current_dir(&dir)
            .stdin(Stdio::null())
            .stderr(fs::File::create(dir.path().join("log")).unwrap())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        until("HAProxy listens", async || TcpStream::connect(&address).await.ok()).await;
        HaProxy { _process: process, dir, certificate: fs::read_to_string(ca_file).unwrap(), address }
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address)
    }

    /// Configures a client whose address is `127.0.0.<host>`.
    pub(super) fn client(&self, host: u8) -> ClientBuilder {
        client_trusting(&self.certificate).local_address(Some(Ipv4Addr::new(127, 0, 0, host).into()))
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap()
    }
}
