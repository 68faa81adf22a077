//! `database role`: the roles that create an account for each lease.

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Database, DatabaseRecord, RoleSettings};

use super::{Confirmed, Selected, delete, list, report_check, set, show, sql};
use crate::admin::assignments::Assignments;
use crate::duration::parse_secs;
use crate::output::Format;

const KIND: DatabaseRecord = DatabaseRecord::Role;

/// Manage roles, which create a temporary account for each client
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault database role list")]
pub(super) struct RoleArgs {
    #[command(subcommand)]
    command: RoleCommand,
}

#[derive(Subcommand)]
enum RoleCommand {
    Set(SetRole),
    /// Issue, use and revoke a trial account, and name any missing privilege
    #[command(after_help = "Example:
  hyperion-vault database role check app")]
    Check(Selected),
    /// List the names of the roles
    #[command(after_help = "Example:
  hyperion-vault database role list")]
    List(Format),
    /// Show a role's statements and lifetimes
    #[command(after_help = "Example:
  hyperion-vault database role show app")]
    Show(Selected),
    /// Delete a role; its leases stay valid
    #[command(after_help = "Example:
  hyperion-vault database role delete app --yes")]
    Delete(Confirmed),
}

/// Create a role, or change the given settings.
///
/// Statements can use {{name}}, {{password}} and {{expiration}}. FIELD sets any other field of the API. Try the role
/// afterwards with `database role check`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault database role set app --connection shop --creation-sql @app.sql --default-ttl 1h --max-ttl 1d")]
struct SetRole {
    #[command(flatten)]
    record: Selected,
    /// Name of the connection
    #[arg(long, value_name = "NAME")]
    connection: Option<String>,
    /// Statements that create an account
    #[arg(long, value_name = "SQL|@FILE")]
    creation_sql: Option<String>,
    /// Statements that remove an account; an empty value selects the default
    #[arg(long, value_name = "SQL|@FILE")]
    revocation_sql: Option<String>,
    /// Statements that extend an account; an empty value selects the default
    #[arg(long, value_name = "SQL|@FILE")]
    renewal_sql: Option<String>,
    /// Lifetime of a lease unless it is renewed; 0 selects the mount's
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    default_ttl: Option<u64>,
    /// Lifetime of a lease including renewals; 0 selects the mount's
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    max_ttl: Option<u64>,
    #[command(flatten)]
    fields: Assignments,
}

pub(super) async fn run(database: &Database<'_>, args: &RoleArgs) -> anyhow::Result<()> {
    match &args.command {
        RoleCommand::Set(args) => {
            set(database, KIND, &args.record, args.settings()?.body(), &args.fields).await
        }
        RoleCommand::Check(Selected { name, format }) => {
            report_check(format, &database.check_role(name).await?)
        }
        RoleCommand::List(format) => list(database, KIND, format).await,
        RoleCommand::Show(record) => show(database, KIND, record).await,
        RoleCommand::Delete(record) => {
            delete(database, KIND, record, "Its accounts stay until their leases end.").await
        }
    }
}

impl SetRole {
    fn settings(&self) -> anyhow::Result<RoleSettings> {
        Ok(RoleSettings {
            connection: self.connection.clone(),
            creation_sql: sql(self.creation_sql.as_deref())?,
            revocation_sql: sql(self.revocation_sql.as_deref())?,
            renewal_sql: sql(self.renewal_sql.as_deref())?,
            default_ttl_secs: self.default_ttl,
            max_ttl_secs: self.max_ttl,
        })
    }
}
