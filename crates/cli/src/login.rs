//! `hyperion-vault login`: obtains and saves a token.

mod automatic;
mod browser;
mod method;
pub(crate) mod second_factor;

use std::fs;
use std::path::PathBuf;

use anyhow::Context;
pub(crate) use automatic::AutomaticLogin;
use clap::Args;
use hyperion_vault_api::text::SecretText;
use method::{Method, MethodArgs};

use crate::duration::format_secs;
use crate::failure::{with_hint, with_login_hint};
use crate::output::{line, report_error};
use crate::remote::{Remote, block_on, is_token_set};
use crate::saved_token::{self, parse_name};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str =
    "provide the token on standard input (`< admin.token`) or at the terminal prompt";

/// Log in and save a token for later commands.
///
/// Reads a token from standard input or a hidden prompt and validates it, or obtains one from an auth method with
/// --method. The token is saved in $XDG_CONFIG_HOME/hyperion-vault/token (default: under ~/.config) with mode 0600. The
/// server addresses are saved as the default, and the token is only sent to them. VAULT_TOKEN and VAULT_TOKEN_FILE take
/// precedence over the saved token. To use several vaults, name each with --as and select one with --vault.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault login
  hyperion-vault login --address https://vault.example:8200 < admin.token
  hyperion-vault login --method jwt --role deploy --from id-token
  hyperion-vault login --method userpass --username ada
  hyperion-vault login --method oidc
  hyperion-vault login --method aws --role shop
  hyperion-vault login --as staging --address https://staging.example:8200
  hyperion-vault login --forget")]
pub(crate) struct LoginArgs {
    /// Delete the saved token without revoking it
    #[arg(long)]
    forget: bool,
    /// Save the login under this name, for use with --vault
    #[arg(long = "as", value_name = "NAME", value_parser = parse_name)]
    alias: Option<String>,
    /// Read the MFA code or a recovery code from a file [default: a prompt]
    #[arg(long, value_name = "FILE", requires = "method")]
    code_file: Option<PathBuf>,
    #[command(flatten)]
    method: MethodArgs,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) fn run(args: &LoginArgs) -> anyhow::Result<()> {
    let remote = args.remote.with_vault(args.alias.as_deref());
    let path = saved_token::file_path(remote.vault()).context("neither XDG_CONFIG_HOME nor HOME is set")?;
    if args.forget {
        return match fs::remove_file(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => line("no saved token"),
            removed => {
                removed.with_context(|| path.display().to_string()).and_then(|()| line("saved token removed"))
            }
        };
    }
    let token = token(args, &remote)?;
    // Save an absolute path, because later commands may run in another directory.
    let ca_file =
        remote.ca_file().map(|file| file.canonicalize().with_context(|| file.display().to_string()));
    saved_token::save(
        &path,
        &token,
        &remote.addresses(),
        ca_file.transpose()?.as_deref(),
        args.method.method.is_some(),
    )?;
    line(&format!("token saved to {}", path.display()))?;
    if remote.vault().is_none() && is_token_set() {
        report_error("warning: VAULT_TOKEN or VAULT_TOKEN_FILE is set and overrides the saved token");
    }
    Ok(())
}

/// Returns a token that the server has issued or accepted.
fn token(args: &LoginArgs, remote: &Remote) -> anyhow::Result<SecretText> {
    if let Some(method) = args.method.method {
        let client = remote.client_with(None)?;
        let step = if method == Method::Oidc {
            let (mount, role, port) = args.method.for_browser();
            block_on(browser::log_in(&client, &mount, role, port))?
        } else if method == Method::Aws {
            block_on(args.method.for_aws()?.begin(&client))?
        } else {
            let (mount, credentials) = args.method.credentials(method)?;
            block_on(async {
                client.begin_login(&mount, &credentials).await.map_err(|error| with_login_hint(error, &mount))
            })?
        };
        // The first client's connections ended with its runtime.
        let issued =
            block_on(second_factor::finish(&remote.client_with(None)?, step, args.code_file.as_deref()))?;
        line(&format!(
            "logged in; token TTL: {}, policies: {}",
            format_secs(issued.ttl_secs),
            issued.policies.join(", ")
        ))?;
        return Ok(issued.token);
    }
    let token = value_input::read("Token", None, InputMode::Text, false, EMPTY_INPUT_HINT)?;
    let client = remote.client_with(Some(&token))?;
    // Any valid token may list secrets.
    block_on(async { client.list_secrets("\u{7f}").await.map(drop).map_err(with_hint) })?;
    Ok(token)
}
