//! `secret set`: what is kept of a secret and said of it. Its value stays.

use std::collections::BTreeMap;

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::PutOptions;

use super::precondition::Precondition;
use super::print_changed;
use crate::failure::advise;
use crate::output::Format;

/// Change what is kept of a secret and said of it, and leave its value. `secret list` shows it.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret set shop/db --keep 50
  hyperion-vault secret set shop/db --metadata owner=team-a --metadata ticket=OPS-12")]
pub(super) struct SetArgs {
    /// Its name, such as shop/db
    name: String,
    /// How many old versions are kept, 0 to 100. Those that are too many go with the next new value
    #[arg(long, value_name = "NUMBER")]
    keep: Option<u64>,
    /// A short text that anybody may read who sees the name; several are allowed, and take the place of all that there are
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    metadata: Vec<(String, String)>,
    /// What it is, for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

pub(super) async fn set(client: &Client, args: &SetArgs) -> anyhow::Result<()> {
    let SetArgs { name, keep, metadata, description, format, precondition } = args;
    let mut options = PutOptions::default();
    options.versions_max = *keep;
    options.description.clone_from(description);
    if !metadata.is_empty() {
        options.custom_metadata = Some(metadata.iter().cloned().collect::<BTreeMap<_, _>>());
    }
    if options == PutOptions::default() {
        bail!("say what to change: --keep, --metadata or --description");
    }
    let changed = precondition.apply(client).update_material(name, None, &options).await.map_err(advise)?;
    let when = if keep.is_some() { ", and old ones that are too many until there is a new one" } else { "" };
    print_changed(client, &changed, format, format!("{name} is changed; its value stays{when}")).await
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or_else(|| "must be KEY=VALUE".to_owned())
}
