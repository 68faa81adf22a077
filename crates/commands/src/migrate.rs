//! `hyperion-vault migrate`: copies a Vault, OpenBao or hyperion-vault server.

mod report;
mod transition;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_migrate::{Migration, MigrationError, Options, Progress, Rename, SourceServer};
use indicatif::ProgressBar;

use crate::failure::{with_hint, with_source_hint};
use crate::input::{env_text, read_pem};
use crate::output::{self, Format, count_bar};
use crate::remote::{PEM_BYTES_MAX, Remote, block_on, read_token_file};

const TOKEN_VARIABLE: &str = "VAULT_SOURCE_TOKEN";
/// Long enough for the source to fail over to a standby.
const SOURCE_RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Copy a live Vault, OpenBao or development server to this vault.
///
/// Copies KV mounts with their history, exportable Transit keys, database roles, policies, auth methods and identity,
/// verifies the copy, and lists what it could not copy. The source is only read. Its token comes from
/// VAULT_SOURCE_TOKEN or --from-token-file. The destination needs an admin token.
///
/// From another hyperion-vault, it also copies roles and projects, and needs an admin token there.
///
/// Run it again to resume, or to pick up later changes. Changes made at the destination are reported as conflicts.
/// Exits with 1 if there is a conflict, or if anything exceeded a limit, was denied or failed.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault migrate --from https://vault.example:8200 --from-token-file old-token --dry-run
  hyperion-vault migrate --from https://vault.example:8200 --from-token-file old-token --rename-mount secrets=team
  hyperion-vault migrate --from http://127.0.0.1:8200 --from-token-file dev-token --without-logins")]
pub struct MigrateArgs {
    /// Address of the source
    #[arg(long, value_name = "URL")]
    from: String,
    /// File that contains the source's token [default: the token in VAULT_SOURCE_TOKEN]
    #[arg(long, value_name = "FILE")]
    from_token_file: Option<PathBuf>,
    /// PEM file of CA certificates used to verify the source [default: the system's]
    #[arg(long, value_name = "FILE")]
    from_ca_file: Option<PathBuf>,
    /// PEM file of a client certificate and its key, if the source requires one
    #[arg(long, value_name = "FILE")]
    from_client_cert: Option<PathBuf>,
    /// Namespace of the source to copy
    #[arg(long, value_name = "PATH")]
    from_namespace: Option<String>,
    /// Copy a mount to another path, and rewrite the policies that name it. Repeatable
    #[arg(long, value_name = "OLD=NEW")]
    rename_mount: Vec<Rename>,
    /// Resolve the conflict at this path with the source's state. A trailing * matches any suffix. Repeatable
    #[arg(long, value_name = "PATH")]
    overwrite: Vec<String>,
    /// Accept that a user, login role, entity or group from the report has other rights, and enable it; a trailing * matches any suffix (repeatable)
    #[arg(long, value_name = "PATH")]
    accept_rights: Vec<String>,
    /// Leave out people, groups, auth methods, MFA, rate limits and the default policy. Use it for a development server
    #[arg(long, conflicts_with = "transition_until")]
    without_logins: bool,
    /// Report the changes without making them
    #[arg(long)]
    dry_run: bool,
    /// File that records what was copied. It contains no secrets
    #[arg(long, value_name = "FILE", default_value = "hyperion-vault-migration.jsonl")]
    state: PathBuf,
    /// Copy even if the destination serves reads without a token, which bypass policies
    #[arg(long)]
    allow_tokenless_reads: bool,
    #[command(flatten)]
    transition: transition::TransitionArgs,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

struct Bar(ProgressBar);

impl Progress for Bar {
    fn add_items(&self, count: u64) {
        self.0.inc_length(count);
    }

    fn finish_item(&self) {
        self.0.inc(1);
    }
}

pub fn run(args: &MigrateArgs) -> anyhow::Result<ExitCode> {
    let bar = Bar(count_bar(0, "items"));
    let nodes = args.remote.addresses().into_iter().map(|address| args.remote.single_node_client(&address));
    let migration = Migration {
        source: source(args)?,
        destination: args.remote.client()?,
        nodes: nodes.collect::<Result<_, _>>()?,
        options: Options {
            is_dry_run: args.dry_run,
            state_file: args.state.clone(),
            renames: args.rename_mount.clone(),
            overwrite: args.overwrite.clone(),
            accepted_rights: args.accept_rights.clone(),
            allows_tokenless_reads: args.allow_tokenless_reads,
            copies_logins: !args.without_logins,
            transition: transition::requested(args)?,
        },
        progress: &bar,
    };
    crate::token_renewer::renew_until_exit(&args.remote)?;
    let result = block_on(async { migration.run().await.map_err(explain) });
    bar.0.finish_and_clear();
    let report = result?;
    output::print(&args.format, &report, report::render)?;
    Ok(if report.complete { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn source(args: &MigrateArgs) -> anyhow::Result<SourceServer> {
    let token = match (&args.from_token_file, env_text(TOKEN_VARIABLE)) {
        (Some(path), _) => read_token_file(path)?,
        (None, Some(token)) => SecretText::new(token),
        (None, None) => bail!("the source needs a token; set {TOKEN_VARIABLE} or use --from-token-file"),
    };
    let pem = |path: &Option<PathBuf>| path.as_deref().map(|path| read_pem(path, PEM_BYTES_MAX)).transpose();
    let config = ClientConfig {
        addresses: vec![args.from.clone()],
        token: Some(token),
        authorities: pem(&args.from_ca_file)?.map(|pem| pem.to_vec()),
        identity: pem(&args.from_client_cert)?,
        try_for: SOURCE_RETRY_TIMEOUT,
    };
    let copy = ClientConfig {
        addresses: config.addresses.clone(),
        token: config.token.as_ref().map(|token| SecretText::new(token.expose().to_owned().into())),
        authorities: config.authorities.clone(),
        identity: config.identity.clone(),
        try_for: config.try_for,
    };
    crate::token_renewer::renew_with(move || Ok(Client::new(copy)?))?;
    SourceServer::new(config, args.from_namespace.as_deref()).context("the source")
}

fn explain(error: MigrationError) -> anyhow::Error {
    match error {
        MigrationError::Source(error) => with_source_hint(error).context("the source"),
        MigrationError::Destination(error) => with_hint(error).context("the destination"),
        other => other.into(),
    }
}
