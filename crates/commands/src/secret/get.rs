//! `secret get`: reads a secret.

use std::io::{self, IsTerminal, Write};

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::shell::ShellCommand;

use super::history::with_undelete_hint;
use crate::collection::read_value;
use crate::failure::with_hint;
use crate::field::{all_fields, find_field, primary_value};
use crate::output::{
    self, Format, HIDDEN, TERMINAL_REFUSAL, ignore_broken_pipe, line, printable, secret_line,
};

const BINARY_PLACEHOLDER: &[u8] = b"(binary data; redirect standard output)";
/// A pseudo-field that every secret has.
const VERSION: &str = "version";

/// Read a secret.
///
/// On a terminal, the value is hidden unless you pass --reveal or --field, to keep it out of the scrollback. If output
/// is redirected, only the value, the password or the map's JSON is printed.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret get shop/db
  hyperion-vault secret get /payroll/db --field password
  hyperion-vault secret get app/staging --field DB_PASSWORD
  hyperion-vault secret get shop/cert > cert.pem
To pass a secret to a program: hyperion-vault run --env PGPASSWORD=shop/db -- psql")]
pub(super) struct GetArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    /// Version to read; see `secret history`
    #[arg(long, value_name = "NUMBER")]
    version: Option<u64>,
    /// Print only this field: value, username, password, version or a map key
    #[arg(long, value_name = "NAME", conflicts_with = "json")]
    field: Option<String>,
    /// Read only an environment's own variables, with their references unexpanded
    #[arg(long)]
    stored: bool,
    /// Allow printing the value to a terminal
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    format: Format,
}

pub(super) async fn get(client: &Client, args: &GetArgs) -> anyhow::Result<()> {
    if client.locate(&args.name).await.map_err(with_hint)?.engine().is_some() {
        return get_from_engine(client, args).await;
    }
    let secret = match client.clone().reading_stored(args.stored).read_secret(&args.name, args.version).await
    {
        Ok(secret) => secret,
        Err(error) => return Err(with_undelete_hint(client, &args.name, error).await),
    };
    print(&secret, args)
}

async fn get_from_engine(client: &Client, args: &GetArgs) -> anyhow::Result<()> {
    if args.version.is_some() || args.format.json {
        let command = ShellCommand::new("read").arg(&args.name).literal("--json");
        bail!("--version and --json apply only to KV secrets; use `{command}`");
    }
    print(&read_value(client, &args.name).await.map_err(with_hint)?, args)
}

fn print(secret: &SecretMaterial, args: &GetArgs) -> anyhow::Result<()> {
    let is_terminal = io::stdout().is_terminal();
    if args.format.json {
        if is_terminal && !args.reveal {
            bail!(TERMINAL_REFUSAL);
        }
        return secret_line(&secret.to_json()?);
    }
    match &args.field {
        Some(field) => print_field(secret, field),
        None if is_terminal => describe(secret, args.reveal),
        None => output::secret(&primary_value(secret)),
    }
}

fn print_field(secret: &SecretMaterial, field: &str) -> anyhow::Result<()> {
    if let Some(value) = find_field(secret, field)? {
        return output::secret(&value);
    }
    if field == VERSION && secret.version > 0 {
        return line(&secret.version.to_string());
    }
    let name = &secret.name;
    match &secret.material {
        Material::UserPass { .. } => {
            bail!("{name} has no field {field}; its fields are username and password")
        }
        Material::Map(_) => bail!("{name} has no key {field}"),
        _ => bail!("{name} is a single value and has no field {field}"),
    }
}

/// Prints a human-readable summary.
fn describe(secret: &SecretMaterial, reveal: bool) -> anyhow::Result<()> {
    line(&format!("name      {}", secret.name))?;
    // The route of an engine has no versions.
    if secret.version > 0 {
        line(&format!("version   {}, created {}", secret.version, rfc3339(secret.created_at)))?;
    }
    let label = match &secret.material {
        Material::UserPass { username, .. } => {
            line(&format!("username  {}", printable(username.expose())))?;
            "password  "
        }
        Material::Map(_) => {
            for (key, _) in all_fields(secret)? {
                line(&format!("key       {}", printable(&key)))?;
            }
            "value     "
        }
        _ => "value     ",
    };
    ignore_broken_pipe(io::stdout().write_all(label.as_bytes()))?;
    match &secret.material {
        Material::Bytes(_) => secret_line(BINARY_PLACEHOLDER),
        _ if reveal => secret_line(&primary_value(secret)),
        _ => secret_line(HIDDEN.as_bytes()),
    }
}
