//! `hyperion-vault user disable`, `enable`, `offboard` and `passwd`. They also apply to people who use single sign-on,
//! except for `passwd`.

use std::path::PathBuf;

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_api::access::{ChangePasswordRequest, OffboardingReport};
use hyperion_vault_api::client::Client;

use super::{Confirmation, say, warn};
use crate::failure::with_hint;
use crate::output::{self, Format, printable, table, whole_secs};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str = "pass --current-file and --new-file, or run the command on a terminal";

#[derive(Subcommand)]
pub(super) enum PersonCommand {
    Disable(Disable),
    Enable(Enable),
    Offboard(Offboard),
    Passwd(Passwd),
}

/// Refuse a person's logins and tokens until they are enabled again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user disable ada")]
pub(super) struct Disable {
    /// A name from `access people`. The auth method can be omitted
    name: String,
}

/// Accept a disabled person's logins and tokens again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user enable ada")]
pub(super) struct Enable {
    /// A name from `access people`. The auth method can be omitted
    name: String,
}

/// Disable a person, revoke their tokens, and list the secrets to change.
///
/// Those are the secrets that the person read or wrote and that have no newer version, as far back as the audit logs
/// reach. Exits with 1 if the list is incomplete.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user offboard oidc/ada@example.com")]
pub(super) struct Offboard {
    /// A name from `access people`. The auth method can be omitted
    name: String,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

/// Change your own password, after logging in with it.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user passwd")]
pub(super) struct Passwd {
    /// Read the current password from a file [default: a prompt]
    #[arg(long, value_name = "FILE")]
    current_file: Option<PathBuf>,
    /// Read the new password from a file [default: a prompt]
    #[arg(long, value_name = "FILE")]
    new_file: Option<PathBuf>,
}

/// `method` is the path of the person's auth method, if the user named one.
pub(super) async fn run(
    client: &Client,
    method: Option<&str>,
    command: &PersonCommand,
) -> anyhow::Result<()> {
    let full_name = |name: &str| method.map_or_else(|| name.to_owned(), |method| format!("{method}/{name}"));
    match command {
        PersonCommand::Disable(Disable { name }) => {
            client.set_person_disabled(&full_name(name), true).await.map_err(with_hint)?;
            say(&format!("disabled {name}"))
        }
        PersonCommand::Enable(Enable { name }) => {
            client.set_person_disabled(&full_name(name), false).await.map_err(with_hint)?;
            say(&format!("enabled {name}"))
        }
        PersonCommand::Offboard(Offboard { name, confirmation, format }) => {
            confirmation.require(&format!("{name} will be disabled, and their tokens revoked."), name)?;
            let report = client.offboard(&full_name(name)).await.map_err(with_hint)?;
            output::print(format, &report, describe)?;
            check_complete(&report)
        }
        PersonCommand::Passwd(Passwd { current_file, new_file }) => {
            let read = |label, file: &Option<PathBuf>, twice| {
                value_input::read(label, file.as_deref(), InputMode::Text, twice, EMPTY_INPUT_HINT)
            };
            let current_password = read("Current password", current_file, false)?;
            let request = ChangePasswordRequest {
                current_password,
                new_password: read("New password", new_file, true)?,
            };
            client.change_password(&request).await.map_err(with_hint)?;
            say("changed your password")
        }
    }
}

fn describe(report: &OffboardingReport) -> String {
    let head = printable(&format!("disabled {}; tokens revoked: {}", report.name, report.revoked_tokens));
    if report.secrets.is_empty() {
        return format!("{head}\nthe audit logs show no secret to change");
    }
    let rows = report.secrets.iter().map(|secret| {
        let state = if secret.missing { "moved or deleted" } else { "unchanged" };
        [secret.name.clone(), secret.mount.clone(), whole_secs(&secret.last_seen_at), state.to_owned()]
    });
    format!(
        "{head}\nchange these secrets:\n{}",
        table(["SECRET", "MOUNT", "LAST READ OR WRITTEN", "STATE"], rows)
    )
}

fn check_complete(report: &OffboardingReport) -> anyhow::Result<()> {
    if !report.remaining_tokens.is_empty() {
        warn(&format!(
            "these tokens that they created are still valid: {}",
            report.remaining_tokens.join(", ")
        ));
    }
    if !report.unreachable_nodes.is_empty() {
        let nodes: Vec<_> = report.unreachable_nodes.iter().map(ToString::to_string).collect();
        bail!(
            "the list is incomplete, because node {} did not respond; run this again later",
            nodes.join(", ")
        );
    }
    if report.partial {
        bail!("the list is incomplete, because the audit logs are too long to search");
    }
    Ok(())
}
