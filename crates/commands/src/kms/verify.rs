//! `hyperion-vault kms verify`: starts a verification and waits for its result.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::kms::{KeyVerification, MasterKeyUse};
use indicatif::ProgressBar;

use crate::failure::with_hint;
use crate::output::{self, Format, count_bar, printable};
use crate::remote::{Remote, block_on};

/// The pause between polls grows by this much each time, because every poll is audited.
const POLL_STEP: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(2);

/// Unwrap every stored key on every node, and show which master key versions are safe to retire.
///
/// Bypasses the key cache, so each node makes one KMS call per stored version. If a master key version has fallen out
/// of use, each node also erases it from its log, snapshot and state file. Exits with 1 if a node is not verified,
/// or if anything else leaves the result incomplete.
#[derive(Args)]
#[command(after_help = "Example: hyperion-vault kms verify")]
pub struct VerifyArgs {
    /// Erase replaced and destroyed data from every node's files, even if the master key has not changed
    #[arg(long)]
    compact: bool,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub fn run(VerifyArgs { compact, format, remote }: &VerifyArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    let progress = count_bar(0, "keys");
    crate::token_renewer::renew_until_exit(remote)?;
    let report = block_on(follow(&client, *compact, &progress));
    progress.finish_and_clear();
    let report = report?;
    output::print(format, &report, describe)?;
    if !report.verified {
        bail!("not every node is verified, so keep all master keys and their versions");
    }
    if !report.blockers.is_empty() {
        let task =
            if *compact { "the compaction is not confirmed" } else { "the verification is incomplete" };
        bail!(
            "{task}, so retire nothing until a later one succeeds: {}",
            printable(&report.blockers.join("; "))
        );
    }
    Ok(())
}

async fn follow(client: &Client, compact: bool, progress: &ProgressBar) -> anyhow::Result<KeyVerification> {
    let mut report = client.start_key_verification(compact).await.map_err(with_hint)?;
    let mut pause = Duration::ZERO;
    while report.running {
        progress.set_length(report.nodes.iter().map(|node| node.total_keys).sum());
        progress.set_position(report.nodes.iter().map(|node| node.tested_keys).sum());
        progress.set_message(if report.verified { "keys; compacting" } else { "keys" });
        pause = (pause + POLL_STEP).min(POLL_MAX);
        tokio::time::sleep(pause).await;
        report = client.key_verification().await.map_err(with_hint)?;
    }
    Ok(report)
}

fn describe(report: &KeyVerification) -> String {
    let mut lines = Vec::new();
    for node in &report.nodes {
        let state = if node.verified { "verified" } else { "NOT VERIFIED" };
        let counts = match node.total_keys {
            0 => String::new(),
            total => format!(
                ", {} of {total} keys unwrapped",
                node.tested_keys.saturating_sub(node.unreadable_keys)
            ),
        };
        lines.push(format!("node {}: {state}{counts}", node.node_id));
        lines.extend(node.problems.iter().map(|problem| format!("  {problem}")));
    }
    for key in &report.keys {
        lines.push(describe_key(key));
        let backups = key.backups.iter().filter(|_| key.status != "current");
        lines.extend(backups.map(|backup| format!("  needed by {backup}")));
        lines.extend(key.stored_keys_by_material.iter().map(|(id, stored)| {
            let state = if key.current_material_id.as_ref() == Some(id) { "current" } else { "in use" };
            format!("  key material {id}: {state} (keys: {stored})")
        }));
    }
    lines.extend(report.blockers.iter().map(|blocker| format!("Retire nothing: {blocker}.")));
    lines.extend(report.notes.iter().map(|note| format!("{note}.")));
    lines.iter().map(|line| printable(line)).collect::<Vec<_>>().join("\n")
}

fn describe_key(key: &MasterKeyUse) -> String {
    let version = key.version.map(|version| format!(" version {version}")).unwrap_or_default();
    let counts = match (key.stored_keys, key.unreadable_keys) {
        (0, _) if key.status == "in_use" => " (through an earlier version)".to_owned(),
        (0, _) => String::new(),
        (stored, 0) => format!(" (keys: {stored})"),
        (stored, unreadable) => format!(" (keys: {stored}, UNREADABLE: {unreadable})"),
    };
    format!("{}{version}: {}{counts}", key.key_id, key.status.replace('_', " "))
}
