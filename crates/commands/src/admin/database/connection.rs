//! `database connection`: the database servers, and the accounts that manage them.

use std::path::PathBuf;

use anyhow::ensure;
use clap::{Args, Subcommand};
use hyperion_vault_admin::{ConnectionSettings, Database, DatabaseRecord, contains_password};

use super::{Confirmed, Selected, delete, list, report_check, set, show};
use crate::admin::assignments::Assignments;
use crate::admin::say;
use crate::output::Format;
use crate::value_input::{self, InputMode};

const KIND: DatabaseRecord = DatabaseRecord::Connection;
const PLUGIN_SUFFIX: &str = "-database-plugin";
const EMPTY_INPUT_HINT: &str = "pipe the password, or pass --password-file";

/// Manage connections to database servers
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault database connection list")]
pub(super) struct ConnectionArgs {
    #[command(subcommand)]
    command: ConnectionCommand,
}

#[derive(Subcommand)]
enum ConnectionCommand {
    Set(SetConnection),
    /// Log in, and show whether a static role could manage an account
    #[command(after_help = "Example:
  hyperion-vault database connection check shop --username reporting")]
    Check {
        #[command(flatten)]
        record: Selected,
        /// Existing account, whose password stays as it is
        #[arg(long, value_name = "NAME")]
        username: Option<String>,
    },
    /// List the names of the connections
    #[command(after_help = "Example:
  hyperion-vault database connection list")]
    List(Format),
    /// Show a connection's settings, without its password
    #[command(after_help = "Example:
  hyperion-vault database connection show shop")]
    Show(Selected),
    /// Change the password of the connection's own account to one that only the vault knows
    #[command(after_help = "Example:
  hyperion-vault database connection rotate shop --yes")]
    Rotate(Confirmed),
    /// Delete a connection
    #[command(after_help = "Example:
  hyperion-vault database connection delete shop --yes")]
    Delete(Confirmed),
}

/// Create a connection, or change the given settings.
///
/// With --username, the password comes from standard input, a prompt or --password-file, never from an argument. The
/// server tests the connection before it saves it. FIELD sets any other field of the API.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault database connection set shop --plugin postgresql --username vault --allowed-roles app \\
      --url 'postgresql://{{username}}:{{password}}@db.example/shop'
  hyperion-vault database connection set shop --allowed-roles app,reporting tls_ca=@ca.pem")]
struct SetConnection {
    #[command(flatten)]
    record: Selected,
    /// Type of database: postgresql, mysql (also for MariaDB), or the full name of a Vault plugin
    #[arg(long, value_name = "NAME")]
    plugin: Option<String>,
    /// Connection URL, with {{username}} and {{password}} as placeholders
    #[arg(long)]
    url: Option<String>,
    /// Account that creates and drops the others
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Read the account's password from a file, or from standard input with -
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Roles that may use the connection; * matches any text
    #[arg(long, value_name = "ROLE,...", value_delimiter = ',')]
    allowed_roles: Option<Vec<String>>,
    #[command(flatten)]
    fields: Assignments,
}

pub(super) async fn run(database: &Database<'_>, args: &ConnectionArgs) -> anyhow::Result<()> {
    match &args.command {
        ConnectionCommand::Set(args) => {
            // An error in the fields must not follow a password prompt.
            args.fields.check_engine_settings()?;
            set(database, KIND, &args.record, args.settings()?.body(), &args.fields).await
        }
        ConnectionCommand::Check { record, username } => {
            report_check(&record.format, &database.check_connection(&record.name, username.as_deref()).await?)
        }
        ConnectionCommand::List(format) => list(database, KIND, format).await,
        ConnectionCommand::Show(record) => show(database, KIND, record).await,
        ConnectionCommand::Rotate(Confirmed { name, confirmation }) => {
            let warning =
                format!("The account of connection {name} will get a password that nobody can read.");
            confirmation.require(&warning, name)?;
            database.rotate_connection(name).await?;
            say(&format!("rotated the password of connection {name}"))
        }
        ConnectionCommand::Delete(record) => {
            delete(database, KIND, record, "Its password is lost, and its roles stop working.").await
        }
    }
}

impl SetConnection {
    fn settings(&self) -> anyhow::Result<ConnectionSettings> {
        ensure!(
            !self.url.as_deref().is_some_and(contains_password),
            "--url contains a password, and other users of this machine can see arguments; write {{{{password}}}} in \
             its place, and pass --username (nothing was changed)"
        );
        let file = self.password_file.as_deref();
        let read_password = || value_input::read("Password", file, InputMode::Text, false, EMPTY_INPUT_HINT);
        let plugin = |name: &str| format!("{}{PLUGIN_SUFFIX}", name.trim_end_matches(PLUGIN_SUFFIX));
        Ok(ConnectionSettings {
            plugin: self.plugin.as_deref().map(plugin),
            url: self.url.clone(),
            username: self.username.clone(),
            password: (self.username.is_some() || file.is_some()).then(read_password).transpose()?,
            allowed_roles: self.allowed_roles.clone(),
        })
    }
}
