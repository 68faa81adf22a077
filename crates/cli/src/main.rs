//! The `hyperion-vault` executable: parses the command line and runs a command of `commands` or `node-commands`.
//!
//! `audit`, `backup`, `cluster` and `kms` have subcommands from both crates, so they are put together here.

mod audit;
mod backup;
mod cluster;
mod flags;
mod generate;
mod help;
mod kms;
#[cfg_attr(not(feature = "server"), path = "node_absent.rs")]
mod node;
mod vault_arguments;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use hyperion_vault_commands::{
    admin, compose, credential, failure, grants, lockout, login, logout, migrate, notify, project, remote,
    restore, run, secret, status, token_renewer, usage, vaults, watch, whoami,
};
use hyperion_vault_core::redact::{TOKEN_PREFIX, has_credential, mask_in_place};

use crate::node::server;

/// The commit from which this binary was built, if `build.rs` recorded one.
const COMMIT: Option<&str> = match env!("HYPERION_VAULT_COMMIT") {
    commit if !commit.is_empty() => Some(commit),
    _ => None,
};

/// Identifies errors about the top-level command.
const USAGE: &str = "hyperion-vault [OPTIONS] <COMMAND>";

/// A self-contained, replicated secrets vault in one binary.
#[derive(Parser)]
#[command(bin_name = "hyperion-vault", version = node::VERSION, about, after_help = failure::EXIT_CODES)]
struct Cli {
    #[command(flatten)]
    remote: remote::RootRemoteArgs,
    #[command(subcommand)]
    command: Command,
}

// Only the invoked command's arguments are defined. Whatever inspects the others must call `build` first.
#[derive(Subcommand)]
#[command(defer = true)]
enum Command {
    Server(server::ServerArgs),
    Secret(secret::SecretArgs),
    Role(grants::RoleArgs),
    Token(grants::TokenArgs),
    #[command(flatten)]
    Admin(admin::AdminCommand),
    Init(project::init::InitArgs),
    Env(project::env::EnvArgs),
    Project(project::manage::ProjectArgs),
    Run(run::RunArgs),
    Watch(watch::WatchArgs),
    Login(login::LoginArgs),
    Logout(logout::LogoutArgs),
    Whoami(whoami::WhoamiArgs),
    Vaults(vaults::VaultsArgs),
    Status(status::StatusArgs),
    Cluster(cluster::ClusterArgs),
    Kms(kms::KmsArgs),
    Backup(backup::BackupArgs),
    Restore(restore::RestoreArgs),
    Migrate(migrate::MigrateArgs),
    Audit(audit::AuditArgs),
    Lockout(lockout::LockoutArgs),
    Notify(notify::NotifyArgs),
    Usage(usage::UsageArgs),
    Compose(compose::ComposeArgs),
    Credential(credential::CredentialArgs),
    Completions(generate::CompletionsArgs),
    Man(generate::ManArgs),
}

fn main() -> ExitCode {
    if let Some(code) = hyperion_vault_platform::process::lead_session_if_asked() {
        return code;
    }
    // Compose files and CI jobs pass on unset variables as empty ones.
    hyperion_vault_platform::environment::restart_without_empty(hyperion_vault_aws::must_not_be_empty);
    let arguments = vault_arguments::translate(std::env::args_os().collect());
    let result = parse_in_project(arguments).and_then(|Cli { remote, command }| run(&remote, command));
    token_renewer::stop_threads();
    result.unwrap_or_else(|error| {
        node::report_error(&mask_misplaced_credentials(format!("{error:#}")));
        failure::exit_code(&error)
    })
}

fn parse(arguments: &[OsString]) -> Cli {
    match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(error) if error.kind() == ErrorKind::DisplayVersion => error.exit(),
        Err(_) => parse_with_help(arguments),
    }
}

/// Help and suggestions need every command, and building them all takes longer than most commands do.
fn parse_with_help(arguments: &[OsString]) -> Cli {
    help::grouped(all_commands())
        .try_get_matches_from(arguments)
        .map_err(|error| flags::suggest(error, &all_commands(), arguments))
        .and_then(|matches| Cli::from_arg_matches(&matches))
        .unwrap_or_else(|error| hide_misplaced_secret(suggest_nested_command(error)).exit())
}

fn all_commands() -> clap::Command {
    let mut root = Cli::command();
    root.build();
    root
}

/// Parses the command line as if it had `--vault` with the name in the nearest project file.
fn parse_in_project(mut arguments: Vec<OsString>) -> anyhow::Result<Cli> {
    let cli = parse(&arguments);
    if !takes_vault_of_project(&cli.command) {
        return Ok(cli);
    }
    let Some(name) = project::vault_of_file(&cli.remote.to_remote())? else { return Ok(cli) };
    arguments.insert(1, format!("--vault={name}").into());
    Ok(parse(&arguments))
}

