//! `hyperion-vault user disable`, `enable`, `offboard`, `clean-up`, `confirm` and `passwd`. They also apply to people who
//! use single sign-on, except for `passwd`.

mod confirm;
mod offboarding;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use hyperion_vault_api::access::ChangePasswordRequest;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::offboarding::RemovalRequest;

use self::confirm::Confirm;
pub(super) use self::offboarding::describe_exposure;
use self::offboarding::{CleanUp, Offboard};
use super::{report_person, say};
use crate::failure::with_hint;
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str = "pass --current-file and --new-file, or run the command on a terminal";

#[derive(Subcommand)]
pub(super) enum PersonCommand {
    Disable(Disable),
    Enable(Enable),
    Offboard(Offboard),
    CleanUp(CleanUp),
    Confirm(Confirm),
    Passwd(Passwd),
}

/// Refuse a person's logins until they are enabled again, and end their leases and unopened shares.
///
/// The child tokens of their logins are refused too. The named tokens, orphan tokens and secret IDs that they made belong to the
/// vault, and go on working. If one of those is an admin's, with which they could enable themselves again, the command changes
/// nothing until you keep or revoke it. `user enable` brings back neither leases nor shares.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user disable ada
  hyperion-vault user disable ada --revoke-admin-credentials --keep token:backup")]
pub(super) struct Disable {
    /// A name from `access people`. The auth method can be omitted
    name: String,
    #[command(flatten)]
    credentials: AdminCredentials,
}

#[derive(Args)]
pub(super) struct AdminCredentials {
    /// Also revoke the admin tokens, secret IDs and invitations that they made, unless those are kept
    #[arg(long)]
    revoke_admin_credentials: bool,
    /// Keep this credential that they made, now and in later commands. Can be repeated
    #[arg(long, value_name = "ID")]
    keep: Vec<String>,
}

impl AdminCredentials {
    pub(super) fn request(&self, name: String) -> RemovalRequest {
        RemovalRequest {
            name,
            keep: self.keep.clone(),
            revoke_admin_credentials: self.revoke_admin_credentials,
        }
    }

    pub(super) fn is_given(&self) -> bool {
        self.revoke_admin_credentials || !self.keep.is_empty()
    }
}

/// Accept a disabled person's logins and tokens again, and list the rights that come back.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user enable ada")]
pub(super) struct Enable {
    /// A name from `access people`. The auth method can be omitted
    name: String,
}

/// Change your own password, after logging in with it. Your other logins end.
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
    let client = &client.clone().on_person(report_person);
    match command {
        PersonCommand::Disable(Disable { name, credentials }) => {
            client.disable_person(&credentials.request(full_name(name))).await.map_err(with_hint)?;
            say(&format!("disabled {name}"))
        }
        PersonCommand::Enable(Enable { name }) => {
            client.enable_person(&full_name(name)).await.map_err(with_hint)?;
            say(&format!("enabled {name}"))
        }
        PersonCommand::Offboard(args) => args.run(client, full_name(&args.name)).await,
        PersonCommand::CleanUp(args) => args.run(client, full_name(&args.name)).await,
        PersonCommand::Confirm(args) => args.run(client, full_name(&args.name)).await,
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
