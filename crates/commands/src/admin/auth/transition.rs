//! `auth transition`: the adoption of passwords and secret IDs after a migration.

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, MovingCredential, TransitionStatus};

use crate::admin::{Confirmation, say};
use crate::output::{self, Format, or_dash, printable, table, whole_secs};

/// Follow and end the adoption of credentials that `migrate --transition-until` started
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth transition status approle")]
pub(super) struct TransitionArgs {
    #[command(subcommand)]
    command: TransitionCommand,
}

#[derive(Subcommand)]
enum TransitionCommand {
    Status(ShowTransition),
    End(EndTransition),
}

/// List the passwords or secret IDs that have not moved yet.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth transition status userpass")]
struct ShowTransition {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    format: Format,
}

/// Stop asking the source, and delete its token from this auth method.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth transition end userpass --yes")]
struct EndTransition {
    /// Path of the auth method
    path: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(admin: &Admin, args: &TransitionArgs) -> anyhow::Result<()> {
    match &args.command {
        TransitionCommand::Status(args) => {
            output::print(&args.format, &admin.transition(&args.path).await?, render)
        }
        TransitionCommand::End(EndTransition { path, confirmation }) => {
            confirmation.require("Credentials that have not moved yet will stop working here.", path)?;
            admin.end_transition(path).await?;
            say(&format!("{path} adopts no more credentials"))
        }
    }
}

fn render(status: &TransitionStatus) -> String {
    let count = |state| status.credentials.iter().filter(|entry| entry.state == state).count();
    let rows = status.credentials.iter().filter_map(|entry| {
        Some([
            entry.name.clone(),
            or_dash(entry.accessor.as_ref()),
            entry.state.clone(),
            next_step(entry, status.active)?.to_owned(),
        ])
    });
    let rows: Vec<_> = rows.collect();
    let summary = format!(
        "The transition from {} {} at {}.\n{} moved, {} reset or revoked here, {} left.",
        printable(&status.address),
        if status.active { "ends" } else { "ended" },
        whole_secs(&status.until),
        count("moved"),
        count("ended"),
        rows.len()
    );
    if rows.is_empty() {
        return summary;
    }
    format!("{summary}\n{}", table(["NAME", "ACCESSOR", "STATE", "NEXT STEP"], rows.into_iter()))
}

/// Returns `None` if nothing is left to do.
fn next_step(entry: &MovingCredential, is_active: bool) -> Option<&str> {
    Some(match entry.state.as_str() {
        "moved" | "ended" | "expired" => return None,
        "pending" if is_active => "log in here once",
        "other-cluster" => "issue a new credential, or write credentials_at_source=true",
        "unknown" => entry.reason.as_deref().unwrap_or_default(),
        _ if entry.accessor.is_some() => "issue a new secret ID",
        _ => "set a new password",
    })
}
