//! `hyperion-vault secret`: secrets, as somebody with a token has them.

mod compare;
mod diff;
mod edit;
mod export;
mod get;
mod history;
mod import;
mod precondition;
mod put;
mod relocate;
mod set;
mod share;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::DescribedSecret;
use hyperion_vault_api::secrets::{Kind, SecretMetadata, VerifyRequest, VersionInfo};

use self::precondition::Precondition;
use crate::confirm::confirm;
use crate::duration::shown_secs;
use crate::failure::advise;
use crate::material::{self, Extent};
use crate::output::{self, Format, line, or_dash, table, whole_secs};
use crate::remote::{Remote, block_on};

/// What to do where the pipe holds nothing.
const IF_EMPTY_VERIFY: &str = "for an empty value give --value-file /dev/null";
/// The value is not valid.
const NOT_VALID: u8 = 1;

/// Secrets
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret put shop/api-key
  hyperion-vault secret get shop/api-key")]
pub(crate) struct SecretArgs {
    #[command(subcommand)]
    command: SecretCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum SecretCommand {
    Put(put::PutArgs),
    Get(get::GetArgs),
    #[command(visible_alias = "ls")]
    List(ListArgs),
    Rotate(RotateArgs),
    Verify(VerifyArgs),
    Versions(VersionsArgs),
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    Set(set::SetArgs),
    Import(import::ImportArgs),
    Export(export::ExportArgs),
    History(history::HistoryArgs),
    Diff(diff::DiffArgs),
    Rollback(history::RollbackArgs),
    Undelete(history::UndeleteArgs),
    Edit(edit::EditArgs),
    Find(relocate::FindArgs),
    Cp(relocate::CopyArgs),
    Mv(relocate::MoveArgs),
    Share(share::ShareArgs),
    Receive(share::ReceiveArgs),
}

/// List secrets, without their values: those that the token's role has rules about.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret list
  hyperion-vault secret list shop/")]
struct ListArgs {
    /// Only names that begin so
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,
    /// Those that were deleted and can be brought back
    #[arg(long)]
    deleted: bool,
    /// Only how the names go on up to the next /, one a line, for the completions of a shell
    #[arg(long, hide = true)]
    complete: bool,
    #[command(flatten)]
    format: Format,
}

/// Rotate an automatic secret now.
///
/// The new value is not printed: `secret get` reads it.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret rotate shop/queue")]
struct RotateArgs {
    /// Its name, such as shop/db
    name: String,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

/// Ask whether a value is valid: the current one, or one in its grace period.
///
/// Exits with 0 when it is and 1 when it isn't.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret verify shop/api-key < presented.key")]
struct VerifyArgs {
    /// Its name, such as shop/db
    name: String,
    /// Where the value is read from; `-` is standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
    /// Take it byte for byte: a line's end at its end and a byte-order mark before it too
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    format: Format,
}

/// List the live versions of a secret: the current one, and those in their grace period.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret versions shop/db")]
struct VersionsArgs {
    /// Its name, such as shop/db
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Delete a secret or a folder with all versions, or one old version.
///
/// A name that ends in / is that of a folder. `secret undelete` brings it back for as long as the vault keeps what was deleted: 30 days, unless it is set otherwise.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret delete shop/old --yes
  hyperion-vault secret delete shop/leaked --forever
  hyperion-vault secret delete shop/db --version 3
  hyperion-vault secret delete app/test/")]
struct DeleteArgs {
    /// Its name, such as shop/db
    name: String,
    /// Keep nothing of it
    #[arg(long)]
    forever: bool,
    /// Remove only this old version, for ever: a value that should never have been there
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["forever", "if_version"])]
    version: Option<u64>,
    /// Don't ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    precondition: Precondition,
}

impl SecretCommand {
    fn is_read_only(&self) -> bool {
        matches!(
            self,
            Self::Get(_)
                | Self::List(_)
                | Self::Verify(_)
                | Self::Versions(_)
                | Self::Export(_)
                | Self::History(_)
                | Self::Diff(_)
                | Self::Find(_)
        )
    }
}

pub(crate) fn run(args: &SecretArgs) -> anyhow::Result<ExitCode> {
    let client = args.remote.client()?;
    // A lagging follower must not decide what is changed, or that nothing needs to change.
    let client = if args.command.is_read_only() { client } else { client.linearizable() };
    block_on(async {
        match &args.command {
            SecretCommand::Put(args) => put::put(&client, args).await?,
            SecretCommand::Get(args) => get::get(&client, args).await?,
            SecretCommand::List(args) => list(&client, args).await?,
            SecretCommand::Rotate(RotateArgs { name, format, precondition }) => {
                let rotated = precondition.apply(&client).rotate_secret(name).await.map_err(advise)?;
                print_change(&client, name, format, &format!("is at version {}", rotated.version)).await?;
            }
            SecretCommand::Verify(args) => return verify(&client, args).await,
            SecretCommand::Versions(VersionsArgs { name, format }) => {
                let versions = client.versions(name).await.map_err(advise)?;
                output::print(format, &versions, |versions| versions_table(versions))?;
            }
            SecretCommand::Delete(args) => delete(&client, args).await?,
            SecretCommand::Set(args) => set::set(&client, args).await?,
            SecretCommand::Import(args) => import::import(&client, args).await?,
            SecretCommand::Export(args) => export::export(&client, args).await?,
            SecretCommand::History(args) => history::history(&client, args).await?,
            SecretCommand::Diff(args) => diff::diff(&client, args).await?,
            SecretCommand::Rollback(args) => history::roll_back(&client, args).await?,
            SecretCommand::Undelete(args) => history::undelete(&client, args).await?,
            SecretCommand::Edit(args) => edit::edit(&client, args).await?,
            SecretCommand::Find(args) => relocate::find(&client, args).await?,
            SecretCommand::Cp(args) => relocate::copy(&client, args).await?,
            SecretCommand::Mv(args) => relocate::move_to(&client, args).await?,
            SecretCommand::Share(args) => share::share(&client, args).await?,
            SecretCommand::Receive(args) => share::receive(&client, args).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn metadata(client: &Client, name: &str) -> anyhow::Result<Option<SecretMetadata>> {
    Ok(described(client, name).await?.map(|secret| secret.metadata))
}

async fn described(client: &Client, name: &str) -> anyhow::Result<Option<DescribedSecret>> {
    let listed = client.describe_secrets(name, "").await.map_err(advise)?;
    Ok(listed.into_iter().find(|secret| secret.metadata.name == name))
}

/// Says what became of a secret: as JSON with all that its owner says of it, if the token may see that.
async fn print_changed(
    client: &Client,
    changed: &SecretMetadata,
    format: &Format,
    what: String,
) -> anyhow::Result<()> {
    if !format.json {
        return line(&what);
    }
    let known = described(client, &changed.name).await.ok().flatten();
    match known.filter(|known| known.metadata.version == changed.version) {
        Some(known) => output::print(format, &known, |_| String::new()),
        None => output::print(format, changed, |_| String::new()),
    }
}

/// Says what became of a secret whose new value the vault answered, without that.
async fn print_change(client: &Client, name: &str, format: &Format, what: &str) -> anyhow::Result<()> {
    if !format.json {
        return line(&format!("{name} {what}"));
    }
    output::print(format, &described(client, name).await?, |_| String::new())
}

fn extent(is_exact: bool) -> Extent {
    if is_exact { Extent::Whole } else { Extent::Text }
}

async fn delete(client: &Client, args: &DeleteArgs) -> anyhow::Result<()> {
    let DeleteArgs { name, forever, version, yes, precondition } = args;
    let client = precondition.apply(client);
    if let Some(version) = version {
        let what = format!("version {version} of {name}");
        confirm(*yes, &format!("The value of {what} will be gone for ever."), name)?;
        client.delete_version(name, *version).await.map_err(advise)?;
        return line(&format!("{what} is deleted"));
    }
    let is_folder = name.ends_with('/');
    let names = match is_folder {
        true => {
            precondition.reject_for_folder()?;
            client.list_secrets(name).await.map_err(advise)?.into_iter().map(|secret| secret.name).collect()
        }
        false => vec![name.clone()],
    };
    if names.is_empty() {
        bail!("{name} is an empty folder");
    }
    let what = if is_folder { format!("{name}, which has {},", count(names.len())) } else { name.clone() };
    let warning = match forever {
        true => format!("{what} will be gone for ever, with all versions."),
        false => format!("{what} will be gone with all versions; `secret undelete` can bring it back."),
    };
    confirm(*yes, &warning, name)?;
    for name in &names {
        let deleted = match forever {
            true => client.delete_secret(name).await,
            false => client.delete_recoverably(name).await,
        };
        deleted
            .map_err(|error| if is_folder { advise(error).context(name.clone()) } else { advise(error) })?;
        line(&format!("{name} is deleted"))?;
    }
    Ok(())
}

fn count(secrets: usize) -> String {
    if secrets == 1 { "1 secret".to_owned() } else { format!("{secrets} secrets") }
}

async fn list(client: &Client, args: &ListArgs) -> anyhow::Result<()> {
    let complete = |names: Vec<&str>| line(&up_to_next_folder(names.into_iter(), &args.prefix).join("\n"));
    if args.deleted {
        let deleted = client.deleted_secrets(&args.prefix).await.map_err(advise)?;
        return match args.complete {
            true => complete(deleted.iter().map(|secret| secret.name.as_str()).collect()),
            false => output::print(&args.format, &deleted, |deleted| history::deleted_table(deleted)),
        };
    }
    let secrets = client.describe_secrets(&args.prefix, "").await.map_err(advise)?;
    match args.complete {
        true => complete(secrets.iter().map(|secret| secret.metadata.name.as_str()).collect()),
        false => output::print(&args.format, &secrets, |secrets| secrets_table(secrets)),
    }
}

/// What a shell offers behind `prefix`: names, and folders with their `/`, each once.
fn up_to_next_folder<'a>(names: impl Iterator<Item = &'a str>, prefix: &str) -> Vec<&'a str> {
    let offered = names.filter_map(|name| match name.get(prefix.len()..)?.find('/') {
        Some(at) => name.get(..=prefix.len() + at),
        None => Some(name),
    });
    offered.collect::<BTreeSet<_>>().into_iter().collect()
}

fn secrets_table(secrets: &[DescribedSecret]) -> String {
    let rows = secrets.iter().map(|described| {
        let secret = &described.metadata;
        let no_value = if described.is_readable() { "" } else { ", no value" };
        [
            secret.name.clone(),
            kind_name(secret.kind).to_owned(),
            format!("{}{no_value}", secret.version),
            or_dash(secret.rotation_interval_secs.map(shown_secs)),
            or_dash(secret.next_rotation_at.as_deref().map(whole_secs)),
            or_dash(secret.rotation.as_ref().map(|rotation| &rotation.state)),
            or_dash(secret.description.as_ref()),
        ]
    });
    let header = ["NAME", "KIND", "VERSION", "EVERY", "NEXT", "ROTATION", "DESCRIPTION"];
    let has_settings =
        |secret: &DescribedSecret| secret.versions_max.is_some() || !secret.custom_metadata.is_empty();
    if !secrets.iter().any(has_settings) {
        return table(header, rows);
    }
    // What `secret set` sets is seldom there.
    let rows =
        rows.zip(secrets).map(|([name, kind, version, every, next, rotation, description], secret)| {
            let texts: Vec<_> =
                secret.custom_metadata.iter().map(|(key, text)| format!("{key}={text}")).collect();
            let metadata = or_dash((!texts.is_empty()).then(|| texts.join(" ")));
            let keeps = or_dash(secret.versions_max);
            [name, kind, version, every, next, rotation, keeps, metadata, description]
        });
    let [name, kind, version, every, next, rotation, description] = header;
    table([name, kind, version, every, next, rotation, "KEEPS", "METADATA", description], rows)
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Manual => "manual",
        Kind::Automatic => "automatic",
    }
}

fn versions_table(versions: &[VersionInfo]) -> String {
    let rows = versions.iter().map(|version| {
        let state = if version.current { "current" } else { "in grace" };
        [
            version.version.to_string(),
            state.to_owned(),
            whole_secs(&version.created_at),
            or_dash(version.expires_at.as_deref().map(whole_secs)),
        ]
    });
    table(["VERSION", "STATE", "CREATED", "EXPIRES"], rows)
}

async fn verify(client: &Client, args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    let value =
        material::read("Value", args.value_file.as_deref(), extent(args.exact), false, IF_EMPTY_VERIFY)?;
    let verdict = client.verify_secret(&args.name, &VerifyRequest { value }).await.map_err(advise)?;
    output::print(&args.format, &verdict, |verdict| match verdict.version {
        Some(version) => format!("valid, as version {version}"),
        None => "not valid".to_owned(),
    })?;
    Ok(if verdict.valid { ExitCode::SUCCESS } else { ExitCode::from(NOT_VALID) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_is_offered_one_folder_at_a_time() {
        let names = ["app/production/db", "app/staging/api", "app/staging/db", "apple"];
        let offered = |prefix: &str| {
            up_to_next_folder(names.into_iter().filter(|name| name.starts_with(prefix)), prefix)
        };
        assert_eq!(offered("a"), ["app/", "apple"]);
        assert_eq!(offered("app/s"), ["app/staging/"]);
        assert_eq!(offered("app/staging/"), ["app/staging/api", "app/staging/db"]);
    }
}
