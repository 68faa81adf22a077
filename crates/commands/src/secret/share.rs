//! `secret share` and `secret receive`: one-time sharing.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::Material;
use hyperion_vault_api::text::SecretText;
use zeroize::Zeroizing;

use super::input_mode;
use crate::duration::parse_secs;
use crate::failure::with_hint;
use crate::field::{find_field, primary_value};
use crate::output::{self, Format, line, secret_line};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str =
    "provide the value on standard input, with --value-file or at the terminal prompt";
const EMPTY_CODE_HINT: &str =
    "provide the code on standard input, with --code-file or at the terminal prompt";

/// Create a one-time code for sharing a value.
///
/// The value comes from a secret, a pipe, a file or a prompt. Anyone with the code can retrieve it once with `secret
/// receive`, until it expires. If output is redirected, only the code is printed.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret share --expires-in 1h
  hyperion-vault secret share shop/db --field password")]
pub(super) struct ShareArgs {
    /// Secret to share
    #[arg(conflicts_with_all = ["value_file", "exact"])]
    name: Option<String>,
    /// Share only this field: username, password or a map key
    #[arg(long, value_name = "NAME", requires = "name")]
    field: Option<String>,
    /// Lifetime of the code, such as 15m or 1h [default: 1d]
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    expires_in: Option<u64>,
    /// Read the value from this file, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
    /// Keep a trailing newline and a byte-order mark in the value
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    format: Format,
}

/// Redeem a one-time code from `secret share`.
///
/// The code is read from a pipe, a file or a hidden prompt. The value is printed even on a terminal, because it cannot
/// be retrieved again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault secret receive > value")]
pub(super) struct ReceiveArgs {
    /// Read the code from this file, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
}

pub(super) async fn share(client: &Client, args: &ShareArgs) -> anyhow::Result<()> {
    let value = match &args.name {
        Some(name) => read_value(client, name, args.field.as_deref()).await?,
        None => value_input::read(
            "Value",
            args.value_file.as_deref(),
            input_mode(args.exact),
            true,
            EMPTY_INPUT_HINT,
        )?,
    };
    let share = client.share(&value, args.expires_in, args.name.as_deref()).await.map_err(with_hint)?;
    if args.format.json {
        return output::print(&args.format, &share, |_| String::new());
    }
    if io::stdout().is_terminal() {
        line(&format!("this code can be redeemed once with `secret receive` until {}:", share.expires_at))?;
    }
    secret_line(share.code.as_bytes())
}

async fn read_value(client: &Client, name: &str, field: Option<&str>) -> anyhow::Result<SecretText> {
    let secret = crate::collection::read_value(client, name).await.map_err(with_hint)?;
    let part = match field {
        Some(field) => find_field(&secret, field)?.with_context(|| format!("{name} has no field {field}"))?,
        None => {
            if matches!(secret.material, Material::UserPass { .. }) {
                output::report_error("sharing only the password; --field username shares the username");
            }
            primary_value(&secret)
        }
    };
    let Ok(text) = std::str::from_utf8(&part) else {
        bail!("{name} contains binary data and cannot be shared")
    };
    Ok(SecretText::new(Zeroizing::new(text.to_owned())))
}

pub(super) async fn receive(client: &Client, args: &ReceiveArgs) -> anyhow::Result<()> {
    let code = value_input::read("Code", args.code_file.as_deref(), InputMode::Text, false, EMPTY_CODE_HINT)?;
    // Pasted codes often have surrounding whitespace.
    let code = SecretText::new(Zeroizing::new(code.expose().trim().to_owned()));
    let value = client.open_share(&code).await.map_err(with_hint)?;
    output::secret(value.expose().as_bytes())
}
