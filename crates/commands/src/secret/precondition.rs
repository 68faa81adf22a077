//! The `--if-version` flag of commands that change a secret.

use anyhow::ensure;
use clap::Args;
use hyperion_vault_api::client::Client;

#[derive(Args)]
pub(super) struct Precondition {
    /// Fail unless the secret is currently at this version (check-and-set)
    #[arg(long, value_name = "NUMBER")]
    if_version: Option<u64>,
}

impl Precondition {
    pub(super) fn apply(&self, client: &Client) -> Client {
        self.if_version.map_or_else(|| client.clone(), |version| client.if_version(version))
    }

    pub(super) fn or_version(&self, version: u64) -> u64 {
        self.if_version.unwrap_or(version)
    }

    /// A secret that does not exist counts as version 0, as in Vault.
    pub(super) fn allows_create(&self) -> bool {
        matches!(self.if_version, None | Some(0))
    }

    pub(super) fn reject_for_folder(&self) -> anyhow::Result<()> {
        ensure!(self.if_version.is_none(), "--if-version applies to a single secret, not to a folder");
        Ok(())
    }
}
