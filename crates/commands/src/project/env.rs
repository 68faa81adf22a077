//! `hyperion-vault env`: the variables and environments of the project in the working directory.

mod audience;
mod copy;
mod impact;
mod import;
mod lifecycle;
mod read;
mod write;

use std::path::PathBuf;

use anyhow::ensure;
use clap::{Args, Subcommand};

use self::lifecycle::Lifecycle;
pub(crate) use self::write::WriteOptions;
use super::{Project, Purpose, parse_selection};
use crate::failure::UsageError;
use crate::output::Format;
use crate::remote::{MountRemote, block_on};
use crate::secret::{EnvHistoryArgs, EnvRollbackArgs};
use crate::sources::check_variable_name;

/// List, read and change the variables of this project.
///
/// The project file, which `init` writes, names the project and its default environment. -e selects another one.
/// An environment also inherits the variables of its layers, which an owner records with `project layer`.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault env list
  hyperion-vault env set -e prod API_KEY")]
pub struct EnvArgs {
    #[command(subcommand)]
    command: EnvCommand,
    /// Environment of the project, such as prod [default: VAULT_ENVIRONMENT, or the one in the project file]
    #[arg(short, long, value_name = "NAME", value_parser = parse_selection, global = true)]
    environment: Option<String>,
    /// Project file [default: the nearest .hyperion-vault.toml]
    #[arg(long, value_name = "FILE", global = true)]
    project: Option<PathBuf>,
    /// Name or full path of a project, to use instead of a project file
    #[arg(long = "in", value_name = "PROJECT", global = true)]
    in_project: Option<String>,
    #[command(flatten)]
    remote: MountRemote,
}

#[derive(Subcommand)]
enum EnvCommand {
    /// List the variables that `run` sets and where they come from, without their values
    #[command(
        visible_alias = "ls",
        after_help = "Examples:
  hyperion-vault env list -e prod
  hyperion-vault env list --environments"
    )]
    List {
        /// List the project's environments that your token can see instead
        #[arg(long)]
        environments: bool,
        #[command(flatten)]
        format: Format,
    },
    /// Print the value that `run` gives a variable
    #[command(after_help = "Example:
  hyperion-vault env get DB_HOST")]
    Get {
        /// Variable name
        name: String,
        #[command(flatten)]
        format: Format,
    },
    Set(write::SetArgs),
    Unset(write::UnsetArgs),
    Mv(write::MoveArgs),
    #[command(visible_alias = "cp")]
    Copy(copy::CopyArgs),
    /// Edit all variables of an environment as KEY=value lines, with $VISUAL, $EDITOR or vi
    #[command(after_help = "Example:
  hyperion-vault env edit -e staging")]
    Edit,
    Import(import::ImportArgs),
    Export(read::ExportArgs),
    Diff(read::DiffArgs),
    History(EnvHistoryArgs),
    Rollback(EnvRollbackArgs),
    #[command(flatten)]
    Lifecycle(Lifecycle),
}

impl EnvCommand {
    /// Returns `None` for a command whose arguments name its environments.
    fn purpose(&self) -> Option<Purpose> {
        match self {
            Self::List { .. } | Self::Get { .. } | Self::Export(_) | Self::Diff(_) | Self::History(_) => {
                Some(Purpose::Read)
            }
            Self::Set(_)
            | Self::Unset(_)
            | Self::Mv(_)
            | Self::Edit
            | Self::Import(_)
            | Self::Rollback(_) => Some(Purpose::Change),
            Self::Copy(_) | Self::Lifecycle(_) => None,
        }
    }
}

pub fn run(args: &EnvArgs) -> anyhow::Result<()> {
    let mut project = select(args)?;
    if let Some(purpose) = args.command.purpose() {
        project.choose_or_inherit(args.environment.as_deref(), &args.remote, purpose)?;
    }
    let remote = project.apply_to(&args.remote)?;
    let client = remote.client()?;
    // A lagging follower must not decide what is changed.
    let writer = client.linearizable();
    if matches!(args.command, EnvCommand::Edit | EnvCommand::Import(_) | EnvCommand::Copy(_)) {
        crate::token_renewer::renew_if_slow(&remote.connection)?;
    }
    block_on(async {
        match &args.command {
            EnvCommand::List { environments: true, format } => {
                read::list_environments(&client, &project, format).await
            }
            EnvCommand::List { format, .. } => read::list(&client, &project, format).await,
            EnvCommand::Get { name, format } => read::get(&client, &project, name, format).await,
            EnvCommand::Export(args) => read::export(&client, &project, args).await,
            EnvCommand::Diff(diff) => read::diff(&client, &project, diff, args.environment.is_some()).await,
            EnvCommand::Set(args) => write::set(&writer, &project, args).await,
            EnvCommand::Unset(args) => write::unset(&writer, &project, args).await,
            EnvCommand::Mv(args) => write::rename(&writer, &project, args).await,
            EnvCommand::Copy(_) if args.environment.is_some() => {
                Err(UsageError("-e does not apply here; use --from and --to".to_owned()).into())
            }
            EnvCommand::Copy(args) => copy::run(&writer, &project, args).await,
            EnvCommand::Edit => write::edit(&writer, &project).await,
            EnvCommand::Import(import) => {
                let outer = args.environment.is_none().then(|| project.other_inherited(&args.remote));
                import::run(&writer, &project, outer.flatten().as_deref(), import).await
            }
            EnvCommand::History(args) => args.run(&client, &project.editable_map()?).await,
            EnvCommand::Rollback(args) => args.run(&writer, &project.editable_map()?).await,
            EnvCommand::Lifecycle(_) if args.environment.is_some() => {
                let advice = "name the environment as an argument, and one to copy with --from";
                Err(UsageError(format!("-e does not apply here; {advice}")).into())
            }
            EnvCommand::Lifecycle(command) => command.run(&writer, &project, &remote).await,
        }
    })
}

fn select(args: &EnvArgs) -> anyhow::Result<Project> {
    let Some(name) = &args.in_project else {
        return args.project.as_deref().map_or_else(Project::require, Project::read);
    };
    ensure!(args.project.is_none(), UsageError("pass either --in or --project".to_owned()));
    Project::named(name, &args.remote)
}

/// Unlike clap's errors, this one does not repeat the argument, which may contain a value.
fn check_name(name: &str) -> Result<(), UsageError> {
    if name.contains('=') {
        let advice =
            "pass only the name, to keep the value out of your shell's history; `env set` asks for it";
        return Err(UsageError(advice.to_owned()));
    }
    check_variable_name(name).map_err(UsageError)
}
