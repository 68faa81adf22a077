//! The `kms` commands that use the API.

pub mod keys;
pub mod verify;

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::kms::{BranchKeyStatus, KmsStatus, RecoveryCoverage, RewrapStatus};

use crate::failure::with_hint;
use crate::output::{self, Format, printable};
use crate::remote::{Remote, block_on};
use crate::status::list::{self, Topic};

/// Rewrap data keys with the latest master key version and wait for completion.
///
/// Exits with 1 if a key could not be rewrapped.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms rewrap")]
pub struct RewrapArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Show the master keys and branch keys in use, and the coverage of the recovery key.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms status")]
pub struct StatusArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Show rewrap progress.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms rewrap-status --json")]
pub struct RewrapStatusArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub fn rewrap(RewrapArgs { format, remote }: &RewrapArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    let response = block_on(async { client.rewrap().await.map_err(with_hint) })?;
    output::print(format, &response, |response| {
        format!("{} scanned, {} rewrapped, {} failed", response.scanned, response.rewrapped, response.failed)
    })?;
    if response.scanned == 0 {
        // Google and Azure report no times, even after a rotation.
        let finding = match &response.target_rotation_at {
            Some(time) => format!("since {}", printable(time)),
            None => "that is still to be applied".to_owned(),
        };
        output::report_error(&format!(
            "nothing needed rewrapping, and the KMS reports no rotation {finding}; if you have just requested one, run \
             this again, and see whether `kms check` misses a permission"
        ));
    }
    if response.failed > 0 {
        // The names are a convenience, and must not hide the failure.
        let status = block_on(async { Ok(client.kms_status().await?) }).unwrap_or_default();
        let names: String =
            status.not_rewrapped.iter().map(|key| format!("\n  {}", printable(key))).collect();
        bail!(
            "the rewrap is incomplete, so keep the old key; see the leader's log for the cause, or run `kms check` and \
             `kms verify`{names}"
        );
    }
    Ok(())
}

pub fn rewrap_status(RewrapStatusArgs { format, remote }: &RewrapStatusArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    block_on(async {
        output::print(format, &client.rewrap_status().await.map_err(with_hint)?, describe_rewrap)?;
        list::report(&client, format, Topic::Keys).await;
        Ok(())
    })
}

fn describe_rewrap(status: &RewrapStatus) -> String {
    let state = if status.busy { "a rewrap is running" } else { "no rewrap is running" };
    let count = format!("{} of {} versions need rewrapping", status.pending_versions, status.total_versions);
    let unknown = "the pending work is unknown, because the master key's rotations cannot be listed";
    match &status.pending_unknown {
        None => format!("{state}; {count}"),
        Some(cause) if status.pending_versions == 0 => format!("{state}; {unknown}: {}", printable(cause)),
        Some(cause) => format!("{state}; {count} by the last count, but {unknown}: {}", printable(cause)),
    }
}

pub fn status(StatusArgs { format, remote }: &StatusArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    block_on(async {
        output::print(format, &client.kms_status().await.map_err(with_hint)?, describe_status)?;
        list::report(&client, format, Topic::Keys).await;
        Ok(())
    })
}

fn describe_status(status: &KmsStatus) -> String {
    let key_id = status.key_id.as_deref().unwrap_or("unknown, because the KMS is unusable; run `kms check`");
    let mut lines = vec![format!("provider    {}", status.provider), format!("master key  {key_id}")];
    let mut in_use = status.versions_by_key.clone();
    if let Some(key_id) = &status.integrity_key_id {
        in_use.entry(key_id.clone()).or_default();
    }
    for (key_id, versions) in in_use {
        let integrity_key =
            if status.integrity_key_id.as_ref() == Some(&key_id) { ", integrity key" } else { "" };
        lines.push(format!("in use      {key_id} (versions: {versions}{integrity_key})"));
    }
    lines.extend(describe_branch_keys(&status.branch_keys));
    lines.extend(
        status.waiting_for_nodes.iter().map(|(node, reason)| format!("waiting for node {node}: {reason}")),
    );
    lines.extend(status.not_rewrapped.iter().map(|key| format!("not rewrapped: {key}")));
    lines.push(format!("recovery    {}", describe_coverage(&status.recovery)));
    lines.extend(status.recovery.recipients.iter().map(|recipient| format!("recipient   {recipient}")));
    lines.iter().map(|line| printable(line)).collect::<Vec<_>>().join("\n")
}

/// Says nothing about a vault that has never used branch keys.
fn describe_branch_keys(status: &BranchKeyStatus) -> Vec<String> {
    let mut lines = Vec::new();
    for key in &status.keys {
        let state = match (status.active_key_id.as_ref() == Some(&key.id), key.retired) {
            (true, _) => "active",
            (false, true) => "retired",
            (false, false) => "replaced",
        };
        lines.push(format!(
            "branch key  {} ({state}, versions: {}, created {})",
            key.id, key.versions, key.created_at
        ));
    }
    if status.versions_to_convert > 0 {
        let target = if status.active_key_id.is_some() { "the active branch key" } else { "the master key" };
        lines.push(format!("converting  to {target} (versions left: {})", status.versions_to_convert));
    }
    if status.enabled != status.active_key_id.is_some() {
        lines.push(format!(
            "waiting for every node to run this version with VAULT_KMS_BRANCH_KEYS={}, and to reach the KMS",
            status.enabled
        ));
    }
    lines
}

fn describe_coverage(coverage: &RecoveryCoverage) -> String {
    let RecoveryCoverage { total_versions, covered_versions, outdated_versions, .. } = coverage;
    let mut text = match coverage.complete {
        _ if coverage.recipients.is_empty() => "no recipients are configured".to_owned(),
        true => format!("complete (versions: {total_versions})"),
        false if coverage.integrity_key_covered => {
            format!("INCOMPLETE: {covered_versions} of {total_versions} versions")
        }
        false => "INCOMPLETE: the integrity key is not covered yet".to_owned(),
    };
    if *outdated_versions > 0 {
        text.push_str(&format!("; versions with a copy for other recipients: {outdated_versions}"));
    }
    text
}
