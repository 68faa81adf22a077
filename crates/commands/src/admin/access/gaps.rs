//! `hyperion-vault access gaps`: the times that the access record misses.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::offboarding::{AcknowledgeRequest, GapList};
use hyperion_vault_core::shell::ShellCommand;

use crate::failure::with_upgrade_hint;
use crate::output::{self, Format, or_dash, printable, table, whole_secs};

/// List or acknowledge the times for which the access record may lack requests.
///
/// Offboarding and `access uses` still name an acknowledged gap, but no longer fail for it.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault access gaps
  hyperion-vault access gaps --acknowledge 3f9a1c07be52")]
pub(super) struct Gaps {
    /// Acknowledge this gap. Can be repeated
    #[arg(long, value_name = "ID")]
    acknowledge: Vec<String>,
    /// Withdraw the acknowledgement of this gap. Can be repeated
    #[arg(long, value_name = "ID", conflicts_with = "acknowledge")]
    undo: Vec<String>,
    #[command(flatten)]
    format: Format,
}

impl Gaps {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let request = AcknowledgeRequest {
            ids: self.acknowledge.iter().chain(&self.undo).cloned().collect(),
            undo: !self.undo.is_empty(),
        };
        let list = if request.ids.is_empty() {
            client.list_gaps().await
        } else {
            client.acknowledge_gaps(&request).await
        };
        output::print(&self.format, &list.map_err(with_upgrade_hint)?, describe)
    }
}

fn describe(list: &GapList) -> String {
    if list.gaps.is_empty() {
        return "no gap is recorded".to_owned();
    }
    let rows = list.gaps.iter().map(|gap| {
        [
            gap.id.clone(),
            or_dash(gap.from.as_deref().map(whole_secs)),
            whole_secs(&gap.until),
            gap.cause.clone(),
            or_dash(
                gap.acknowledged.as_ref().map(|done| format!("by {} at {}", done.by, whole_secs(&done.at))),
            ),
        ]
    });
    let listed = table(["ID", "FROM", "UNTIL", "CAUSE", "ACKNOWLEDGED"], rows);
    let open: Vec<_> =
        list.gaps.iter().filter(|gap| gap.acknowledged.is_none()).map(|gap| printable(&gap.id)).collect();
    if open.is_empty() {
        return listed;
    }
    let command = ShellCommand::new("access gaps").options("--acknowledge", open);
    format!("{listed}\nto stop them from failing reports, run `{command}`")
}
