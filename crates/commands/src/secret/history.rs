//! `secret history`, `rollback`, `undelete` and `list --deleted`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::{DeletedSecret, VersionEntry, VersionKeys, VersionState};
use hyperion_vault_api::secrets::SecretMetadata;
use hyperion_vault_core::shell::ShellCommand;

use super::precondition::Precondition;
use super::{count, deletions, print_changed};
use crate::failure::with_hint;
use crate::http_status::{CONFLICT, NOT_FOUND};
use crate::insist::{AllowTokenlessReads, Insist};
use crate::output::{self, Format, line, or_dash, report_error, table, whole_secs};

/// Show a secret's version history, with authors, times and the changed keys of a map.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret history shop/db
  hyperion-vault secret get shop/db --version 3")]
pub(super) struct HistoryArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Roll back to the value of an earlier version.
///
/// This creates a new version, so it can be undone.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret rollback shop/db --to 3")]
pub(super) struct RollbackArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    /// Version to restore; see `secret history`
    #[arg(long, value_name = "NUMBER")]
    to: u64,
    /// Roll back only this key of a map, which that version must have
    #[arg(long, value_name = "NAME")]
    field: Option<String>,
    #[command(flatten)]
    insist: Insist,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

/// Restore a deleted secret, folder or version.
///
/// A name that ends in / is a folder, in which only the latest deletion is undone. If the name has been reused, first
/// rename the new secret with `secret mv`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret undelete shop/db
  hyperion-vault secret undelete shop/db --version 3
  hyperion-vault secret list --deleted")]
pub(super) struct UndeleteArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    /// ID from `secret list --deleted`, if several secrets had this name [default: the most recently deleted]
    #[arg(long)]
    id: Option<String>,
    /// Restore only this deleted version
    #[arg(long, value_name = "NUMBER", conflicts_with = "id")]
    version: Option<u64>,
    /// Restore every deleted secret in the folder, including those of earlier deletions
    #[arg(long, conflicts_with_all = ["id", "version"])]
    all: bool,
    #[command(flatten)]
    tokenless: AllowTokenlessReads,
    #[command(flatten)]
    format: Format,
}

pub(super) async fn history(client: &Client, args: &HistoryArgs) -> anyhow::Result<()> {
    let versions = read_history(client, &args.name).await?;
    output::print(&args.format, &versions, |versions| versions_table(versions))
}

async fn read_history(client: &Client, name: &str) -> anyhow::Result<Vec<VersionEntry>> {
    match client.history(name, true).await {
        Ok(versions) => Ok(versions),
        Err(error) => Err(with_undelete_hint(client, name, error).await),
    }
}

pub(super) async fn roll_back(client: &Client, args: &RollbackArgs) -> anyhow::Result<()> {
    let conditional = args.insist.apply(&args.precondition.apply(client));
    let changed =
        conditional.roll_back(&args.name, args.to, args.field.as_deref()).await.map_err(with_hint)?;
    let part = args.field.as_ref().map(|key| format!("{key} in ")).unwrap_or_default();
    let message = format!(
        "rolled back {part}{} to version {} (new version {})",
        changed.name, args.to, changed.version
    );
    print_changed(client, &changed, &args.format, message).await
}

pub(super) async fn undelete(client: &Client, args: &UndeleteArgs) -> anyhow::Result<()> {
    let client = &args.tokenless.apply(client);
    if let Some(version) = args.version {
        let restored = client.undelete(&args.name, None, Some(version)).await.map_err(with_hint)?;
        return print_changed(
            client,
            &restored,
            &args.format,
            format!("restored version {version} of {}", restored.name),
        )
        .await;
    }
    if args.name.ends_with('/') && args.id.is_none() {
        return undelete_folder(client, args).await;
    }
    if args.all {
        bail!("--all applies to a folder; write {}/", args.name);
    }
    let restored = client.undelete(&args.name, args.id.as_deref(), None).await;
    if restored.as_ref().is_err_and(|error| error.status() == Some(CONFLICT)) {
        let command = ShellCommand::program("secret mv").operands([&args.name]);
        bail!("another secret named {} exists; rename it with `{command}` first", args.name);
    }
    let restored = restored.map_err(with_hint)?;
    print_changed(client, &restored, &args.format, restored_message(&restored)).await
}

