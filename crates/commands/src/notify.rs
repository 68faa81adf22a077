//! `hyperion-vault notify`: manages the destinations of notifications.

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::notifications::{DestinationInfo, DestinationRequest};
use hyperion_vault_core::shell::ShellCommand;

use crate::duration::{format_secs, parse_secs};
use crate::failure::with_hint;
use crate::output::{self, Format, line, or_dash, printable, report_error, table};
use crate::remote::{Remote, block_on};
use crate::value_input::{self, InputMode};

/// Send problems and changes to Slack, Teams or a webhook.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault notify list")]
pub struct NotifyArgs {
    #[command(subcommand)]
    command: NotifyCommand,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum NotifyCommand {
    Add(AddArgs),
    List(ListArgs),
    Test(TestArgs),
    Remove(RemoveArgs),
}

/// Add a destination, whose URL is read from a prompt or standard input.
///
/// For a webhook, this prints the signing key, which cannot be shown again.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault notify add ops --format slack")]
struct AddArgs {
    /// Name of the destination, which is also the title of chat messages
    name: String,
    /// Catches a URL, which the parser's own error would repeat
    #[arg(hide = true)]
    misplaced: Option<String>,
    /// Kind of receiver. A heartbeat is called for as long as there is no problem
    #[arg(long, default_value = "webhook", value_parser = ["webhook", "slack", "teams", "heartbeat"])]
    format: String,
    /// Send the changes to secrets at or below this path instead of problems; / stands for all
    #[arg(long, value_name = "PATH")]
    changes: Option<String>,
    /// Send problems as well as --changes
    #[arg(long)]
    problems: bool,
    /// How long a problem that a restart can cause, or the end of any problem, must last [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = parse_secs)]
    delay: Option<u64>,
    /// Time between the calls of a heartbeat [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = parse_secs)]
    interval: Option<u64>,
    /// Replace the URL, options and signing key of an existing destination
    #[arg(long)]
    replace: bool,
}

/// List the destinations and the state of their delivery.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault notify list")]
struct ListArgs {
    #[command(flatten)]
    format: Format,
}

/// Send a test message.
///
/// If it arrives, waiting messages are retried at once, and a gap is acknowledged.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault notify test ops")]
struct TestArgs {
    /// Name of the destination
    name: String,
}

/// Remove a destination and its waiting messages.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault notify remove ops")]
struct RemoveArgs {
    /// Name of the destination
    name: String,
}

pub fn run(args: &NotifyArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    block_on(async {
        match &args.command {
            NotifyCommand::Add(args) => add(&client, args).await,
            NotifyCommand::List(ListArgs { format }) => {
                let destinations = client.list_destinations().await.map_err(explained)?;
                output::print(format, &destinations, |destinations| {
                    table(["NAME", "FORMAT", "RECEIVES", "ADDED BY", "STATE"], destinations.iter().map(row))
                })
            }
            NotifyCommand::Test(TestArgs { name }) => {
                let test = client.test_destination(name).await.map_err(with_hint)?;
                if !test.delivered {
                    bail!("the test was not delivered: {}", printable(&or_dash(test.cause)));
                }
                line(&format!("{name} accepted the test"))
            }
            NotifyCommand::Remove(RemoveArgs { name }) => {
                client.remove_destination(name).await.map_err(with_hint)?;
                line(&format!("removed destination {name}"))
            }
        }
    })
}

async fn add(client: &Client, args: &AddArgs) -> anyhow::Result<()> {
    let name = &args.name;
    if args.misplaced.is_some() || name.contains("://") {
        bail!(
            "the URL is a credential, so it is not an argument; pass only a name, and pipe the URL in or enter it at the prompt"
        );
    }
    let request = DestinationRequest {
        url: value_input::read("URL", None, InputMode::Text, false, "pipe in the destination's URL")?,
        format: Some(args.format.clone()),
        problems: args.problems.then_some(true),
        changes: args.changes.clone(),
        delay_secs: args.delay,
        interval_secs: args.interval,
        replace: args.replace,
    };
    let added = client.add_destination(name, &request).await.map_err(explained)?;
    let command = ShellCommand::new("notify test").operands([name]);
    report_error(&format!("added destination {name}; try it with `{command}`"));
    if let Some(bare) = args.changes.as_ref().filter(|path| !path.starts_with('/')) {
        report_error(&format!("it receives the changes in /secret/{bare}"));
    }
    let Some(key) = added.signing_key else { return Ok(()) };
    report_error("give the receiver this signing key, which cannot be shown again");
    output::secret_line(key.expose().as_bytes())
}

/// For a request that needs no existing destination.
fn explained(error: ClientError) -> anyhow::Error {
    match error.status() {
        Some(404) => {
            anyhow::anyhow!("the server is older than this client and has no notifications; upgrade it")
        }
        _ => with_hint(error),
    }
}

fn row(destination: &DestinationInfo) -> [String; 5] {
    let DestinationInfo { name, format, state, .. } = destination;
    let receives = match (destination.interval_secs, &destination.changes) {
        (Some(secs), _) => format!("a call every {} while all is well", format_secs(secs)),
        (None, Some(path)) if destination.problems => format!("problems, changes in {path}"),
        (None, Some(path)) => format!("changes in {path}"),
        (None, None) => "problems".to_owned(),
    };
    let state = destination.cause.as_ref().map_or_else(|| state.clone(), |cause| format!("{state}: {cause}"));
    [name.clone(), format.clone(), receives, or_dash(destination.added_by.as_ref()), state]
}
