//! A test network that can be partitioned.
//!
//! Each node has its own network namespace with two interfaces. `nodes` connects it to its peers through a bridge in a
//! hub namespace, and is the only one affected by faults. `api` connects it to the test's clients. Addresses come from
//! 198.18.0.0/15, which RFC 2544 reserves for testing.
//!
//! Creating and removing the namespaces takes about 60 commands, so most tests use loopback addresses instead. So do
//! tests without the required privileges. Nodes on loopback cannot be partitioned.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use hyperion_vault_fixtures::{prerequisite, signal};

use super::slot::Slot;

/// Namespace and interface names start with this prefix and the slot number.
const PREFIX: &str = "hvt";
/// The last octet of the client bridge's address.
const CLIENTS_HOST: u8 = 254;
/// Silently drops packets from `silenced` addresses, and resets connections to `blocked` ports.
const CUT_RULES: &str = "table inet cuts {
    set silenced { type ipv4_addr; }
    set blocked { type inet_service; }
    chain input {
        type filter hook input priority 0;
        ip saddr @silenced drop
        tcp dport @blocked reject with tcp reset
    }
}";

pub(super) struct Network {
    slot: Slot,
    /// The nodes that have their own namespace. Empty on loopback.
    separate: BTreeSet<u64>,
    can_partition: bool,
}

impl Network {
    pub(super) fn new() -> Network {
        let slot = Slot::take(clear);
        let can_partition = has_nftables() && may_add_namespaces(slot.number);
        let network = Network { slot, separate: BTreeSet::new(), can_partition };
        if can_partition {
            network.add_bridges();
        }
        network
    }

    /// Like [`Network::new`], but reports a skip and returns `None` instead of using loopback.
    pub(super) fn partitionable() -> Option<Network> {
        let network = Network::new();
        if !network.can_partition {
            prerequisite::skip("root, iproute2 and nftables");
            return None;
        }
        Some(network)
    }

    /// Uses loopback even if namespaces are available.
    pub(super) fn on_loopback() -> Network {
        Network { slot: Slot::take(clear), separate: BTreeSet::new(), can_partition: false }
    }

    pub(super) fn can_partition(&self) -> bool {
        self.can_partition
    }

    /// Creates the node's namespace and interfaces.
    pub(super) fn add_node(&mut self, id: u64) {
        if !self.can_partition || !self.separate.insert(id) {
            return;
        }
        let (own, hub, outside) = (self.namespace(id), self.hub(), self.bridge());
        let outer_end = format!("{outside}-{id}");
        ip(&format!("netns add {own}"));
        ip(&format!("-n {own} link set lo up"));
        ip(&format!("-n {own} link add nodes type veth peer name node{id} netns {hub}"));
        ip(&format!("-n {hub} link set node{id} master nodes up"));
        ip(&format!("link add {outer_end} type veth peer name api netns {own}"));
        ip(&format!("link set {outer_end} master {outside} up"));
        for (interface, address) in [("nodes", self.node_host(id)), ("api", self.api_host(id))] {
            ip(&format!("-n {own} address add {address}/24 dev {interface}"));
            ip(&format!("-n {own} link set {interface} up"));
        }
        nft(&own, CUT_RULES);
    }

    fn add_bridges(&self) {
        let (hub, outside, slot) = (self.hub(), self.bridge(), self.slot.number);
        ip(&format!("-n {hub} link add nodes type bridge"));
        ip(&format!("-n {hub} link set nodes up"));
        ip(&format!("link add {outside} type bridge"));
        ip(&format!("address add 198.19.{slot}.{CLIENTS_HOST}/24 dev {outside}"));
        ip(&format!("link set {outside} up"));
    }

    /// The node's IP address on the peer network.
    pub(super) fn node_host(&self, id: u64) -> String {
        let network = if self.can_partition { "198.18" } else { "127.18" };
        format!("{network}.{}.{id}", self.slot.number)
    }

    /// The node's IP address on the client network.
    pub(super) fn api_host(&self, id: u64) -> String {
        if self.can_partition { format!("198.19.{}.{id}", self.slot.number) } else { self.node_host(id) }
    }

