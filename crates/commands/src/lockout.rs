//! `hyperion-vault lockout`: lists and lifts a node's lockouts.

use clap::{Args, Subcommand};

use crate::failure::with_hint;
use crate::output::{self, Format, line, table};
use crate::remote::{Remote, block_on};

/// Manage addresses locked out after repeated authentication failures.
///
/// Lockouts are per node, so pass a single --address.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lockout list")]
pub struct LockoutArgs {
    #[command(subcommand)]
    command: LockoutCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum LockoutCommand {
    List(ListArgs),
    Lift(LiftArgs),
}

/// List the addresses that are locked out.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lockout list")]
struct ListArgs {
    #[command(flatten)]
    format: Format,
}

/// Lift the lockout for an address.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault lockout lift 203.0.113.7")]
struct LiftArgs {
    /// Address as shown by `lockout list`
    locked_out: String,
}

pub fn run(args: &LockoutArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            LockoutCommand::List(ListArgs { format }) => {
                let lockouts = client.list_lockouts().await.map_err(with_hint)?;
                output::print(format, &lockouts, |lockouts| {
                    let rows = lockouts.iter().map(|one| {
                        let blocks = one.user.as_deref().or(one.scope.as_deref()).unwrap_or("address");
                        [one.address.clone(), one.locked_until.clone(), blocks.to_owned()]
                    });
                    table(["ADDRESS", "LOCKED UNTIL", "BLOCKS"], rows)
                })
            }
            LockoutCommand::Lift(LiftArgs { locked_out }) => {
                client.lift_lockout(locked_out).await.map_err(with_hint)?;
                line(&format!("lockout lifted for {locked_out}"))
            }
        }
    })
}
