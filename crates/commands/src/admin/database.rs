//! `hyperion-vault database`: database connections, roles and credentials.

mod connection;
mod role;
mod static_role;

use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use hyperion_vault_admin::{Body, Database, DatabaseRecord, SetupCheck};

use super::assignments::Assignments;
use super::path::Output;
use super::{Confirmation, NOTHING_TO_CHANGE, administer, details, report_name, say};
use crate::input::read_text;
use crate::output::{self, Format, TERMINAL_REFUSAL, printable};
use crate::remote::Remote;

const SQL_FILE_BYTES_MAX: u64 = 256 * 1024;
const LEADING_FIELDS: [&str; 3] = ["plugin_name", "db_name", "username"];

/// Manage database connections and roles, and get credentials
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mount create database --type database
  hyperion-vault database creds app")]
pub struct DatabaseArgs {
    #[command(subcommand)]
    command: DatabaseCommand,
    /// Path of the database mount
    #[arg(long, value_name = "PATH", default_value = "database", global = true)]
    mount: String,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum DatabaseCommand {
    Connection(connection::ConnectionArgs),
    Role(role::RoleArgs),
    StaticRole(static_role::StaticRoleArgs),
    Creds(Credentials),
}

/// Create a database account with a lease, or read the password of a static role.
///
/// Each call without --static creates another account, whose password is shown only once. To give an account to a
/// program and revoke it afterwards, use `run --lease`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault database creds app --json
  hyperion-vault database creds reporting --static --field password")]
struct Credentials {
    /// Name of the role
    role: String,
    /// Read the current password of a static role
    #[arg(long = "static")]
    is_static: bool,
    /// Allow printing a static role's password to a terminal
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    output: Output,
}

/// The arguments of a command that prints the result for one record.
#[derive(Args)]
struct Selected {
    /// Name of the connection or role
    name: String,
    #[command(flatten)]
    format: Format,
}

/// The arguments of a command that needs confirmation.
#[derive(Args)]
struct Confirmed {
    /// Name of the connection or role
    name: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn run(args: &DatabaseArgs) -> anyhow::Result<()> {
    administer(&args.remote, async |admin| {
        let database = admin.database(&args.mount)?;
        match &args.command {
            DatabaseCommand::Connection(args) => connection::run(&database, args).await,
            DatabaseCommand::Role(args) => role::run(&database, args).await,
            DatabaseCommand::StaticRole(args) => static_role::run(&database, args).await,
            DatabaseCommand::Creds(args) => credentials(&database, args).await,
        }
    })
}

async fn credentials(database: &Database<'_>, args: &Credentials) -> anyhow::Result<()> {
    let is_static =
        args.is_static || args.role.rsplit('/').nth(1).is_some_and(|folder| folder.starts_with("static-"));
    let is_guarded = is_static && io::stdout().is_terminal() && !args.reveal;
    if is_guarded && args.output.format.json {
        bail!(TERMINAL_REFUSAL);
    }
    let response = database.credentials(&args.role, is_static).await?;
    let printed = args.output.print(&response, |name| is_guarded && name.contains("password"));
    match response.lease() {
        Some(lease) => printed.with_context(|| format!("lease {} was issued", lease.id)),
        None => printed,
    }
}

/// Writes the settings from options together with any further `fields`.
async fn set(
    database: &Database<'_>,
    kind: DatabaseRecord,
    record: &Selected,
    mut body: Body,
    fields: &Assignments,
) -> anyhow::Result<()> {
    body.merge(fields.engine_settings()?)?;
    if body.is_empty() {
        bail!(NOTHING_TO_CHANGE);
    }
    database.set(kind, &record.name, &body).await?;
    report_name(&record.format, &format!("saved {}", kind.noun()), &record.name)
}

async fn list(database: &Database<'_>, kind: DatabaseRecord, format: &Format) -> anyhow::Result<()> {
    details::list_names(format, "NAME", &database.list(kind).await?)
}

async fn show(database: &Database<'_>, kind: DatabaseRecord, record: &Selected) -> anyhow::Result<()> {
    details::show(&record.format, &database.record(kind, &record.name).await?, &LEADING_FIELDS)
}

async fn delete(
    database: &Database<'_>,
    kind: DatabaseRecord,
    record: &Confirmed,
    consequence: &str,
) -> anyhow::Result<()> {
    let noun = kind.noun();
    let name = &record.name;
    database.reject_missing(kind, name).await?;
    record.confirmation.require(&format!("The {noun} {name} will be deleted. {consequence}"), name)?;
    database.delete(kind, name).await?;
    say(&format!("deleted {noun} {name}"))
}

/// Prints the steps of a check, and fails if one did.
fn report_check(format: &Format, check: &SetupCheck) -> anyhow::Result<()> {
    output::print(format, check, |check| {
        let lines = check.steps.iter().map(|step| {
            let separator = if step.remark.is_empty() { "" } else { ": " };
            printable(&format!("{:<8}  {}{separator}{}", step.outcome, step.action, step.remark))
        });
        lines.collect::<Vec<_>>().join("\n")
    })?;
    ensure!(check.passed, "the check found a problem");
    Ok(())
}

/// Resolves an option that takes `SQL` or `@FILE`.
fn sql(option: Option<&str>) -> anyhow::Result<Option<String>> {
    let resolve = |text: &str| match text.strip_prefix('@') {
        Some(path) => Ok(read_text(Path::new(path), SQL_FILE_BYTES_MAX)?.to_string()),
        None => Ok(text.to_owned()),
    };
    option.map(resolve).transpose()
}
