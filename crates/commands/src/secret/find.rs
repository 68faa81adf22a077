//! `secret find`: searches secret names and map keys.

use anyhow::Context;
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::Material;
use hyperion_vault_api::secrets::{Format as SecretFormat, Kind};
use hyperion_vault_formats::read_map;
use serde::Serialize;

use super::{count, describe, secrets_table};
use crate::bulk::{self, BulkError};
use crate::failure::with_hint;
use crate::http_status::{DENIED, NOT_FOUND};
use crate::output::{self, Format, or_dash, report_error, table};

/// Search secret names and, with --keys, the keys of maps. Values are not searched.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret find password
  hyperion-vault secret find STRIPE_KEY --keys --prefix app/")]
pub(super) struct FindArgs {
    /// Case-insensitive substring to search for
    part: String,
    /// Also search map keys. Keys are encrypted, so this needs read access and is audited, but it is not a use
    #[arg(long)]
    keys: bool,
    /// Search only secrets whose names or full paths have this prefix; / searches every mount
    #[arg(long, value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    format: Format,
}

#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
struct Match {
    name: String,
    /// `None` if the secret's name matches.
    key: Option<String>,
}

pub(super) async fn find(client: &Client, args: &FindArgs) -> anyhow::Result<()> {
    if args.keys {
        return find_keys(client, args).await;
    }
    let found = describe(client, &args.prefix, &args.part).await?;
    if found.is_empty() && !args.format.json {
        report_error("no matching secret names; values and map keys are not searched (--keys searches keys)");
        return Ok(());
    }
    output::print(&args.format, &found, |found| secrets_table(found))
}

async fn find_keys(client: &Client, args: &FindArgs) -> anyhow::Result<()> {
    let part = args.part.to_lowercase();
    let listed = describe(client, &args.prefix, "").await?;
    let names = listed.iter().map(|secret| &secret.name).filter(|name| name.to_lowercase().contains(&part));
    let mut found: Vec<_> = names.map(|name| Match { name: name.clone(), key: None }).collect();
    // Listings do not distinguish maps from other manual, opaque secrets.
    let candidates = listed.iter().filter(|secret| secret.is_readable());
    let candidates =
        candidates.filter(|secret| secret.kind == Kind::Manual && secret.format == SecretFormat::Opaque);
    let candidates: Vec<_> = candidates.map(|secret| secret.name.as_str()).collect();
    let results = bulk::run(&candidates, |name| search(client, name, &part)).await;
    let results =
        results.map_err(|BulkError { item, error, .. }| with_hint(error).context((*item).to_owned()))?;
    let denied = results.iter().filter(|result| result.is_none()).count();
    for result in results.into_iter().flatten() {
        match result {
            Ok(matches) => found.extend(matches),
            Err(error) => report_error(&format!("warning: did not search {error:#}")),
        }
    }
    if denied > 0 {
        report_error(&format!(
            "warning: did not search the keys of {} that this token cannot read",
            count(denied)
        ));
    }
    if found.is_empty() && !args.format.json {
        report_error("no matching secret names or map keys");
        return Ok(());
    }
    found.sort();
    output::print(&args.format, &found, |found| {
        table(["NAME", "KEY"], found.iter().map(|found| [found.name.clone(), or_dash(found.key.as_ref())]))
    })
}

/// Returns the matching keys, or `None` if the token cannot read the secret. The inner error is an unsupported map.
async fn search(
    client: &Client,
    name: &str,
    part: &str,
) -> Result<Option<anyhow::Result<Vec<Match>>>, ClientError> {
    let json = match client.read_keys(name).await.map(|secret| secret.material) {
        Ok(Material::Map(json)) => json,
        Err(error) if error.status() == Some(DENIED) => return Ok(None),
        Err(error) if error.status() != Some(NOT_FOUND) => return Err(error),
        _ => return Ok(Some(Ok(Vec::new()))),
    };
    Ok(Some(read_map(json.expose()).with_context(|| name.to_owned()).map(|entries| {
        let keys = entries.iter().map(|(key, _)| key).filter(|key| key.to_lowercase().contains(part));
        keys.map(|key| Match { name: name.to_owned(), key: Some(key.to_owned()) }).collect()
    })))
}
