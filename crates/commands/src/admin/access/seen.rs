//! `hyperion-vault access seen`: the part of an offboarding's list that a project's owners may see.

use anyhow::ensure;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use hyperion_vault_api::client::Client;

use crate::admin::person::describe_exposure;
use crate::failure::with_upgrade_hint;
use crate::output::{self, Format};
use crate::project::IN_PROJECT;

/// List the values of a project and its layers that a person has seen, and whether each has changed since.
///
/// The project's owners can use this, for example after someone has left. Exits with 1 if the list is incomplete.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault access seen bob --in shop")]
pub(super) struct Seen {
    /// A username or account, even a deleted one
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    person: String,
    /// Name or full path of the project
    #[arg(id = IN_PROJECT, long = "in", value_name = "PROJECT")]
    project: String,
    #[command(flatten)]
    format: Format,
}

impl Seen {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let seen = client.seen_in_project(&self.project, &self.person).await.map_err(with_upgrade_hint)?;
        output::print(&self.format, &seen, |seen| {
            describe_exposure(&seen.name, &seen.exposure, "ask an admin to run")
        })?;
        let gaps = &seen.exposure.gaps;
        ensure!(gaps.is_empty(), "the list is incomplete, because {}", gaps.join(", and "));
        Ok(())
    }
}
