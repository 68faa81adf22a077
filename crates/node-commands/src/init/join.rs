//! Join files, which `cluster add --join-file` writes and `server init --join` reads.
//!
//! The keys come from a node's own files and never through the API, so an admin token alone does not yield them.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::cluster::{ClusterInfo, MemberAnswer};
use hyperion_vault_backup_format::bundle::Bundle;
use hyperion_vault_commands::backup::{create_partial, persist};
use hyperion_vault_commands::failure::with_hint;
use hyperion_vault_commands::output::{report_error, secret};
use hyperion_vault_commands::remote::block_on;
use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_platform::hardening::harden_process;
use hyperion_vault_server::config::settings_table::{NODE_ID, PEERS, TLS_CA_CERT, TLS_NAMES};
use hyperion_vault_server::config::{Settings, read_secret_file};

use super::args::{InitArgs, parse_host};
use super::draft::Draft;
use super::layout::{Layout, Variables};
use super::{bundle, own_name};
use crate::invalid_settings;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const WHERE: &str =
    "--join-file reads a node's settings and keys, so run it on a node: as root, or with --dir";

/// Adds the node unless it is a member already, and writes its join file.
pub fn write(
    client: &Client,
    id: u64,
    address: &str,
    file: &Path,
    directory: Option<&Path>,
) -> anyhow::Result<MemberAnswer> {
    harden_process()?;
    let address: HostPort = address.parse().map_err(|error| anyhow::anyhow!("the address {error}"))?;
    let partial = (file != Path::new("-")).then(|| create_partial(file)).transpose()?;
    ensure!(
        partial.is_some() || !io::stdout().is_terminal(),
        "refusing to write keys to a terminal; name a file"
    );
    let layout = Layout::find(directory)?;
    let settings = layout.read_settings().context(WHERE)?;
    ensure!(!settings.is_empty(), "{} has no settings; {WHERE}", layout.settings_file().display());
    block_on(async {
        let (cluster, _) = client.cluster().await.map_err(with_hint)?;
        check_source(&settings, &cluster).with_context(|| layout.settings_file().display().to_string())?;
        let source = Draft { settings: settings.clone(), ..Draft::default() };
        if let Some(warning) = own_name::warning(&layout, &source, false) {
            report_error(&format!("warning: {warning}"));
        }
        let text = pack(&layout, settings, &cluster, id, &address)?.to_text(&instructions(id, &address))?;
        let address = address.to_string();
        let member = match cluster.nodes.iter().find(|node| node.id == id && node.address == address) {
            Some(node) => MemberAnswer { id, voter: node.voter },
            None => client.add_node(id, &address, true).await.map_err(with_hint)?,
        };
        match partial {
            Some(mut partial) => {
                partial.write_all(text.as_bytes()).with_context(|| file.display().to_string())?;
                persist(partial, file)?;
            }
            None => secret(text.as_bytes())?,
        }
        Ok(member)
    })
}

/// Checks that the settings are complete, and those of a member of this cluster.
fn check_source(settings: &Variables, cluster: &ClusterInfo) -> anyhow::Result<()> {
    let shared_name = settings.get(TLS_NAMES.name).and_then(|names| names.split(',').next());
    let variables = settings.iter().map(|(name, value)| (name.into(), value.into()));
    let (settings, _) =
        Settings::from_env(variables, read_secret_file).map_err(|errors| invalid_settings(&errors))?;
    let own = settings
        .node
        .own_address()
        .context("VAULT_PEERS is not set; set it and restart this node")?
        .to_string();
    ensure!(
        settings.keys.is_persistent() && settings.peer_security.is_some(),
        "the master key or cluster secret is not set here, so it cannot be passed on"
    );
    ensure!(
        cluster.nodes.iter().any(|node| node.id == settings.node.id && node.address == own),
        "the node at {own} is not a member of the vault that you are logged in to"
    );
    let is_own = |name: &&str| name.parse::<IpAddr>().is_err() && own.starts_with(&format!("{name}:"));
    if let Some(name) = shared_name.filter(is_own).filter(|_| cluster.nodes.len() == 1) {
        report_error(&format!(
            "warning: the other nodes will reach this one at {own}, so {name} must keep pointing only at it. To use that \
             name for all nodes, first give this one its own address in VAULT_PEERS, restart it, and write a new join file"
        ));
    }
    // A node that knows of other members asks them before it forms a cluster.
    ensure!(
        !settings.node.forms_cluster || settings.node.has_others(),
        "this node would form a second cluster if it lost its disk; set VAULT_FORM_CLUSTER=false and restart it first"
    );
    Ok(())
}

