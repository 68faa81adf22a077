//! `hyperion-vault cluster rewind-time`.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::cluster::TimeRewind;

use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::output::{self, Format};
use crate::remote::{Remote, block_on};

/// Bring cluster time back after the clocks were ahead.
///
/// Correct the clocks first. Expiring credentials that were issued or renewed while time was ahead are revoked, which
/// may include your own login. Nothing that has expired becomes valid again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault cluster rewind-time --dry-run")]
pub struct RewindTimeArgs {
    /// Show what would be revoked, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub fn run(args: &RewindTimeArgs) -> anyhow::Result<()> {
    block_on(rewind(args, args.remote.client()?))
}

async fn rewind(args: &RewindTimeArgs, client: Client) -> anyhow::Result<()> {
    let plan = client.preview_time_rewind().await.map_err(with_hint)?;
    if args.dry_run || plan.ahead_ms == 0 {
        return output::print(&args.format, &plan, preview);
    }
    confirm(args.yes, &format!("{}\nCheck that the present time is right.", preview(&plan)), "rewind")?;
    let done = client.rewind_time().await.map_err(with_hint)?;
    output::print(&args.format, &done, |done| {
        format!("rewound cluster time to {}\n{}", done.present_time, effects(done, "revoked", "moved"))
    })
}

fn preview(plan: &TimeRewind) -> String {
    let outcome = match plan.ahead_ms {
        0 => "nothing to rewind; if these times are wrong, correct the members' clocks first".to_owned(),
        _ => effects(plan, "would revoke", "would move"),
    };
    format!("cluster time  {}\npresent time  {}\n{outcome}", plan.cluster_time, plan.present_time)
}

fn effects(rewind: &TimeRewind, revoke: &str, shift: &str) -> String {
    let named = if rewind.named_tokens.is_empty() { "0".to_owned() } else { rewind.named_tokens.join(", ") };
    [
        format!("dates after {} count as wrong", rewind.wrong_after.as_ref().unwrap_or(&rewind.present_time)),
        format!("{revoke}, with their child tokens and leases:"),
        format!("  named tokens     {named}"),
        format!("  other tokens     {}", rewind.service_tokens),
        format!("  secret IDs       {}", rewind.secret_ids),
        format!("  one-time values  {}", rewind.one_time_values),
        format!("  leases           {}", rewind.leases),
        format!("{shift} the dates of:"),
        format!("  secrets          {}", rewind.secrets),
        format!(
            "versions whose grace period the wrong clock has ended for good: {}",
            rewind.expired_versions
        ),
        "certificates keep their dates: revoke those that PKI and SSH mounts show as \"not yet valid\""
            .to_owned(),
    ]
    .join("\n")
}
