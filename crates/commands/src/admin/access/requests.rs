//! The `access` commands that ask for temporary access, decide on it and hand it back.

mod state;
mod text;
mod wait;

use std::process::ExitCode;

use clap::{ArgGroup, Args, Subcommand};
use hyperion_vault_api::access_requests::{EndAccessRequest, NewAccessRequest, RequestDecision};
use hyperion_vault_api::client::Client;

use crate::duration::parse_secs;
use crate::failure::with_upgrade_hint;
use crate::output::{self, Format};
use crate::project::parse_environment;
use crate::project::temporary::summary;

#[derive(Subcommand)]
pub(super) enum RequestCommand {
    Request(Ask),
    Requests(List),
    /// Approve a request. The access starts with the last approval that it needs
    #[command(after_help = "Examples:
  hyperion-vault access approve ID
  hyperion-vault access approve ID --for 30m")]
    Approve {
        #[command(flatten)]
        decision: Decision,
        /// Give less time than they asked for, such as 30m
        #[arg(long = "for", value_name = "TIME", value_parser = parse_secs)]
        duration: Option<u64>,
    },
    /// Deny a request, or end the access that it gave, and tell the requester why
    #[command(
        mut_arg("reason", |reason| reason.required(true)),
        after_help = "Example:
  hyperion-vault access deny ID --reason 'Read access is enough'"
    )]
    Deny(Decision),
    /// Withdraw your own pending request
    #[command(after_help = "Example:
  hyperion-vault access withdraw ID")]
    Withdraw(Decision),
    /// Confirm that you have reviewed access that someone on call got at once
    #[command(after_help = "Example:
  hyperion-vault access acknowledge ID")]
    Acknowledge(Decision),
    End(End),
}

/// Ask for temporary access to an environment of a project.
///
/// Repeating a pending request changes nothing, and a different request for the same environment replaces it. With --wait,
/// the command exits with 0 once you have the access, with 4 if it is denied, and with 1 if the request ends in another way
/// or a policy still denies the access.
#[derive(Args)]
#[command(
    args_override_self = true,
    group(ArgGroup::new("level").required(true)),
    after_help = "Example:
  hyperion-vault access request shop --read prod --for 2h --reason INC-7 --wait"
)]
pub(super) struct Ask {
    /// Name or full path of the project
    name: String,
    /// Environment that you need to read
    #[arg(long, value_name = "ENVIRONMENT", value_parser = parse_environment, group = "level")]
    read: Option<String>,
    /// Environment that you need to read and change
    #[arg(long, value_name = "ENVIRONMENT", value_parser = parse_environment, group = "level")]
    write: Option<String>,
    /// How long you need it, counted from the approval [default: 1h, or the environment's limit if that is shorter]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_secs)]
    duration: Option<u64>,
    /// Why you need it; approvers, notifications and the audit log show it
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Wait for the decision
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    format: Format,
}

/// List your requests, and those that you can decide.
///
/// It shows pending requests, running grants, and emergencies that nobody has acknowledged, newest first.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault access requests
  hyperion-vault access requests --in shop --all --json")]
pub(super) struct List {
    /// Only the requests for this project
    #[arg(long = "in", value_name = "PROJECT")]
    project: Option<String>,
    /// Include the finished requests of the last 30 days
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
pub(super) struct Decision {
    /// ID of the request, from `access requests`
    id: String,
    /// Your reason; the other side, notifications and the audit log show it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    format: Format,
}

/// Hand back your temporary access to a project early.
///
/// Your lasting access stays as it is. Approvers end someone else's with `access deny`, and owners with
/// `project grant --end`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault access end shop --reason 'INC-7 is resolved'")]
pub(super) struct End {
    /// Name or full path of the project
    name: String,
    /// Only the access to this environment
    #[arg(short, long, value_name = "NAME", value_parser = parse_environment)]
    environment: Option<String>,
    /// Why it ends; notifications and the audit log show it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    format: Format,
}

impl RequestCommand {
    pub(super) async fn run(&self, client: &Client) -> anyhow::Result<ExitCode> {
        let (decision, decided) = match self {
            RequestCommand::Request(ask) => return ask.run(client).await,
            RequestCommand::Requests(list) => return list.run(client).await.map(|()| ExitCode::SUCCESS),
            RequestCommand::End(end) => return end.run(client).await.map(|()| ExitCode::SUCCESS),
            RequestCommand::Approve { decision, duration } => {
                let mut body = decision.body();
                body.duration_secs = *duration;
                (decision, client.approve_request(&decision.id, &body).await)
            }
            RequestCommand::Deny(it) => (it, client.deny_request(&it.id, &it.body()).await),
            RequestCommand::Withdraw(it) => (it, client.withdraw_request(&it.id, &it.body()).await),
            RequestCommand::Acknowledge(it) => (it, client.acknowledge_request(&it.id, &it.body()).await),
        };
        output::print(&decision.format, &decided.map_err(with_upgrade_hint)?, text::describe)?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Ask {
    async fn run(&self, client: &Client) -> anyhow::Result<ExitCode> {
        let body = NewAccessRequest {
            environment: self.write.as_ref().or(self.read.as_ref()).cloned().unwrap_or_default(),
            level: if self.write.is_some() { "write" } else { "read" }.to_owned(),
            duration_secs: self.duration,
            reason: self.reason.clone(),
        };
        let request = client.request_access(&self.name, &body).await.map_err(with_upgrade_hint)?;
        if self.wait {
            return wait::for_decision(client, request, &self.format).await;
        }
        output::print(&self.format, &request, text::describe)?;
        Ok(ExitCode::SUCCESS)
    }
}

impl List {
    async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let listed = client.access_requests(self.project.as_deref(), self.all).await;
        output::print(&self.format, &listed.map_err(with_upgrade_hint)?, |requests| {
            match requests.as_slice() {
                [] if self.all => "no requests".to_owned(),
                [] => "no open requests; --all includes the finished ones".to_owned(),
                _ => Vec::from_iter(requests.iter().map(text::describe)).join("\n\n"),
            }
        })
    }
}

impl Decision {
    fn body(&self) -> RequestDecision {
        RequestDecision { reason: self.reason.clone().unwrap_or_default(), ..RequestDecision::default() }
    }
}

impl End {
    async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let body = EndAccessRequest {
            environment: self.environment.clone(),
            reason: self.reason.clone().unwrap_or_default(),
        };
        let ended = client.end_own_access(&self.name, &body).await.map_err(with_upgrade_hint)?;
        output::print(&self.format, &ended, |ended| match ended.is_empty() {
            true => "you have no temporary grant of your own there, so nothing was ended".to_owned(),
            false => Vec::from_iter(ended.iter().map(|grant| summary(&self.name, grant))).join("\n"),
        })
    }
}
