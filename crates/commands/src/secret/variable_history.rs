//! `env history` and `env rollback`.

use anyhow::{Context, bail, ensure};
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::VersionEntry;
use hyperion_vault_formats::Variables;

use super::history::{describe_changes, read_history};
use crate::failure::{UsageError, with_hint};
use crate::output::{self, Format, or_dash, table, whole_secs};
use crate::project::env::WriteOptions;

/// Show who changed which variables, and when.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault env history -e prod
  hyperion-vault env history -e prod API_KEY")]
pub(crate) struct EnvHistoryArgs {
    /// Leave out the versions that did not change this variable
    name: Option<String>,
    #[command(flatten)]
    format: Format,
}

/// Undo the latest change to one variable.
///
/// The other variables keep their values. This creates a new version, so it can be undone.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault env rollback -e prod API_KEY
  hyperion-vault env rollback -e prod API_KEY --to 3")]
pub(crate) struct EnvRollbackArgs {
    /// Variable name
    name: String,
    /// Version whose value to restore; see `env history` [default: the one before the latest change]
    #[arg(long, value_name = "NUMBER")]
    to: Option<u64>,
    #[command(flatten)]
    options: WriteOptions,
}

impl EnvHistoryArgs {
    pub(crate) async fn run(&self, client: &Client, map: &str) -> anyhow::Result<()> {
        let mut versions = read_history(client, map).await?;
        if let Some(name) = &self.name {
            check_name(name)?;
            versions.retain(|version| may_have_changed(version, name));
            ensure!(!versions.is_empty(), "no version of {map} has a variable {name}");
        }
        let row = |entry: &VersionEntry| {
            let author = or_dash(entry.created_by.as_ref());
            [entry.version.to_string(), whole_secs(&entry.created_at), author, describe_changes(entry)]
        };
        output::print(&self.format, &versions, |versions| {
            table(["VERSION", "CREATED", "BY", "VARIABLES"], versions.iter().map(row))
        })
    }
}

impl EnvRollbackArgs {
    pub(crate) async fn run(&self, client: &Client, map: &str) -> anyhow::Result<()> {
        let name = self.name.as_str();
        check_name(name)?;
        let versions = read_history(client, map).await?;
        let to = self.to.map_or_else(|| before_latest_change(&versions, name), Ok)?;
        let key = versions.iter().rev().find_map(|version| changed_key(version, name)).unwrap_or(name);
        let current = versions.last().with_context(|| format!("{map} has no versions"))?.version;
        let mut outcome = self.options.outcome(map);
        if self.options.dry_run {
            ensure!(versions.iter().any(|entry| entry.version == to), "{map} has no version {to}");
        } else {
            let changed =
                client.if_version(current).roll_back(map, to, Some(key)).await.map_err(with_hint)?;
            outcome.version = Some(changed.version);
        }
        let change = format!("{name} in {map} to version {to}");
        let done = format!("rolled back {change} (new version {})", outcome.version.unwrap_or_default());
        self.options.print(&outcome, &format!("roll back {change}"), &done)
    }
}

/// Messages repeat the name, so it must not contain a value.
fn check_name(name: &str) -> Result<(), UsageError> {
    if name.contains('=') { Err(UsageError("pass only the variable's name".to_owned())) } else { Ok(()) }
}

fn before_latest_change(versions: &[VersionEntry], name: &str) -> anyhow::Result<u64> {
    let latest = versions.iter().rfind(|version| may_have_changed(version, name));
    let latest = latest.with_context(|| format!("no version has a variable {name}"))?;
    let Some(keys) = &latest.keys else {
        bail!(
            "found no change to {name} after version {}, whose own changes are unknown; choose a version with --to",
            latest.version
        );
    };
    ensure!(
        !keys.added.iter().any(|key| is_key_of(key, name)),
        "{name} has not changed since version {} added it; remove it with `env unset`, or choose a version with --to",
        latest.version
    );
    Ok(latest.version.saturating_sub(1))
}

fn may_have_changed(version: &VersionEntry, name: &str) -> bool {
    version.keys.is_none() || changed_key(version, name).is_some()
}

fn changed_key<'a>(version: &'a VersionEntry, name: &str) -> Option<&'a str> {
    version.keys.as_ref()?.all().find(|key| is_key_of(key, name))
}

/// The variable `DB_HOST` may be stored as `db.host`.
fn is_key_of(key: &str, name: &str) -> bool {
    key == name || Variables::default().for_key(key).is_ok_and(|variable| variable == name)
}
