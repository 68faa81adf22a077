//! `hyperion-vault cluster recover`: continues with one node after quorum is lost.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use futures::future::join_all;
use hyperion_vault_commands::confirm::confirm;
use hyperion_vault_commands::output::{ignore_broken_pipe, printable, report_error};
use hyperion_vault_commands::remote::block_on;
use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_platform::OsEntropy;
use hyperion_vault_server::recovery::{Recovery, RecoveryError, peers_of_node, recover_node};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::state_file_in;

const CONFIRMATION_WORD: &str = "recover";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Turn this node into a single-node cluster after quorum is permanently lost.
///
/// Stop this node and the other members first. Its entire log is kept, so choose the most up-to-date surviving node. Writes that never
/// reached it are lost. The other nodes must rejoin with empty data directories.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster recover --data-dir /var/lib/hyperion-vault")]
pub struct RecoverArgs {
    /// The node's data directory (VAULT_DATA_DIR); VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Don't check that the other members are stopped, if a proxy or another program answers at their addresses
    #[arg(long)]
    others_are_stopped: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub fn run(args: &RecoverArgs) -> anyhow::Result<()> {
    let state_file = state_file_in(&args.data_dir);
    if !args.others_are_stopped {
        check_peers_are_stopped(&state_file).context("nothing was changed")?;
    }
    let warning = format!(
        "The node at {} will become a single-node cluster.\nWrites that never reached it will be lost, and \
         the other members must rejoin with empty data directories.\nContinue only if quorum is permanently \
         lost.",
        state_file.display()
    );
    confirm(args.yes, &warning, CONFIRMATION_WORD)?;
    let recovery = recover_node(&state_file, &OsEntropy).context("nothing was changed")?;
    ignore_broken_pipe(report(&recovery))
}

/// The command has no cluster secret, so it can tell only that something listens at a member's address.
fn check_peers_are_stopped(state_file: &Path) -> anyhow::Result<()> {
    let peers = match peers_of_node(state_file) {
        // The recovery itself decides whether the files are usable.
        Err(RecoveryError::Recover(error)) => {
            report_error(&format!("warning: cannot tell whether other members are running: {error}"));
            return Ok(());
        }
        peers => peers?,
    };
    let probes = peers.iter().map(|(id, address)| async move {
        accepts_connections(address).await.then(|| format!("node {id} at {}", printable(address)))
    });
    let live = Vec::from_iter(block_on(async { Ok(join_all(probes).await) })?.into_iter().flatten());
    ensure!(
        live.is_empty(),
        "other members seem to be running: {}. If they form a majority with this node, start it again instead of \
         recovering it. Otherwise stop them first, because a recovery discards the writes that only they have. If \
         something else answers there, pass --others-are-stopped",
        live.join(", ")
    );
    Ok(())
}

async fn accepts_connections(address: &str) -> bool {
    let Ok(HostPort { host, port }) = address.parse() else { return false };
    let resolved = hyperion_vault_dns::resolve_current(&host, port).await.into_iter().flatten();
    let attempts =
        join_all(resolved.map(|address| timeout(CONNECT_TIMEOUT, TcpStream::connect(address)))).await;
    attempts.iter().any(|attempt| matches!(attempt, Ok(Ok(_))))
}

fn report(recovery: &Recovery) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let node_id = recovery.node_id;
    writeln!(
        out,
        "node {node_id} is now a single-node cluster; its log is kept up to entry {}",
        recovery.last_log_index
    )?;
    let former: Vec<_> = recovery.former_members.iter().filter(|id| **id != node_id).collect();
    if let [first, rest @ ..] = former.as_slice() {
        let others = rest.iter().fold(first.to_string(), |text, id| format!("{text}, {id}"));
        writeln!(out, "1. start node {node_id} as before")?;
        writeln!(out, "2. stop the former members ({others}) and move their data directories aside")?;
        writeln!(out, "3. start them with empty data directories, and add each:")?;
        writeln!(out, "   hyperion-vault cluster add ID HOST:PORT")?;
        writeln!(out, "   hyperion-vault cluster promote ID")?;
    } else {
        writeln!(out, "it was already the only member; start it as usual")?;
    }
    out.flush()
}
