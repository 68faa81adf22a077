//! `hyperion-vault mfa`: login enforcements and second factors.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Fields, USERPASS};
use serde_json::Value;

use super::login_path::LoginPath;
use super::{Confirmation, administer, report_person, say};
use crate::login::second_factor::{read_code, show_enrollment};
use crate::output::{self, Format, table};
use crate::remote::Remote;

/// Require a code from an authenticator app at login
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa require people --auth userpass")]
pub struct MfaArgs {
    #[command(subcommand)]
    command: MfaCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum MfaCommand {
    Require(Require),
    List(List),
    Delete(Delete),
    Enroll(Enroll),
    Reset(Reset),
    Replace(Replace),
}

#[derive(Args)]
struct MethodChoice {
    /// ID or name of the MFA method, if there are several
    #[arg(long, value_name = "METHOD")]
    mfa_method: Option<String>,
}

#[derive(Args)]
struct Person {
    /// Their name or address
    name: String,
    #[command(flatten)]
    path: LoginPath,
}

/// Require a second factor at auth methods, or from the members of groups.
///
/// If there is no MFA method yet, this creates one with which people enroll themselves at their next login.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mfa require people --auth userpass --auth ldap
  hyperion-vault mfa require admins --group ops")]
struct Require {
    /// Name of the new enforcement
    name: String,
    /// Path of an auth method (repeatable)
    #[arg(long, value_name = "PATH", required_unless_present = "group")]
    auth: Vec<String>,
    /// Name of a group or group mapping, as in `group list` (repeatable)
    #[arg(long)]
    group: Vec<String>,
    #[command(flatten)]
    choice: MethodChoice,
}

/// List the enforcements.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa list")]
struct List {
    #[command(flatten)]
    format: Format,
}

/// Delete an enforcement. Enrolled factors are kept.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa delete people")]
struct Delete {
    /// Name of the enforcement
    name: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Generate a person's key and recovery codes, and show them once.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa enroll ada")]
struct Enroll {
    #[command(flatten)]
    person: Person,
    #[command(flatten)]
    choice: MethodChoice,
}

/// Remove a person's second factors, so that they can be enrolled again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa reset ada")]
struct Reset {
    #[command(flatten)]
    person: Person,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// Get a new key and recovery codes for yourself, with a current code or a recovery code.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault mfa replace")]
struct Replace {
    /// Read the code from a file [default: standard input or a prompt]
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
    #[command(flatten)]
    choice: MethodChoice,
}

pub(super) fn run(args: &MfaArgs) -> anyhow::Result<()> {
    administer(&args.remote, async |admin| match &args.command {
        MfaCommand::Require(Require { name, auth, group, choice }) => {
            admin.require_mfa(name, (auth, group), choice.mfa_method.as_deref()).await?;
            say(&format!("created MFA enforcement {name}"))
        }
        MfaCommand::List(List { format }) => {
            output::print(format, &admin.mfa_enforcements().await?, enforcements)
        }
        MfaCommand::Delete(Delete { name, confirmation }) => {
            confirmation
                .require(&format!("The enforcement {name} will no longer ask for a second factor."), name)?;
            admin.remove_mfa_enforcement(name).await?;
            say(&format!("deleted MFA enforcement {name}"))
        }
        MfaCommand::Enroll(Enroll { person, choice }) => {
            let (full_name, enrollment) =
                admin.enroll((person.path.given(), &person.name), choice.mfa_method.as_deref()).await?;
            report_person(&full_name);
            show_enrollment(&enrollment)
        }
        MfaCommand::Reset(Reset { person: Person { name, path }, confirmation }) => {
            let person = admin.find_person(path.given(), USERPASS, name).await?;
            let effect = format!("The keys and recovery codes of {} will stop working.", person.full_name);
            confirmation.require(&effect, name)?;
            admin.reset_factors(&person).await?;
            report_person(&person.full_name);
            say(&format!("reset the second factors of {name}"))
        }
        MfaCommand::Replace(Replace { code_file, choice }) => {
            let code = read_code("Current MFA code", code_file.as_deref())?;
            show_enrollment(&admin.replace_own_factor(choice.mfa_method.as_deref(), code.expose()).await?)?;
            say("Your old key and recovery codes work until you first log in with the new key.")
        }
    })
}

fn enforcements(rules: &Fields) -> String {
    let rows = rules.iter().map(|(name, rule)| {
        let cell = |fields: &[&str]| {
            let items = fields.iter().filter_map(|field| rule.get(*field)?.as_array()).flatten();
            Vec::from_iter(items.filter_map(Value::as_str)).join(", ")
        };
        let methods = cell(&["auth_method_types", "auth_method_accessors"]);
        [
            name.clone(),
            methods,
            cell(&["identity_group_ids", "group_mappings"]),
            cell(&["identity_entity_ids"]),
        ]
    });
    table(["NAME", "AUTH METHODS", "GROUPS", "ENTITIES"], rows)
}
