//! `secret set`: updates retention and metadata.

use std::collections::BTreeMap;

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::secrets::{Kind, UpdateSecretRequest};
use hyperion_vault_core::vendor_expiry::{self, ExpiryError};

use super::precondition::Precondition;
use super::print_changed;
use super::put::warn_of_replacement;
use crate::duration::parse_secs;
use crate::failure::with_hint;
use crate::output::{Format, report_error};

/// Change a secret's rotation, version retention, expiry dates, metadata or description.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret set shop/db --keep 50
  hyperion-vault secret set shop/api-key --no-rotation
  hyperion-vault secret set shop/api-key --expires 2030-03-01
  hyperion-vault secret set shop/db --metadata owner=team-a --metadata ticket=OPS-12
  hyperion-vault secret set shop/db --remove-metadata ticket")]
pub(super) struct SetArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    /// Number of old versions to keep, 0 to 100; excess versions are removed on the next write
    #[arg(long, value_name = "NUMBER")]
    keep: Option<u64>,
    /// Replace the value with a random one at this interval, such as 30d
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    rotate_every: Option<u64>,
    /// Stop rotating and keep the current value; also removes the target and the generator
    #[arg(long, conflicts_with = "rotate_every")]
    no_rotation: bool,
    /// Entry of unencrypted custom metadata to set (repeatable); other entries stay
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    metadata: Vec<(String, String)>,
    /// Entry of custom metadata to remove (repeatable)
    #[arg(long, value_name = "KEY")]
    remove_metadata: Vec<String>,
    /// Date (YYYY-MM-DD) on which the vendor expires the secret or one key, or `never` (repeatable)
    #[arg(long, value_name = "[KEY=]DATE", value_parser = parse_expiry)]
    expires: Vec<(String, Option<String>)>,
    /// Description of the secret
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

pub(super) async fn set(client: &Client, args: &SetArgs) -> anyhow::Result<()> {
    let SetArgs {
        name,
        keep,
        rotate_every,
        no_rotation,
        metadata,
        remove_metadata,
        expires,
        description,
        format,
        precondition,
    } = args;
    if let Some((key, _)) = metadata.iter().find(|(key, _)| remove_metadata.contains(key)) {
        bail!("{key:?} is given to both --metadata and --remove-metadata");
    }
    let mut entries = BTreeMap::from_iter(remove_metadata.iter().map(|key| (key.clone(), None)));
    entries.extend(metadata.iter().map(|(key, text)| (key.clone(), Some(text.clone()))));
    let request = UpdateSecretRequest {
        kind: rotate_every.map(|_| Kind::Automatic).or(no_rotation.then_some(Kind::Manual)),
        rotation_interval_secs: *rotate_every,
        description: description.clone(),
        versions_max: keep.map(Some),
        merge_metadata: (!entries.is_empty()).then_some(entries),
        expires: (!expires.is_empty()).then(|| expires.iter().cloned().collect()),
        ..UpdateSecretRequest::default()
    };
    let has_entries = request.merge_metadata.is_some() || request.expires.is_some();
    if !has_entries && request.kind.is_none() && keep.is_none() && description.is_none() {
        bail!(
            "specify at least one of --keep, --metadata, --remove-metadata, --expires, --description, --rotate-every or --no-rotation"
        );
    }
    if *no_rotation
        && let Ok(Some(secret)) = super::find_secret(client, name).await
        && secret.target.is_some()
    {
        report_error("warning: this also disconnects the database, which keeps the current password");
    }
    let changed = precondition.apply(client).update_secret(name, &request).await.map_err(with_hint)?;
    if rotate_every.is_some() && changed.target.is_none() {
        warn_of_replacement(name);
    }
    let when = if keep.is_some() { "; excess versions will be removed on the next write" } else { "" };
    print_changed(client, &changed, format, format!("updated the settings of {name}{when}")).await
}

fn parse_expiry(text: &str) -> Result<(String, Option<String>), ExpiryError> {
    match vendor_expiry::split(text) {
        (key, "never") => Ok((key.to_owned(), None)),
        (key, date) => vendor_expiry::parse_date(date).map(|_| (key.to_owned(), Some(date.to_owned()))),
    }
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or_else(|| "must be KEY=VALUE".to_owned())
}
