//! `project layer` and `project share`.

use anyhow::{bail, ensure};
use clap::{ArgGroup, Args};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::layers::LayersRequest;
use hyperion_vault_core::project::LoginPrefix;

use super::change::ChangeOptions;
use super::parse_environment;
use crate::insist::AllowTokenlessReads;

/// Let environments inherit the variables of others or of a password secret, or end that.
///
/// Everyone who can read an environment can also read its layers, and `run` and `env` merge them. A new layer overrides
/// the earlier ones, and the environment overrides them all. A layer brings its own layers along, and the environments that
/// inherit this one follow the change. The command first shows who gains or loses access.
///
/// With --as, the layer is a secret with a username and a password, such as a rotating database password. An admin, or an
/// owner of the project that contains it, must add it or first share it with `project share`. From then on, reading
/// the secret needs a token.
#[derive(Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    after_help = "Examples:
  hyperion-vault project layer shop -e dev,prod --add platform/common,base
  hyperion-vault project layer shop -e prod --add /secret/db/web --as PG
  hyperion-vault project layer shop -e prod --remove base"
)]
pub(super) struct LayerArgs {
    /// Name or full path of the project
    name: String,
    /// Environment that inherits (repeatable)
    #[arg(short, long, required = true, value_name = "NAME", value_delimiter = ',', value_parser = parse_environment)]
    environment: Vec<String>,
    /// Environment of this project, PROJECT/NAME that another one shares, or a password secret (repeatable)
    #[arg(long, value_name = "LAYER", value_delimiter = ',', group = "change")]
    add: Vec<String>,
    /// Add a password secret as the variables `PREFIX_USERNAME` and `PREFIX_PASSWORD`
    #[arg(long = "as", value_name = "PREFIX", requires = "add", value_parser = LoginPrefix::parse)]
    prefix: Option<LoginPrefix>,
    /// Layer to stop inheriting; its variables are not deleted (repeatable)
    #[arg(long, value_name = "LAYER", value_delimiter = ',', group = "change")]
    remove: Vec<String>,
    /// Make the change even if an environment then cannot start, or a policy can no longer read it
    #[arg(long)]
    allow_broken: bool,
    #[command(flatten)]
    tokenless: AllowTokenlessReads,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Let other projects use an environment or a password secret as a layer, or withdraw it.
///
/// Their owners can then let anyone read it. They cannot change it or share it further. To use an environment
/// that has layers, they need those shared too.
/// Only an admin, or an owner of the project that contains it, can share a password secret.
#[derive(Args)]
#[command(
    group(ArgGroup::new("change").required(true).multiple(true)),
    after_help = "Examples:
  hyperion-vault project share platform -e common --with shop,search
  hyperion-vault project share platform -e common --withdraw search
  hyperion-vault project share /secret/db/web --with shop"
)]
pub(super) struct ShareArgs {
    /// Name or full path of the project, or without -e, of a password secret
    name: String,
    /// Environment to share (repeatable)
    #[arg(short, long, value_name = "NAME", value_delimiter = ',', value_parser = parse_environment)]
    environment: Vec<String>,
    /// Project in the same mount that may use it (repeatable)
    #[arg(long, value_name = "PROJECT", value_delimiter = ',', group = "change")]
    with: Vec<String>,
    /// Project whose people and tokens lose it at once (repeatable)
    #[arg(long, value_name = "PROJECT", value_delimiter = ',', group = "change")]
    withdraw: Vec<String>,
    #[command(flatten)]
    tokenless: AllowTokenlessReads,
    #[command(flatten)]
    options: ChangeOptions,
}

impl LayerArgs {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        ensure!(
            self.prefix.is_none() || self.add.len() == 1,
            "--as names the variables of one login; add each other layer with a command of its own"
        );
        let prefixes =
            self.add.iter().zip(&self.prefix).map(|(login, prefix)| (login.clone(), prefix.to_string()));
        let request = LayersRequest {
            environments: self.environment.clone(),
            add: self.add.clone(),
            prefixes: prefixes.collect(),
            remove: self.remove.clone(),
            allow_broken: self.allow_broken,
            ..LayersRequest::default()
        };
        change(&self.tokenless.apply(client), &self.name, &request, &self.options).await
    }
}

impl ShareArgs {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let client = &self.tokenless.apply(client);
        let request = LayersRequest {
            environments: self.environment.clone(),
            share_with: self.with.clone(),
            withdraw_from: self.withdraw.clone(),
            ..LayersRequest::default()
        };
        if !self.environment.is_empty() {
            return change(client, &self.name, &request, &self.options).await;
        }
        // A login need not be in a project, so the route names one of the receivers.
        let Some(receiver) = self.with.iter().chain(&self.withdraw).next() else {
            bail!("name a project with --with or --withdraw");
        };
        change(client, receiver, &LayersRequest { login: Some(self.name.clone()), ..request }, &self.options)
            .await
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