fn pack(
    layout: &Layout,
    settings: Variables,
    cluster: &ClusterInfo,
    id: u64,
    address: &HostPort,
) -> anyhow::Result<Bundle> {
    let name = parse_host(&address.host).map_err(|reason| anyhow::anyhow!("the host {reason}"))?;
    let mut node = Draft { name, settings, ..Draft::default() };
    let mut packed = bundle::pack(layout, &node)?;
    bundle::move_listeners(&mut packed, &node.host());
    if node.get(TLS_CA_CERT.name).is_some()
        && let Err(error) = super::private_ca::draft(&[], layout, &mut node)
    {
        report_error(&format!("warning: `server init --join` will need another --name: {error:#}"));
    }
    // The first name is the vault's, and the others are this node's.
    if let Some(names) = packed.settings.get_mut(TLS_NAMES.name) {
        names.truncate(names.find(',').unwrap_or(names.len()));
    }
    let mut peers: BTreeMap<_, _> =
        cluster.nodes.iter().map(|node| (node.id, node.address.clone())).collect();
    peers.insert(id, address.to_string());
    let peers: Vec<_> = peers.iter().map(|(id, address)| format!("{id}={address}")).collect();
    packed.settings.insert(PEERS.name.to_owned(), peers.join(","));
    packed.settings.insert(NODE_ID.name.to_owned(), id.to_string());
    Ok(packed)
}

fn instructions(id: u64, address: &HostPort) -> String {
    format!(
        "hyperion-vault join file for node {id} at {address}

This file holds the cluster's keys, unencrypted. Run this on the new machine, and then delete every copy:

  hyperion-vault server init --join THIS_FILE
"
    )
}

pub(super) async fn draft(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let packed = bundle::read(args.join.as_deref().context("--join is required")?)?;
    ensure!(
        packed.recovery_key.is_none(),
        "this is a recovery kit, for --kit; `cluster add --join-file` writes a join file"
    );
    ensure!(
        args.master_key.is_none() && args.kms_key.is_none() && args.node_address.is_none(),
        "the join file sets the master key and the node's address; omit --master-key, --kms-key and --node-address"
    );
    bundle::unpack(packed, args, layout, draft)?;
    let own = draft.get(NODE_ID.name).context("the join file names no node")?;
    let peers = draft.get(PEERS.name).unwrap_or_default().split(',').filter_map(|peer| peer.split_once('='));
    let others: Vec<_> = peers.filter(|(id, _)| *id != own).map(|(_, address)| address).collect();
    let listed = others.join(", ");
    ensure!(
        is_any_reachable(&others).await,
        "cannot connect to the cluster at {listed}; check that it runs, and that firewalls let the nodes reach each other"
    );
    let note = format!("Join the cluster at {listed} as node {own}, which votes once it has caught up.");
    draft.notes.push(note);
    Ok(())
}

async fn is_any_reachable(peers: &[&str]) -> bool {
    for HostPort { host, port } in peers.iter().filter_map(|peer| peer.parse::<HostPort>().ok()) {
        let mut resolved = hyperion_vault_dns::resolve_current(&host, port).await.into_iter().flatten();
        if resolved.any(|address| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok()) {
            return true;
        }
    }
    false
}
