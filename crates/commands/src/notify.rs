//! `hyperion-vault notify`: manages the destinations of notifications.

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::notifications::{DestinationInfo, DestinationRequest};
use hyperion_vault_core::shell::ShellCommand;

use crate::duration::{format_secs, parse_secs};
use crate::failure::{with_hint, with_upgrade_hint};
use crate::output::{self, Format, line, or_dash, printable, report_error, table};
use crate::remote::{Remote, block_on};
use crate::value_input::{self, InputMode};

/// Send problems, changes and access requests to Slack, Teams or a webhook.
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
#[command(after_help = "Examples:
  hyperion-vault notify add ops --format slack
  hyperion-vault notify add shop-team --format slack --access chosen")]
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
    /// Send access requests, decisions and grants instead of problems: of the projects whose owners choose this destination, or of all
    #[arg(long, value_name = "PROJECTS", value_parser = ["chosen", "all", "none"])]
    access: Option<String>,
    /// Send logins with an admin's rights instead of problems
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    admin_logins: Option<bool>,
    /// Address of the vault in the links of --access [default: the one that this command uses]
    #[arg(long, value_name = "URL")]
    link_to: Option<String>,
    /// Send problems as well
    #[arg(long)]
    problems: bool,
    /// How long a problem that a restart can cause, or the end of any problem, must last [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = parse_secs)]
    delay: Option<u64>,
    /// Time between the calls of a heartbeat [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = parse_secs)]
    interval: Option<u64>,
    /// Replace the URL, options and signing key of an existing destination. --access, --admin-logins and --link-to stay unless you pass them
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
                let destinations = client.list_destinations().await.map_err(with_upgrade_hint)?;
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
    let url = value_input::read("URL", None, InputMode::Text, false, "pipe in the destination's URL")?;
    let mut request = DestinationRequest::new(url);
    request.format = Some(args.format.clone());
    request.problems = args.problems.then_some(true);
    request.changes.clone_from(&args.changes);
    request.delay_secs = args.delay;
    request.interval_secs = args.interval;
    request.replace = args.replace;
    request.access.clone_from(&args.access);
    request.admin_logins = args.admin_logins;
    request.vault_url = link_address(client, args).await?;
    let added = client.add_destination(name, &request).await.map_err(with_upgrade_hint)?;
    let command = ShellCommand::new("notify test").operands([name]);
    report_error(&format!("added destination {name}; try it with `{command}`"));
    if let Some(bare) = args.changes.as_ref().filter(|path| !path.starts_with('/')) {
        report_error(&format!("it receives the changes in /secret/{bare}"));
    }
    if let Some(url) = request.vault_url.filter(|_| args.link_to.is_none()) {
        report_error(&format!(
            "its links lead to {url}; if approvers use another address, replace it with --link-to"
        ));
    }
    let Some(key) = added.signing_key else { return Ok(()) };
    report_error("give the receiver this signing key, which cannot be shown again");
    output::secret_line(key.expose().as_bytes())
}

/// Returns `None` if the destination needs no address, or keeps the one that it has.
async fn link_address(client: &Client, args: &AddArgs) -> anyhow::Result<Option<String>> {
    if args.link_to.is_some() || args.access.as_deref().is_none_or(|access| access == "none") {
        return Ok(args.link_to.clone());
    }
    let existing = client.list_destinations().await.map_err(with_upgrade_hint)?;
    let has_address = existing.iter().any(|it| it.name == args.name && it.vault_url.is_some());
    Ok((!has_address).then(|| client.last_address().to_owned()))
}

fn row(destination: &DestinationInfo) -> [String; 5] {
    let DestinationInfo { name, format, state, .. } = destination;
    let topics = [
        destination.problems.then(|| "problems".to_owned()),
        destination.changes.as_ref().map(|path| format!("changes in {path}")),
        destination
            .access
            .as_ref()
            .filter(|access| *access != "none")
            .map(|access| format!("access in {access} projects")),
        (destination.admin_logins == Some(true)).then(|| "admin logins".to_owned()),
    ];
    let receives = match destination.interval_secs {
        Some(secs) => format!("a call every {} while all is well", format_secs(secs)),
        None => Vec::from_iter(topics.into_iter().flatten()).join(", "),
    };
    let state = destination.cause.as_ref().map_or_else(|| state.clone(), |cause| format!("{state}: {cause}"));
    [name.clone(), format.clone(), receives, or_dash(destination.added_by.as_ref()), state]
}
