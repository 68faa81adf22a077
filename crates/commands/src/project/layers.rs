//! `project layer` and `project share`.

use clap::{ArgGroup, Args};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::layers::LayersRequest;

use super::change::ChangeOptions;
use super::parse_environment;

/// Let environments inherit the variables of others, or end that.
///
/// Everyone who can read an environment can also read its layers, and `run` and `env` merge them. A new layer overrides
/// the earlier ones, and the environment overrides them all. The command first shows who gains or loses access.
#[derive(Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    after_help = "Examples:
  hyperion-vault project layer shop -e dev,prod --add platform/common,base
  hyperion-vault project layer shop -e prod --remove base"
)]
pub(super) struct LayerArgs {
    /// Name or full path of the project
    name: String,
    /// Environment that inherits (repeatable)
    #[arg(short, long, required = true, value_name = "NAME", value_delimiter = ',', value_parser = parse_environment)]
    environment: Vec<String>,
    /// Environment of this project, or PROJECT/NAME that another one shares (repeatable)
    #[arg(long, value_name = "LAYER", value_delimiter = ',', group = "change")]
    add: Vec<String>,
    /// Layer to stop inheriting; its variables are not deleted (repeatable)
    #[arg(long, value_name = "LAYER", value_delimiter = ',', group = "change")]
    remove: Vec<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Let other projects use an environment as a layer, or withdraw it.
///
/// Their owners can then let anyone read it. They cannot change it, read its own layers, or share it further.
#[derive(Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    after_help = "Examples:
  hyperion-vault project share platform -e common --with shop,search
  hyperion-vault project share platform -e common --withdraw search"
)]
pub(super) struct ShareArgs {
    /// Name or full path of the project
    name: String,
    /// Environment to share (repeatable)
    #[arg(short, long, required = true, value_name = "NAME", value_delimiter = ',', value_parser = parse_environment)]
    environment: Vec<String>,
    /// Project in the same mount that may use it (repeatable)
    #[arg(long, value_name = "PROJECT", value_delimiter = ',', group = "change")]
    with: Vec<String>,
    /// Project whose people and tokens lose it at once (repeatable)
    #[arg(long, value_name = "PROJECT", value_delimiter = ',', group = "change")]
    withdraw: Vec<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

impl LayerArgs {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let request = LayersRequest {
            environments: self.environment.clone(),
            add: self.add.clone(),
            remove: self.remove.clone(),
            ..LayersRequest::default()
        };
        change(client, &self.name, &request, &self.options).await
    }
}

impl ShareArgs {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let request = LayersRequest {
            environments: self.environment.clone(),
            share_with: self.with.clone(),
            withdraw_from: self.withdraw.clone(),
            ..LayersRequest::default()
        };
        change(client, &self.name, &request, &self.options).await
    }
}

async fn change(
    client: &Client,
    project: &str,
    request: &LayersRequest,
    options: &ChangeOptions,
) -> anyhow::Result<()> {
    let send = async |client: &Client, dry_run: bool| {
        client.change_layers(project, &LayersRequest { dry_run, ..request.clone() }).await
    };
    options.run(client, Some("yes"), send).await.map(drop)
}
