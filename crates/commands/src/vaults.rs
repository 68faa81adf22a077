//! `hyperion-vault vaults`: lists saved logins.

use clap::Args;
use serde::Serialize;

use crate::output::{self, Format, or_dash, table};
use crate::saved_token::{self, SavedToken};

/// List the vaults that have a saved login.
///
/// Select one with `--vault NAME`. Without that flag, the vault named default is used.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault vaults
  hyperion-vault login --as staging --address https://staging.example:8200
  hyperion-vault --vault staging secret list")]
pub struct VaultsArgs {
    #[command(flatten)]
    format: Format,
}

#[derive(Serialize)]
struct VaultInfo {
    name: String,
    /// `None` if the token file has no addresses.
    addresses: Option<Vec<String>>,
}

pub fn run(args: &VaultsArgs) -> anyhow::Result<()> {
    let mut vaults = Vec::new();
    for name in saved_token::names() {
        let saved =
            saved_token::file_path(Some(&name)).map(|path| SavedToken::read(&path)).transpose()?.flatten();
        vaults.extend(saved.map(|saved| VaultInfo { name, addresses: saved.addresses }));
    }
    output::print(&args.format, &vaults, |vaults| {
        let rows = vaults.iter().map(|vault| {
            [vault.name.clone(), or_dash(vault.addresses.as_ref().map(|addresses| addresses.join(",")))]
        });
        table(["NAME", "ADDRESSES"], rows)
    })
}