fn takes_vault_of_project(command: &Command) -> bool {
    match command {
        // OpenSSH and the AWS SDKs start these from any directory.
        Command::Admin(admin::AdminCommand::Ssh(_)) => false,
        Command::Admin(admin::AdminCommand::Read(args)) => !args.is_credential_process(),
        Command::Audit(args) => args.is_search(),
        Command::Admin(_)
        | Command::Role(_)
        | Command::Token(_)
        | Command::Project(_)
        | Command::Watch(_)
        | Command::Whoami(_)
        | Command::Status(_)
        | Command::Notify(_)
        | Command::Usage(_) => true,
        // The first four apply a project file themselves. The others belong to no project.
        Command::Secret(_)
        | Command::Env(_)
        | Command::Run(_)
        | Command::Compose(_)
        | Command::Init(_)
        | Command::Server(_)
        | Command::Login(_)
        | Command::Logout(_)
        | Command::Vaults(_)
        | Command::Cluster(_)
        | Command::Kms(_)
        | Command::Backup(_)
        | Command::Restore(_)
        | Command::Migrate(_)
        | Command::Lockout(_)
        | Command::Credential(_)
        | Command::Completions(_)
        | Command::Man(_) => false,
    }
}

/// The path of one of the CLI's own files has a hash in it, which looks like a code and must stay readable.
fn mask_misplaced_credentials(mut message: String) -> String {
    let is_in_arguments = std::env::args_os().any(|argument| has_credential(&argument.to_string_lossy()));
    if is_in_arguments || message.contains(TOKEN_PREFIX) {
        mask_in_place(&mut message);
    }
    message
}

/// A stray argument may be a password or a token, and standard error often ends up in a log.
fn hide_misplaced_secret(mut error: clap::Error) -> clap::Error {
    let text = |error: &clap::Error, kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let argument = text(&error, ContextKind::InvalidArg);
    let usage = text(&error, ContextKind::Usage);
    let takes_password =
        [" user ", " connection ", " transit "].iter().any(|command| usage.contains(command));
    let suspect = match error.kind() {
        ErrorKind::UnknownArgument if takes_password && !argument.starts_with('-') => {
            Some(ContextKind::InvalidArg)
        }
        ErrorKind::TooManyValues if takes_password => Some(ContextKind::InvalidValue),
        ErrorKind::ValueValidation
            if matches!(argument.as_str(), "<ACCESSOR>" | "<ID>" | "--environment <NAME>") =>
        {
            Some(ContextKind::InvalidValue)
        }
        _ => None,
    };
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        let text = text(&error, kind);
        let has_prefix = [TOKEN_PREFIX, "hvs."].iter().any(|prefix| text.contains(prefix));
        if suspect == Some(kind) || has_prefix || has_credential(&text) {
            error.insert(kind, ContextValue::String("(not shown)".to_owned()));
            error.remove(ContextKind::Suggested);
        }
    }
    error
}

/// Suggests nested commands, such as `secret get` for `get`.
fn suggest_nested_command(mut error: clap::Error) -> clap::Error {
    let is_first = error.get(ContextKind::Usage).is_some_and(|usage| usage.to_string().contains(USAGE));
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand).filter(|_| is_first) {
        let suggestions: Vec<_> = all_commands()
            .get_subcommands()
            .filter_map(|group| {
                Some(format!("{} {}", group.get_name(), group.find_subcommand(word)?.get_name()))
            })
            .collect();
        if !suggestions.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(suggestions));
        }
    }
    error
}

fn run(remote: &remote::RootRemoteArgs, command: Command) -> anyhow::Result<ExitCode> {
    if matches!(command, Command::Server(_) | Command::Completions(_) | Command::Man(_)) {
        remote.expect_none()?;
    }
    match command {
        Command::Server(args) => server::run(&args, COMMIT)?,
        Command::Secret(args) => return secret::run(&args),
        Command::Role(args) => grants::run_role(&args)?,
        Command::Token(args) => grants::run_token(&args)?,
        Command::Admin(command) => return admin::run(&command),
        Command::Init(args) => project::init::run(&args)?,
        Command::Env(args) => project::env::run(&args)?,
        Command::Project(args) => project::manage::run(&args)?,
        Command::Run(args) => return run::run(&args),
        Command::Watch(args) => watch::run(&args)?,
        Command::Login(args) => login::run(&args)?,
        Command::Logout(args) => logout::run(&args)?,
        Command::Whoami(args) => whoami::run(&args)?,
        Command::Vaults(args) => vaults::run(&args)?,
        Command::Status(args) => return status::run(&args),
        Command::Cluster(args) => cluster::run(&args)?,
        Command::Kms(args) => return kms::run(&args),
        Command::Backup(args) => backup::run(&args)?,
        Command::Restore(args) => restore::run(&args)?,
        Command::Migrate(args) => return migrate::run(&args),
        Command::Audit(args) => return audit::run(&args),
        Command::Usage(args) => usage::run(&args)?,
        Command::Lockout(args) => lockout::run(&args)?,
        Command::Notify(args) => notify::run(&args)?,
        Command::Compose(args) => return compose::run(&args),
        Command::Credential(args) => credential::run(&args)?,
        Command::Completions(args) => generate::completions(&args, Cli::command())?,
        Command::Man(args) => generate::man(&args, Cli::command())?,
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
#[path = "help_tests.rs"]
mod help_tests;

#[cfg(test)]
#[path = "released_tests.rs"]
mod released_tests;

#[cfg(test)]
#[cfg(feature = "server")]
mod reference;
