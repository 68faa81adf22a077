//! `hyperion-vault session` and `share`: lists and revokes what logins and one-time shares have left behind.

use clap::{Args, Subcommand};

use super::{Confirmation, say};
use crate::failure::with_hint;
use crate::grants::service_tokens_table;
use crate::output::{self, Format, table, whole_secs};
use crate::remote::{Remote, block_on};

/// List and revoke login tokens, their children and web UI sessions
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault session list ada")]
pub struct SessionArgs {
    #[command(subcommand)]
    command: SessionCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum SessionCommand {
    /// List sessions.
    #[command(after_help = "Example:
  hyperion-vault session list ada")]
    List {
        /// Show only the identities that contain this text
        who: Option<String>,
        #[command(flatten)]
        format: Format,
    },
    /// Revoke a session and its child tokens. Its owner can log in again.
    #[command(after_help = "Example:
  hyperion-vault session revoke 7f3a0d5c9e1b48a2b6d4f0813c5e7a92 --yes")]
    Revoke {
        /// Accessor from `session list`
        #[arg(value_parser = parse_accessor)]
        accessor: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

/// The endpoint would also revoke a named token.
fn parse_accessor(text: &str) -> Result<String, &'static str> {
    let accessor = hyperion_vault_core::service_token::Accessor::parse(text);
    accessor.map(|accessor| accessor.to_string()).ok_or("must be 32 hexadecimal digits")
}

pub(super) fn run_session(args: &SessionArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            SessionCommand::List { who, format } => {
                let sessions = client.list_given_tokens(who.as_deref()).await.map_err(with_hint)?;
                output::print(format, &sessions, |sessions| service_tokens_table(sessions))
            }
            SessionCommand::Revoke { accessor, confirmation } => {
                confirmation.require("The session will be revoked.", "revoke")?;
                client.revoke_token(accessor).await.map_err(with_hint)?;
                say(&format!("revoked session {accessor}"))
            }
        }
    })
}

/// List and revoke the unopened codes from `secret share`
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault share list")]
pub struct ShareArgs {
    #[command(subcommand)]
    command: ShareCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum ShareCommand {
    /// List your unopened shares, or everyone's if you are an admin.
    #[command(after_help = "Example:
  hyperion-vault share list")]
    List {
        #[command(flatten)]
        format: Format,
    },
    /// Revoke a share, so that its code no longer works.
    #[command(after_help = "Example:
  hyperion-vault share revoke 7f3a0d5c9e1b48a2b6d4f0813c5e7a92 --yes")]
    Revoke {
        /// ID from `share list`
        #[arg(value_parser = parse_accessor)]
        id: String,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(super) fn run_share(args: &ShareArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            ShareCommand::List { format } => {
                output::print(format, &client.list_shares().await.map_err(with_hint)?, |shares| {
                    let rows = shares.iter().map(|share| {
                        [
                            share.id.clone(),
                            share.created_by.clone(),
                            whole_secs(&share.created_at),
                            whole_secs(&share.expires_at),
                            output::or_dash(share.secret.as_ref()),
                        ]
                    });
                    table(["ID", "CREATED BY", "CREATED", "EXPIRES", "SECRET"], rows)
                })
            }
            ShareCommand::Revoke { id, confirmation } => {
                confirmation.require("The share will be revoked.", "revoke")?;
                client.revoke_share(id).await.map_err(with_hint)?;
                say(&format!("revoked share {id}"))
            }
        }
    })
}
