//! `database static-role`: the roles that rotate the password of an existing account.

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Database, DatabaseRecord, StaticRoleSettings};

use super::{Confirmed, Selected, delete, list, set, show, sql};
use crate::admin::assignments::Assignments;
use crate::admin::report_name;
use crate::duration::parse_secs;
use crate::output::Format;

const KIND: DatabaseRecord = DatabaseRecord::StaticRole;

/// Manage static roles, which rotate the password of an existing account
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault database static-role list")]
pub(super) struct StaticRoleArgs {
    #[command(subcommand)]
    command: StaticRoleCommand,
}

#[derive(Subcommand)]
enum StaticRoleCommand {
    Set(SetStaticRole),
    /// List the names of the static roles
    #[command(after_help = "Example:
  hyperion-vault database static-role list")]
    List(Format),
    /// Show a static role's settings, without its password
    #[command(after_help = "Example:
  hyperion-vault database static-role show reporting")]
    Show(Selected),
    /// Change the account's password now
    #[command(after_help = "Example:
  hyperion-vault database static-role rotate reporting")]
    Rotate(Selected),
    /// Delete a static role; the account keeps its password
    #[command(after_help = "Example:
  hyperion-vault database static-role delete reporting --yes")]
    Delete(Confirmed),
}

/// Create a static role, or change the given settings.
///
/// Creating it changes the account's password immediately. Read the password with `database creds NAME --static`. FIELD
/// sets any other field of the API, such as rotation_schedule.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault database static-role set reporting --connection shop --username reporting --rotate-every 1d")]
struct SetStaticRole {
    #[command(flatten)]
    record: Selected,
    /// Name of the connection
    #[arg(long, value_name = "NAME")]
    connection: Option<String>,
    /// Existing account in the database; in MySQL, "'app'@'10.%'" selects one host
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Interval between password changes, such as 1d
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    rotate_every: Option<u64>,
    /// Statements that set the password; an empty value selects the default
    #[arg(long, value_name = "SQL|@FILE")]
    rotation_sql: Option<String>,
    #[command(flatten)]
    fields: Assignments,
}

pub(super) async fn run(database: &Database<'_>, args: &StaticRoleArgs) -> anyhow::Result<()> {
    match &args.command {
        StaticRoleCommand::Set(args) => {
            set(database, KIND, &args.record, args.settings()?.body(), &args.fields).await
        }
        StaticRoleCommand::List(format) => list(database, KIND, format).await,
        StaticRoleCommand::Show(record) => show(database, KIND, record).await,
        StaticRoleCommand::Rotate(Selected { name, format }) => {
            database.rotate_static_role(name).await?;
            report_name(format, "rotated static role", name)
        }
        StaticRoleCommand::Delete(record) => {
            delete(database, KIND, record, "The account keeps its password, which can no longer be read.")
                .await
        }
    }
}

impl SetStaticRole {
    fn settings(&self) -> anyhow::Result<StaticRoleSettings> {
        Ok(StaticRoleSettings {
            connection: self.connection.clone(),
            username: self.username.clone(),
            rotation_period_secs: self.rotate_every,
            rotation_sql: sql(self.rotation_sql.as_deref())?,
        })
    }
}
