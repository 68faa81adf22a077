//! `hyperion-vault cluster check`: verifies the data directory of a stopped node.

use std::io::{self, Write};
use std::path::PathBuf;

use anyhow::bail;
use clap::Args;
use hyperion_vault_commands::output::ignore_broken_pipe;
use hyperion_vault_server::recovery::{CheckReport, check_node};

use super::state_file_in;

/// Verify the data directory of a stopped node.
///
/// Checks the Raft log, the state file and the snapshots, and changes none of them. Needs no key or token. Exits with
/// status 1 if anything is damaged.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster check --data-dir /var/lib/hyperion-vault")]
pub struct CheckArgs {
    /// The node's data directory (VAULT_DATA_DIR); VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
}

pub fn run(args: &CheckArgs) -> anyhow::Result<()> {
    let report = check_node(&state_file_in(&args.data_dir))?;
    ignore_broken_pipe(print(&report))?;
    match (report.damage.is_empty(), report.is_complete) {
        (true, _) => Ok(()),
        (false, true) => bail!("found repairable damage; no data was lost. Start the node to repair it"),
        (false, false) => bail!(
            "found damage that this node can't repair from its own files: rebuild it from the other members or \
             restore a backup. If only secrets are damaged, `cluster salvage` can discard them (see docs/operations/recovery.md)"
        ),
    }
}

fn print(report: &CheckReport) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for finding in &report.damage {
        writeln!(out, "{finding}")?;
    }
    if report.has_torn_tail {
        writeln!(out, "the log ends with an incomplete write, which the next start discards")?;
    }
    if report.damage.is_empty() {
        let entries =
            report.last_log_index.map_or("empty log".to_owned(), |last| format!("log up to entry {last}"));
        writeln!(out, "no damage found: {} rows, {entries}", report.rows)?;
    }
    out.flush()
}
