//! `hyperion-vault audit discard`: frees a disk that is full of segments that wait for the archive.

use clap::Args;
use hyperion_vault_api::audit_discard::{AuditDiscard, AuditDiscardRequest};
use indicatif::HumanBytes;

use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::output::{Format, print, whole_secs};
use crate::remote::Remote;

/// Delete audit segments that wait for a failing archive, so that a node with a full disk serves again.
///
/// Their records are lost, and the log records that loss. A node never deletes the segments within
/// VAULT_AUDIT_SEGMENTS_MAX. `status` prints this command, and says which records it gives up. Requires an admin token.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault audit discard --node-id 2 --through 1048576")]
pub struct DiscardArgs {
    /// The node whose segments to delete [default: the node that answers]
    #[arg(long, value_name = "ID")]
    node_id: Option<u64>,
    /// Delete no record after this one of that node [default: as many of the oldest as the disk needs]
    #[arg(long, value_name = "RECORD", requires = "node_id")]
    through: Option<u64>,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub(super) async fn run(args: &DiscardArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let records = args
        .through
        .map_or_else(|| "The oldest audit records".to_owned(), |seq| format!("Audit records up to {seq}"));
    let node = args.node_id.map_or_else(|| "the node that answers".to_owned(), |id| format!("node {id}"));
    confirm(
        args.yes,
        &format!("{records} of {node} that the archive lacks will be lost for good."),
        "discard",
    )?;
    let request = AuditDiscardRequest { node_id: args.node_id, through: args.through };
    let answer = client.discard_audit(&request).await;
    print(&args.format, &answer.map_err(with_hint)?, describe)
}

fn describe(answer: &AuditDiscard) -> String {
    let node = answer.node_id;
    let Some(records) = &answer.discarded else {
        return format!(
            "node {node} discarded nothing: no such segments wait for the archive, or its disk has room"
        );
    };
    let period = records.since.as_deref().zip(records.until.as_deref());
    let period = period.map(|(since, until)| format!(" ({} to {})", whole_secs(since), whole_secs(until)));
    format!(
        "node {node} discarded records {} to {}{}, which freed {}",
        records.first_seq,
        records.last_seq,
        period.unwrap_or_default(),
        HumanBytes(records.bytes)
    )
}