    /// The CIDR ranges that clients connect from.
    pub(super) fn clients() -> &'static str {
        "198.19.0.0/16,127.0.0.0/8"
    }

    /// Clients bind to this interface, so that their traffic cannot leave the test network.
    pub(super) fn clients_interface(&self) -> Option<String> {
        self.can_partition.then(|| self.bridge())
    }

    /// The command prefix that runs a node in its namespace. It uses `exec`, so signals reach the node directly.
    pub(super) fn launcher(&self, id: u64) -> Vec<String> {
        if !self.can_partition {
            return Vec::new();
        }
        vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", self.namespace(id))]
    }

    /// Drops all packets from `from` to `to`.
    pub(super) fn silence(&self, from: u64, to: u64) {
        assert!(self.can_partition, "loopback cannot be partitioned");
        let address = self.node_host(from);
        nft(&self.namespace(to), &format!("add element inet cuts silenced {{ {address} }}"));
    }

    /// Resets inbound connections to a node's Raft port. It receives no entries, but can still call the leader.
    pub(super) fn block_raft_port(&self, id: u64) {
        nft(&self.namespace(id), &format!("add element inet cuts blocked {{ {} }}", super::RAFT_PORT));
    }

    pub(super) fn unblock_raft_port(&self, id: u64) {
        nft(&self.namespace(id), "flush set inet cuts blocked");
    }

    /// The test's own IP address on the client network.
    pub(super) fn test_host(&self) -> String {
        format!("198.19.{}.{CLIENTS_HOST}", self.slot.number)
    }

    /// Sends each node's connections to a port on its own loopback interface to `target`, on the client network.
    pub(super) fn divert_loopback(&self, port: u16, target: SocketAddr) {
        for id in &self.separate {
            let namespace = self.namespace(*id);
            let mut shell = prerequisite::command("nsenter");
            shell.arg(format!("--net=/run/netns/{namespace}"));
            shell.args(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/conf/api/route_localnet"]);
            assert!(shell.status().unwrap().success());
            let output = format!(
                "type nat hook output priority -100; ip daddr 127.0.0.1 tcp dport {port} dnat to {target}"
            );
            let source = format!(
                "type nat hook postrouting priority 100; ip daddr {} snat to {}",
                target.ip(),
                self.api_host(*id)
            );
            nft(
                &namespace,
                &format!(
                    "table ip relay {{ chain output {{ {output}; }}; chain postrouting {{ {source}; }}; }}"
                ),
            );
        }
    }

    /// Sends new Raft connections from `from` to `to` through `proxy`, which reaches `to` on the client network.
    pub(super) fn divert(&self, from: u64, to: u64, proxy: SocketAddr) {
        let translate = |node, hook: &str, host: String, target: String| {
            let rule = format!("ip daddr {host} tcp dport {} dnat to {target}", super::RAFT_PORT);
            let chain = format!("chain {hook} {{ type nat hook {hook} priority -100; {rule}; }}");
            nft(&self.namespace(node), &format!("table ip proxies {{ {chain}; }}"));
        };
        translate(from, "output", self.node_host(to), proxy.to_string());
        translate(to, "prerouting", self.api_host(to), self.node_host(to));
        // The proxy has no route to the peer network, so the connections must come from the client network.
        ip(&format!("-n {} route add {} dev api", self.namespace(from), self.node_host(to)));
    }

    /// Takes the node's peer link down.
    pub(super) fn unplug(&self, id: u64) {
        ip(&format!("-n {} link set node{id} down", self.hub()));
    }

    /// Removes all packet drops and brings all links up.
    pub(super) fn heal(&self) {
        for id in &self.separate {
            nft(&self.namespace(*id), "flush set inet cuts silenced");
            ip(&format!("-n {} link set node{id} up", self.hub()));
        }
    }

    fn namespace(&self, id: u64) -> String {
        format!("{}-{id}", self.bridge())
    }

    fn hub(&self) -> String {
        hub(self.slot.number)
    }

    /// The name of the client bridge, which is also the prefix of this cluster's other names.
    fn bridge(&self) -> String {
        format!("{PREFIX}{}", self.slot.number)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        clear(self.slot.number);
    }
}

fn hub(slot: u8) -> String {
    format!("{PREFIX}{slot}-hub")
}

/// Tries to create the hub namespace, and returns whether that succeeded.
fn may_add_namespaces(slot: u8) -> bool {
    Command::new("ip").args(["netns", "add", &hub(slot)]).output().is_ok_and(|output| output.status.success())
}

