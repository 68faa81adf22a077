//! Lists the backups in the server's destinations, and picks one of them.

use anyhow::bail;
use hyperion_vault_api::backup::{ScheduledBackupInfo, ScheduledBackups};
use hyperion_vault_api::client::Client;

use crate::failure::with_upgrade_hint;
use crate::output::{line, printable, table, whole_secs};

const LATEST: &str = "latest";
const NO_BACKUPS: &str = "the server's destinations hold no backup";

/// Fails after printing the list if a destination is missing from it.
pub(super) async fn list(client: &Client) -> anyhow::Result<()> {
    let ScheduledBackups { backups, errors, .. } =
        client.scheduled_backups().await.map_err(with_upgrade_hint)?;
    if !backups.is_empty() {
        line(&table(["NAME", "TAKEN", "CLUSTER", "BYTES", "DESTINATION"], backups.into_iter().map(row)))?;
    } else if errors.is_empty() {
        line(NO_BACKUPS)?;
    }
    if !errors.is_empty() {
        bail!("the list is incomplete: {}", printable(&errors.join("; ")));
    }
    Ok(())
}

fn row(backup: ScheduledBackupInfo) -> [String; 5] {
    let cluster = if backup.own { "this" } else { "other" };
    [backup.name, whole_secs(&backup.time), cluster.to_owned(), backup.bytes.to_string(), backup.location]
}

/// A backup in the server's destinations.
pub(super) struct Chosen {
    pub(super) name: String,
    /// Set if the operator asked for the latest.
    pub(super) latest: Option<ScheduledBackupInfo>,
}

/// Resolves `latest`, or a location as `kms verify` prints it, to a file name. The preview and the restore then use the
/// same backup, even if a newer one is taken between them.
pub(super) async fn resolve(client: &Client, name: &str) -> anyhow::Result<Chosen> {
    if name != LATEST {
        return Ok(Chosen { name: name.rsplit('/').next().unwrap_or(name).to_owned(), latest: None });
    }
    let listing = client.scheduled_backups().await.map_err(with_upgrade_hint)?;
    let Some(first) = listing.backups.first() else {
        bail!(if listing.errors.is_empty() {
            NO_BACKUPS.to_owned()
        } else {
            undecided(&listing.errors.join("; "))
        })
    };
    let Some(name) = &listing.latest else {
        bail!(undecided(listing.latest_error.as_deref().unwrap_or("name one from --list")))
    };
    let latest = listing.backups.iter().find(|backup| backup.name == *name);
    line(&printable(&format!("the latest backup is {name}")))?;
    if first.name != *name {
        line(&printable(&format!(
            "{} is newer, but was taken off schedule and may hold the damage that you are repairing",
            first.name
        )))?;
    }
    if let Some(later) = listing.backups.iter().find(|backup| backup.time > first.time) {
        line(&printable(&format!("{} has a later date, but seems to come from a wrong clock", later.name)))?;
    }
    Ok(Chosen { name: name.clone(), latest: latest.cloned() })
}

fn undecided(reason: &str) -> String {
    format!("cannot tell which backup is the latest: {}", printable(reason))
}