/// Undoes the latest deletion in a folder, skipping names that have been reused.
async fn undelete_folder(client: &Client, args: &UndeleteArgs) -> anyhow::Result<()> {
    let (latest, older) =
        deletions::split_latest(client.deleted_secrets(&args.name).await.map_err(with_hint)?)?;
    if latest.is_empty() {
        bail!("no recoverable secrets found in {}", args.name);
    }
    // If a name was deleted several times, the last ID replaces the others.
    let selected = older.iter().filter(|_| args.all).chain(&latest);
    let ids: BTreeMap<_, _> = selected.map(|secret| (&secret.name, secret.id.as_str())).collect();
    let skipped: BTreeSet<_> =
        older.iter().map(|secret| &secret.name).filter(|name| !ids.contains_key(name)).collect();
    for (name, id) in ids {
        match client.undelete(name, Some(id), None).await {
            Err(error) if error.status() == Some(CONFLICT) => line(&format!("{name} already exists"))?,
            restored => {
                let restored = restored.map_err(|error| with_hint(error).context(name.clone()))?;
                output::print(&args.format, &restored, restored_message)?;
            }
        }
    }
    if !skipped.is_empty() {
        let command = ShellCommand::program("secret list --deleted").operands([&args.name]);
        report_error(&format!(
            "warning: did not restore {} deleted earlier; see `{command}`, or pass --all",
            count(skipped.len())
        ));
    }
    Ok(())
}

fn restored_message(restored: &SecretMetadata) -> String {
    format!("restored {} (version {})", restored.name, restored.version)
}

/// Adds an undelete hint to a read error if the secret is recoverable.
pub(super) async fn with_undelete_hint(client: &Client, name: &str, error: ClientError) -> anyhow::Error {
    let is_missing = error.status() == Some(NOT_FOUND);
    let error = with_hint(error);
    if !is_missing {
        return error;
    }
    let deleted_at = if let Ok(mut versions) = client.history(name, false).await {
        // A KV delete keeps the secret and marks its latest version as deleted.
        versions.pop().filter(|last| last.state == VersionState::Deleted).and_then(|last| last.deleted_at)
    } else {
        // If this lookup fails, report the original error.
        let deleted = client.deleted_secrets(name).await.unwrap_or_default();
        deleted.into_iter().filter(|secret| secret.name == name).map(|secret| secret.deleted_at).max()
    };
    match deleted_at {
        Some(at) => error.context(format!("{name} was deleted at {at} (restore it with `secret undelete`)")),
        None => error,
    }
}

fn describe_changes(version: &VersionEntry) -> String {
    version.keys.as_ref().map_or_else(|| "unknown".to_owned(), describe_keys)
}

fn describe_keys(keys: &VersionKeys) -> String {
    let groups = [("added", &keys.added), ("changed", &keys.changed), ("removed", &keys.removed)];
    let parts = groups.into_iter().filter(|(_, keys)| !keys.is_empty());
    let parts = Vec::from_iter(parts.map(|(verb, keys)| format!("{verb} {}", keys.join(", "))));
    if parts.is_empty() { "none".to_owned() } else { parts.join("; ") }
}

fn versions_table(versions: &[VersionEntry]) -> String {
    let rows = versions.iter().map(|version| {
        [
            version.version.to_string(),
            state_name(version.state).to_owned(),
            whole_secs(&version.created_at),
            or_dash(version.created_by.as_ref()),
            or_dash(version.expires_at.as_deref().map(whole_secs)),
            or_dash(version.deleted_at.as_deref().map(whole_secs)),
            describe_changes(version),
        ]
    });
    let has_deleted = versions.iter().any(|version| version.deleted_at.is_some());
    let has_keys = versions.iter().any(|version| version.keys.is_some());
    match (has_deleted, has_keys) {
        (true, true) => table(["VERSION", "STATE", "CREATED", "BY", "EXPIRES", "DELETED", "KEYS"], rows),
        (true, false) => table(
            ["VERSION", "STATE", "CREATED", "BY", "EXPIRES", "DELETED"],
            rows.map(|[cells @ .., _]| cells),
        ),
        (false, true) => table(
            ["VERSION", "STATE", "CREATED", "BY", "EXPIRES", "KEYS"],
            rows.map(|[version, state, created, by, expires, _, keys]| {
                [version, state, created, by, expires, keys]
            }),
        ),
        (false, false) => {
            table(["VERSION", "STATE", "CREATED", "BY", "EXPIRES"], rows.map(|[cells @ .., _, _]| cells))
        }
    }
}

fn state_name(state: VersionState) -> &'static str {
    match state {
        VersionState::Current => "current",
        VersionState::Grace => "in grace",
        VersionState::Past => "past",
        VersionState::Deleted => "deleted",
        VersionState::Destroyed => "destroyed",
    }
}

fn day(time: &str) -> String {
    time.split('T').next().unwrap_or(time).to_owned()
}

pub(super) fn deleted_table(deleted: &[DeletedSecret]) -> String {
    // IDs are only needed when a name is ambiguous.
    let mut names = BTreeSet::new();
    let ambiguous: BTreeSet<_> =
        deleted.iter().map(|secret| &secret.name).filter(|name| !names.insert(*name)).collect();
    let rows = deleted.iter().map(|secret| {
        [
            secret.name.clone(),
            secret.version.to_string(),
            whole_secs(&secret.deleted_at),
            or_dash(secret.deleted_by.as_ref()),
            day(&secret.kept_until),
            or_dash(ambiguous.contains(&secret.name).then_some(&secret.id)),
        ]
    });
    table(["NAME", "VERSION", "DELETED", "BY", "KEPT UNTIL", "ID"], rows)
}