fn has_nftables() -> bool {
    Command::new("nft").arg("--version").output().is_ok_and(|output| output.status.success())
}

/// Kills the processes in a slot's namespaces and removes its namespaces and interfaces.
fn clear(slot: u8) {
    // Only root creates them, and another user cannot remove what its killed tests left.
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let (own, members) = (format!("{PREFIX}{slot}"), format!("{PREFIX}{slot}-"));
    // Unlike `/sys/class/net`, this follows the process into a new network namespace.
    for interface in entries("/proc/sys/net/ipv4/conf") {
        if interface == own || interface.starts_with(&members) {
            ip(&format!("link delete {interface}"));
        }
    }
    for namespace in entries("/run/netns") {
        if namespace.starts_with(&members) {
            let pids = ip(&format!("netns pids {namespace}"));
            for pid in pids.split_whitespace() {
                signal::try_send(pid, "KILL");
            }
            ip(&format!("netns delete {namespace}"));
        }
    }
}

/// Lists a directory, or returns an empty list if it cannot be read.
fn entries(directory: &str) -> Vec<String> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Runs `ip` and returns its standard output.
fn ip(args: &str) -> String {
    let output = prerequisite::command("ip").args(args.split(' ')).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    // While a test unwinds, a second panic would hide the first.
    assert!(output.status.success() || std::thread::panicking(), "ip {args}: {stderr}");
    String::from_utf8(output.stdout).unwrap()
}

fn nft(namespace: &str, rules: &str) {
    let mut nft = prerequisite::command("ip")
        .args(["netns", "exec", namespace, "nft", "-f", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    nft.stdin.take().unwrap().write_all(rules.as_bytes()).unwrap();
    assert!(nft.wait().unwrap().success(), "{namespace}: {rules}");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the interpreter itself. `python3` may be a wrapper, such as that of pyenv, which is much slower to start.
    fn python_path() -> String {
        let mut python = prerequisite::command("python3");
        let output = python.args(["-c", "import sys; print(sys.executable, end='')"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    /// Whether packets from `from` reach `to`. The receiver waits for the sender to exit, because a fixed timeout is
    /// unreliable on a busy machine.
    fn can_reach(network: &Network, interpreter: &str, from: u64, to: u64) -> bool {
        const RECEIVE: &str = "import select, socket, sys
receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
receiver.bind((sys.argv[1], 9))
print(flush=True)
select.select([receiver, sys.stdin], [], [])
receiver.settimeout(0.5)
receiver.recv(1)";
        const SEND: &str = "import socket, sys, time
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for _ in range(5):
    sender.sendto(b'.', (sys.argv[1], 9))
    time.sleep(0.05)";
        let python = |id, script: &str| {
            let launcher = network.launcher(id);
            let mut command = Command::new(&launcher[0]);
            command.args(&launcher[1..]).args([interpreter, "-S", "-c", script, &network.node_host(to)]);
            command.stderr(Stdio::null());
            command
        };
        let mut receiver = python(to, RECEIVE).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // The receiver prints a newline once it is listening.
        std::io::Read::read_exact(&mut receiver.stdout.take().unwrap(), &mut [0]).unwrap();
        let _ = python(from, SEND).status().unwrap();
        // `wait` closes the receiver's standard input, which signals that the sender has finished.
        receiver.wait().unwrap().success()
    }

    #[test]
    fn partitions_and_heals() {
        let python = python_path();
        let Some(mut network) = Network::partitionable() else { return };
        network.add_node(1);
        network.add_node(2);
        let connectivity =
            |network: &Network| (can_reach(network, &python, 1, 2), can_reach(network, &python, 2, 1));
        // A bridge notices a new link within a second.
        let is_connected = |network: &Network| (0..10).any(|_| connectivity(network) == (true, true));
        assert!(is_connected(&network));
        network.silence(1, 2);
        assert_eq!(connectivity(&network), (false, true));
        network.silence(2, 1);
        assert_eq!(connectivity(&network), (false, false));
        network.heal();
        network.unplug(2);
        assert_eq!(connectivity(&network), (false, false));
        network.heal();
        assert!(is_connected(&network), "the link did not recover");
        let slot = network.slot.number;
        drop(network);
        assert!(entries("/run/netns").iter().all(|name| !name.starts_with(&format!("{PREFIX}{slot}-"))));
    }
}
