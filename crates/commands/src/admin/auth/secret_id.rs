//! `auth secret-id`: the credentials of AppRole login roles.

use std::fs::{self, File};
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, IssuedSecretId, Record, Resource, SecretIdOptions};
use serde_json::Value;

use crate::admin::details::{aligned, cell, names};
use crate::admin::path::parse_pair;
use crate::admin::{Confirmation, say};
use crate::duration::{format_secs, parse_secs};
use crate::grants::{create_token_file, write_token_file};
use crate::output::{self, Format, line, report_error, secret_line, table, whole_secs};

/// Starts the expiry time of a secret ID that never expires.
const NEVER: &str = "0001-";

/// Issue, list and revoke the secret IDs of an AppRole login role
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth secret-id issue approle shop")]
pub(super) struct SecretIdArgs {
    #[command(subcommand)]
    command: SecretIdCommand,
}

#[derive(Subcommand)]
enum SecretIdCommand {
    Issue(IssueSecretId),
    List(ListSecretIds),
    Revoke(RevokeSecretId),
}

#[derive(Args)]
struct AppRole {
    /// Path of the AppRole auth method
    path: String,
    /// Name of the login role
    name: String,
}

/// Issue a secret ID, and show it once with the role ID.
///
/// If output is redirected, only the secret ID is printed there, and the rest goes to standard error.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault auth secret-id issue approle shop --ttl 10m --uses 1
  hyperion-vault auth secret-id issue approle shop --metadata host=web-1 --out web-1.secret-id")]
struct IssueSecretId {
    #[command(flatten)]
    role: AppRole,
    /// Lifetime of the secret ID [default: the role's secret_id_ttl]
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    ttl: Option<u64>,
    /// Number of logins [default: the role's secret_id_num_uses]
    #[arg(long, value_name = "NUMBER")]
    uses: Option<u64>,
    /// IP address or CIDR range that may log in (repeatable)
    #[arg(long, value_name = "ADDRESS")]
    allow_ip: Vec<String>,
    /// Label that `auth secret-id list` shows (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    metadata: Vec<(String, String)>,
    /// Write the secret ID to a new file with mode 0600
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    format: Format,
}

/// List the valid secret IDs of a login role by accessor.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth secret-id list approle shop")]
struct ListSecretIds {
    #[command(flatten)]
    role: AppRole,
    #[command(flatten)]
    format: Format,
}

/// Revoke a secret ID.
///
/// Tokens that were obtained with it stay valid; revoke them with `token revoke`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault auth secret-id revoke approle shop ACCESSOR --yes")]
struct RevokeSecretId {
    #[command(flatten)]
    role: AppRole,
    /// Accessor from `auth secret-id list`
    accessor: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl AppRole {
    fn resource(&self) -> anyhow::Result<Resource> {
        Ok(Resource::app_role(&self.path, &self.name)?)
    }
}

pub(super) async fn run(admin: &Admin, args: &SecretIdArgs) -> anyhow::Result<()> {
    match &args.command {
        SecretIdCommand::Issue(args) => issue(admin, args).await,
        SecretIdCommand::List(args) => {
            output::print(&args.format, &admin.secret_ids(&args.role.resource()?).await?, |all| {
                ids_table(all)
            })
        }
        SecretIdCommand::Revoke(RevokeSecretId { role, accessor, confirmation }) => {
            let role = role.resource()?;
            let warning = format!("The secret ID of {role} will be revoked. Its tokens stay valid.");
            confirmation.require(&warning, role.name())?;
            admin.revoke_secret_id(&role, accessor).await?;
            say(&format!("revoked secret ID {accessor}"))
        }
    }
}

async fn issue(admin: &Admin, args: &IssueSecretId) -> anyhow::Result<()> {
    let role = args.role.resource()?;
    let options = SecretIdOptions {
        ttl_secs: args.ttl,
        uses_max: args.uses,
        allowed_ips: args.allow_ip.clone(),
        metadata: args.metadata.clone(),
    };
    // Create the file first, to avoid issuing a secret ID that cannot be saved.
    let file = args.out.as_deref().map(create_token_file).transpose()?;
    let issued = admin.issue_secret_id(&role, &options).await;
    if let (Some(path), Err(_)) = (&args.out, &issued) {
        fs::remove_file(path).with_context(|| path.display().to_string())?;
    }
    output_secret_id(&issued?, file, &args.format)
}

fn output_secret_id(issued: &IssuedSecretId, file: Option<File>, format: &Format) -> anyhow::Result<()> {
    let json = format.json.then(|| issued.to_json());
    let text = json.as_ref().map_or(issued.secret_id.expose().as_bytes(), |json| json.as_slice());
    let details = describe(issued);
    match file {
        Some(file) => return write_token_file(file, text).and_then(|()| line(&details)),
        None if format.json => {}
        None if io::stdout().is_terminal() => {
            line(&format!("{details}\nThe secret ID will not be shown again:"))?
        }
        None => details.lines().for_each(report_error),
    }
    secret_line(text)
}

fn describe(issued: &IssuedSecretId) -> String {
    let limit =
        |limit, render: fn(u64) -> String| if limit == 0 { "unlimited".to_owned() } else { render(limit) };
    let rows = [
        ("role ID", issued.role_id.clone()),
        ("accessor", Some(issued.secret_id_accessor.clone())),
        ("lifetime", Some(limit(issued.secret_id_ttl, format_secs))),
        ("logins", Some(limit(issued.secret_id_num_uses, |uses| uses.to_string()))),
    ];
    let rows = rows.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    aligned(&rows.collect::<Vec<_>>())
}

fn ids_table(secret_ids: &[Record]) -> String {
    let time = |time: &Value| time.as_str().filter(|time| !time.starts_with(NEVER)).map(whole_secs);
    let uses = |uses: &Value| uses.as_u64().filter(|uses| *uses > 0).map(|uses| uses.to_string());
    let metadata = |metadata: &Value| {
        let pairs = metadata.as_object()?.iter();
        let pairs = pairs.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
        Some(names(Some(&pairs.collect::<Vec<_>>())))
    };
    let rows = secret_ids.iter().map(|id| {
        [
            id.name.clone(),
            cell(id, "creation_time", time),
            cell(id, "expiration_time", time),
            cell(id, "secret_id_num_uses", uses),
            cell(id, "metadata", metadata),
        ]
    });
    table(["ACCESSOR", "CREATED", "EXPIRES", "LOGINS LEFT", "METADATA"], rows)
}
