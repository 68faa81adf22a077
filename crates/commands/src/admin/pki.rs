//! `hyperion-vault pki`: previews and carries out the replacement of an intermediate CA.

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, Issuer, Replacement, ReplacementPlan, Successor};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_platform::SystemClock;
use serde_json::json;

use super::{Confirmation, administer, say};
use crate::duration::{format_secs, parse_secs};
use crate::output::{self, Format, printable, report_error};
use crate::remote::Remote;

/// Maintain a certificate authority
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault pki replace-intermediate --dry-run")]
pub struct PkiArgs {
    #[command(subcommand)]
    command: PkiCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum PkiCommand {
    ReplaceIntermediate(ReplaceArgs),
}

/// Replace an intermediate CA with one that has a new key.
///
/// It shows its plan and asks before it changes anything. The new intermediate inherits the old one's
/// key type, lifetime, restrictions and roles. After an interruption, run the same command again.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault pki replace-intermediate
  hyperion-vault pki replace-intermediate --issuer ID --revoke")]
struct ReplaceArgs {
    /// The mount of the intermediate CA
    #[arg(long, value_name = "PATH", default_value = "pki")]
    mount: String,
    /// The mount whose default issuer signs the new intermediate
    #[arg(long, value_name = "PATH", default_value = "pki-root")]
    root_mount: String,
    /// The name or ID of the intermediate to replace
    #[arg(long, value_name = "ISSUER", default_value = "default")]
    issuer: String,
    /// The new common name [default: the old one with the next number]
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The new lifetime, which ends no later than the root's [default: the old one]
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    ttl: Option<u64>,
    /// Allow another root than the old intermediate's; clients must already trust it
    #[arg(long)]
    new_root: bool,
    /// Revoke the old intermediate, and with it all its certificates; needs --issuer
    #[arg(long)]
    revoke: bool,
    /// Show the plan and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

pub(super) fn run(PkiArgs { command, remote }: &PkiArgs) -> anyhow::Result<()> {
    let PkiCommand::ReplaceIntermediate(args) = command;
    administer(remote, async |admin| replace(admin, args).await)
}

async fn replace(admin: &Admin, args: &ReplaceArgs) -> anyhow::Result<()> {
    let request = Replacement {
        mount: args.mount.trim_matches('/'),
        root_mount: args.root_mount.trim_matches('/'),
        issuer: &args.issuer,
        common_name: args.name.as_deref(),
        ttl_secs: args.ttl,
        allows_new_root: args.new_root,
        revokes: args.revoke,
        now: SystemClock.now(),
    };
    let plan = admin.plan_replacement(&request).await?;
    for line in preview(&plan) {
        if args.format.json {
            report_error(&printable(&line));
        } else {
            say(&line)?;
        }
    }
    if args.dry_run || (plan.successor.is_none() && !args.revoke) {
        let report = json!({"plan": plan, "applied": false, "new": null});
        return output::print(&args.format, &report, |_| "nothing was changed".to_owned());
    }
    if args.revoke {
        args.confirmation.require("A revocation cannot be undone.", "revoke")?;
    } else {
        args.confirmation.require("The new intermediate will sign from now on.", "replace")?;
    }
    let new = admin.replace_intermediate(&plan).await.inspect_err(|error| {
        if error.client_error().is_some() {
            report_error("the replacement is incomplete; run the same command again to continue it");
        }
    })?;
    output::print(&args.format, &json!({"plan": plan, "applied": true, "new": new}), |_| {
        let created = new.iter().map(|new| format!("now issuing with {}", describe(new)));
        let revoked = plan.revoked_issuers.iter().map(|old| format!("revoked {}", old.common_name));
        Vec::from_iter(created.chain(revoked).map(|line| printable(&line))).join("\n")
    })
}

fn preview(plan: &ReplacementPlan) -> Vec<String> {
    let mut lines = vec![format!("replace  {}", describe(&plan.old))];
    match &plan.successor {
        Some(successor) => lines.extend(preview_successor(successor)),
        None => lines.push("with     nothing, because it is not the default and no role names it".to_owned()),
    }
    lines.extend(plan.moves_default.then(|| format!("switch   the default issuer of {}", plan.mount)));
    lines.extend(plan.roles.iter().map(|role| format!("switch   role {role}")));
    lines.push(if plan.revoked_issuers.is_empty() {
        "keep     the old intermediate, its CRL and its certificates".to_owned()
    } else {
        "revoke   the old intermediate; all its certificates stop working".to_owned()
    });
    lines
}

fn preview_successor(successor: &Successor) -> Vec<String> {
    if let Some(issuer) = &successor.existing_issuer {
        return vec![format!("with     {}, from an interrupted run", describe(issuer))];
    }
    let key = match successor.existing_key {
        Some(_) => "the key of an interrupted run".to_owned(),
        None => format!("a new {} key", successor.key_type),
    };
    let lifetime = if successor.ends_with_parent {
        format!("until the root expires at {}", successor.parent.not_after)
    } else {
        format!("for {}", format_secs(successor.ttl_secs))
    };
    let mut lines = vec![
        format!("with     {} ({key}, {lifetime})", successor.common_name),
        format!("under    {}", describe(&successor.parent)),
    ];
    lines.extend(successor.terms.iter().map(|(field, value)| format!("inherit  {field}={value}")));
    lines
}

fn describe(issuer: &Issuer) -> String {
    format!("{} ({}, until {})", issuer.common_name, issuer.issuer_id, issuer.not_after)
}
