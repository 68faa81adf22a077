//! What became of a secret, and the way back: `secret history`, `rollback`, `undelete`, and `list --deleted`.

use std::collections::BTreeSet;

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::{DeletedSecret, VersionEntry, VersionState};
use hyperion_vault_api::secrets::SecretMetadata;

use super::precondition::Precondition;
use super::print_changed;
use crate::failure::advise;
use crate::output::{self, Format, line, or_dash, table, whole_secs};

const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;

/// Show all versions of a secret that are known, with who made them and when.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret history shop/db
  hyperion-vault secret get shop/db --version 3")]
pub(super) struct HistoryArgs {
    /// Its name, such as shop/db
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Make the value of an older version the current one again.
///
/// It becomes a new version, so that this can be taken back too.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret rollback shop/db --to 3")]
pub(super) struct RollbackArgs {
    /// Its name, such as shop/db
    name: String,
    /// The version, as `secret history` shows it
    #[arg(long, value_name = "NUMBER")]
    to: u64,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

/// Bring back a deleted secret or folder, with all versions, or one deleted version.
///
/// A name that ends in / is that of a folder. Where there is another secret of the name by now, give that another one first,
/// by `secret mv`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret undelete shop/db
  hyperion-vault secret undelete shop/db --version 3
  hyperion-vault secret list --deleted")]
pub(super) struct UndeleteArgs {
    /// Its name, such as shop/db
    name: String,
    /// Which, of several that had the name: see `secret list --deleted` [default: the one that was deleted last]
    #[arg(long)]
    id: Option<String>,
    /// Only this version, which a client of Vault's API deleted
    #[arg(long, value_name = "NUMBER", conflicts_with = "id")]
    version: Option<u64>,
    #[command(flatten)]
    format: Format,
}

pub(super) async fn history(client: &Client, args: &HistoryArgs) -> anyhow::Result<()> {
    let versions = match client.history(&args.name).await {
        Ok(versions) => versions,
        Err(error) => return Err(unless_deleted(client, &args.name, error).await),
    };
    output::print(&args.format, &versions, |versions| versions_table(versions))
}

pub(super) async fn roll_back(client: &Client, args: &RollbackArgs) -> anyhow::Result<()> {
    let changed = args.precondition.apply(client).roll_back(&args.name, args.to).await.map_err(advise)?;
    let what =
        format!("{} is at version {}, with the value of version {}", changed.name, changed.version, args.to);
    print_changed(client, &changed, &args.format, what).await
}

pub(super) async fn undelete(client: &Client, args: &UndeleteArgs) -> anyhow::Result<()> {
    if let Some(version) = args.version {
        let back = client.undelete_version(&args.name, version).await.map_err(advise)?;
        return print_changed(
            client,
            &back,
            &args.format,
            format!("version {version} of {} is back", back.name),
        )
        .await;
    }
    if args.name.ends_with('/') && args.id.is_none() {
        return undelete_folder(client, args).await;
    }
    let back = client.undelete(&args.name, args.id.as_deref()).await;
    if back.as_ref().is_err_and(|error| error.status() == Some(CONFLICT)) {
        bail!(
            "there is another {0} by now: `secret mv {0}` gives it another name, and this one can come back",
            args.name
        );
    }
    let back = back.map_err(advise)?;
    print_changed(client, &back, &args.format, shown_back(&back)).await
}

/// All of it but what there is again.
async fn undelete_folder(client: &Client, args: &UndeleteArgs) -> anyhow::Result<()> {
    let deleted = client.deleted_secrets(&args.name).await.map_err(advise)?;
    let names: BTreeSet<_> = deleted.into_iter().map(|secret| secret.name).collect();
    if names.is_empty() {
        bail!("no deleted secret of {} is kept", args.name);
    }
    for name in names {
        match client.undelete(&name, None).await {
            Err(error) if error.status() == Some(CONFLICT) => line(&format!("{name} is there already"))?,
            back => {
                let back = back.map_err(|error| advise(error).context(name))?;
                output::print(&args.format, &back, shown_back)?;
            }
        }
    }
    Ok(())
}

fn shown_back(back: &SecretMetadata) -> String {
    format!("{} is back, at version {}", back.name, back.version)
}

/// Why a secret can't be read, and the way back where it was deleted.
pub(super) async fn unless_deleted(client: &Client, name: &str, error: ClientError) -> anyhow::Error {
    let is_missing = error.status() == Some(NOT_FOUND);
    let error = advise(error);
    if !is_missing {
        return error;
    }
    // Who may not ask is told what there is to tell.
    let deleted = client.deleted_secrets(name).await.unwrap_or_default();
    let as_whole = deleted.into_iter().filter(|secret| secret.name == name).map(|secret| secret.deleted_at);
    // Of one that has kept its name, as Vault's clients delete it, the last version says so.
    let last = client.history(name).await.ok().and_then(|mut versions| versions.pop());
    let last = last.filter(|version| version.state == VersionState::Deleted);
    match as_whole.max().or(last.and_then(|version| version.deleted_at)) {
        Some(at) => {
            error.context(format!("{name} was deleted at {at}, and `secret undelete` brings it back"))
        }
        None => error,
    }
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
        ]
    });
    if versions.iter().any(|version| version.deleted_at.is_some()) {
        return table(["VERSION", "STATE", "CREATED", "BY", "EXPIRES", "DELETED"], rows);
    }
    let rows = rows.map(|[version, state, created, by, expires, _]| [version, state, created, by, expires]);
    table(["VERSION", "STATE", "CREATED", "BY", "EXPIRES"], rows)
}

fn state_name(state: VersionState) -> &'static str {
    match state {
        VersionState::Current => "current",
        VersionState::Grace => "in grace",
        VersionState::Past => "past",
        VersionState::Deleted => "deleted",
        VersionState::Destroyed => "destroyed",
        _ => "unknown",
    }
}

fn day(time: &str) -> String {
    time.split('T').next().unwrap_or(time).to_owned()
}

pub(super) fn deleted_table(deleted: &[DeletedSecret]) -> String {
    // A single one is brought back by its name.
    let mut names = BTreeSet::new();
    let several: BTreeSet<_> =
        deleted.iter().map(|secret| &secret.name).filter(|name| !names.insert(*name)).collect();
    let rows = deleted.iter().map(|secret| {
        [
            secret.name.clone(),
            secret.version.to_string(),
            whole_secs(&secret.deleted_at),
            or_dash(secret.deleted_by.as_ref()),
            day(&secret.kept_until),
            or_dash(several.contains(&secret.name).then_some(&secret.id)),
        ]
    });
    table(["NAME", "VERSION", "DELETED", "BY", "KEPT UNTIL", "ID"], rows)
}
