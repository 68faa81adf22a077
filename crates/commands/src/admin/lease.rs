//! `hyperion-vault lease`: the leases on dynamic credentials.

mod repair;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, Fields};
use serde_json::Value;

use super::details::{self, aligned};
use super::{Confirmation, administer, say};
use crate::duration::{format_secs, parse_secs};
use crate::output::{self, Format, printable};
use crate::remote::Remote;
use crate::status::list::{self, Topic};

/// List, renew and revoke the leases on dynamic credentials
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease list database/creds/app")]
pub struct LeaseArgs {
    #[command(subcommand)]
    command: LeaseCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum LeaseCommand {
    List(ListLeases),
    Show(ShowLease),
    Renew(RenewLease),
    Revoke(RevokeLease),
    Status(LeaseStatus),
    Resume(ResumeLeases),
    Repair(repair::RepairArgs),
}

/// List the IDs of leases.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease list database/creds/app")]
struct ListLeases {
    /// A mount or a folder in it [default: all leases]
    prefix: Option<String>,
    #[command(flatten)]
    format: Format,
}

/// Show a lease's username, when it was issued and when it expires.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease show database/creds/app/2f6a614c")]
struct ShowLease {
    /// Lease ID
    id: String,
    #[command(flatten)]
    format: Format,
}

/// Extend a lease, up to its maximum lifetime.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease renew database/creds/app/2f6a614c --increment 2h")]
struct RenewLease {
    /// Lease ID
    id: String,
    /// New lifetime, counted from now [default: the role's TTL]
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    increment: Option<u64>,
    #[command(flatten)]
    format: Format,
}

/// Revoke a lease, or all leases below a prefix.
///
/// The database account or IAM user is removed, and database connections are closed. Sessions of AWS STS can't be ended,
/// so a warning says when they expire. Like the API, the command also succeeds if there is no such lease.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault lease revoke database/creds/app/2f6a614c
  hyperion-vault lease revoke database/creds/app --prefix --yes
  hyperion-vault lease revoke auth/approle --prefix")]
struct RevokeLease {
    /// Lease ID, or a prefix with --prefix
    id: String,
    /// Revoke all leases below the path, or all tokens below auth/METHOD, after confirmation
    #[arg(long)]
    prefix: bool,
    /// Remove the leases even if revocation fails, which leaves their accounts in the database or in AWS
    #[arg(long, requires = "prefix")]
    force: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Show the number of leases, and overdue revocations and rotations.
///
/// Exits with 1 if anything is overdue, or if revocation is paused.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease status")]
struct LeaseStatus {
    #[command(flatten)]
    format: Format,
}

/// Resume notifications, revocation and scheduled rotation after a restore from another cluster.
///
/// Stop the original cluster first. Otherwise this one removes accounts and changes passwords that are still in use.
/// The vault then tries its restored credentials, and `status` lists those that need `lease repair`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lease resume --yes")]
struct ResumeLeases {
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn run(args: &LeaseArgs) -> anyhow::Result<ExitCode> {
    administer(&args.remote, async |admin| {
        match &args.command {
            LeaseCommand::List(ListLeases { prefix, format }) => details::list_names(
                format,
                "ID",
                &admin.leases(prefix.as_deref().unwrap_or_default()).await?,
            )?,
            LeaseCommand::Show(ShowLease { id, format }) => details::show(
                format,
                &admin.lease(id).await?,
                &["id", "username", "issue_time", "expire_time", "ttl", "valid_until"],
            )?,
            LeaseCommand::Renew(args) => renew(admin, args).await?,
            LeaseCommand::Revoke(args) => revoke(admin, args).await?,
            LeaseCommand::Status(args) => return status(admin, &args.format).await,
            LeaseCommand::Repair(args) => return repair::run(admin.client(), args).await,
            LeaseCommand::Resume(args) => resume(admin, &args.confirmation).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn renew(admin: &Admin, args: &RenewLease) -> anyhow::Result<()> {
    output::print(&args.format, &admin.renew_lease(&args.id, args.increment).await?, |lease| {
        printable(&format!("renewed lease {}; it expires in {}", lease.id, format_secs(lease.ttl_secs)))
    })
}

async fn revoke(admin: &Admin, args: &RevokeLease) -> anyhow::Result<()> {
    let RevokeLease { id, prefix, force, confirmation } = args;
    if !prefix {
        admin.revoke_lease(id).await?;
        return say(&format!("revoked lease {id}"));
    }
    let is_auth = id.trim_start_matches('/').split('/').next() == Some("auth");
    let consequence = match force {
        _ if is_auth => {
            "These are the tokens issued there, with their child tokens and leases, and may include yours."
        }
        true => {
            "Accounts that cannot be removed now stay in the database or in AWS, and you must remove them yourself."
        }
        false => "Their accounts are removed, and their database connections are closed.",
    };
    confirmation.require(&format!("All leases below {id} will be revoked. {consequence}"), id)?;
    let Some(revoked) = admin.revoke_leases(id, *force).await? else {
        return say(&format!("the server accepted the request, but does not say what it revoked below {id}"));
    };
    let counted = |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let done = if is_auth { counted(revoked.tokens, "token") } else { counted(revoked.leases, "lease") };
    say(&format!("revoked {done} below {id}"))?;
    if revoked.queued_leases > 0 {
        say(&format!(
            "queued {} for revocation; see `lease status`",
            counted(revoked.queued_leases, "lease")
        ))?;
    }
    if revoked.abandoned_leases > 0 {
        say(&format!("removed {} whose credentials may remain", counted(revoked.abandoned_leases, "lease")))?;
    }
    Ok(())
}

async fn status(admin: &Admin, format: &Format) -> anyhow::Result<ExitCode> {
    let status = admin.lease_status().await?;
    let is_paused = status.get("paused") == Some(&Value::Bool(true));
    let [leases, revocations, rotations, overdue_secs] =
        ["lease_count", "overdue_revocations", "overdue_deadlines", "overdue_seconds"]
            .map(|name| count(&status, name));
    let state = if is_paused {
        "paused after a restore or by VAULT_ROTATION_ENABLED; see `lease resume --help`"
    } else {
        "running"
    };
    let mut rows = vec![
        ("leases".to_owned(), leases.to_string()),
        ("revocation".to_owned(), state.to_owned()),
        ("overdue revocations".to_owned(), revocations.to_string()),
        ("overdue rotations".to_owned(), rotations.to_string()),
    ];
    rows.extend((overdue_secs > 0).then(|| ("longest delay".to_owned(), format_secs(overdue_secs))));
    output::print(format, &status, |_| aligned(&rows))?;
    list::report(admin.client(), format, Topic::Leases).await;
    Ok(if is_paused || revocations > 0 || rotations > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn count(status: &Fields, name: &str) -> u64 {
    status.get(name).and_then(Value::as_u64).unwrap_or_default()
}

async fn resume(admin: &Admin, confirmation: &Confirmation) -> anyhow::Result<()> {
    let warning = "This cluster will remove the accounts of expired leases and change the passwords of static roles. \
                   The cluster that the backup came from must no longer use them.";
    confirmation.require(warning, "resume")?;
    admin.resume_leases().await?;
    say("resumed notifications, revocation and scheduled rotation")
}
