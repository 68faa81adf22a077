//! The commands that administer people, logins, policies, mounts and secrets engines.

pub(crate) mod access;
mod assignments;
mod auth;
mod credential_process;
mod database;
pub(crate) mod details;
pub mod engines;
mod group;
mod invite;
mod lease;
mod login_path;
mod mfa;
mod mount;
mod password;
mod path;
mod person;
mod pki;
mod policy;
mod sessions;
mod setup;
mod ssh;
mod token_flags;
mod transit;
mod user;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use hyperion_vault_admin::{Admin, Resource};
use serde_json::json;

use crate::confirm::confirm;
use crate::failure::with_admin_hint;
use crate::output::{self, Format, line, printable, report_error};
use crate::remote::{Remote, block_on};

const NOTHING_TO_CHANGE: &str = "nothing to change; see --help for the options";

#[derive(Subcommand)]
#[command(defer = true)]
pub enum AdminCommand {
    User(user::UserArgs),
    Group(group::GroupArgs),
    Policy(policy::PolicyArgs),
    Auth(auth::AuthArgs),
    Mfa(mfa::MfaArgs),
    Mount(mount::MountArgs),
    Transit(transit::TransitArgs),
    Database(database::DatabaseArgs),
    Pki(pki::PkiArgs),
    Lease(lease::LeaseArgs),
    Ssh(ssh::SshArgs),
    Setup(setup::SetupArgs),
    Access(access::AccessArgs),
    Session(sessions::SessionArgs),
    Share(sessions::ShareArgs),
    Read(path::ReadArgs),
    Write(path::WriteArgs),
    List(path::ListArgs),
    Delete(path::DeleteArgs),
    PathHelp(engines::PathHelpArgs),
}

pub fn run(command: &AdminCommand) -> anyhow::Result<ExitCode> {
    let result = match command {
        AdminCommand::Access(args) => return access::run(args),
        AdminCommand::Transit(args) => return transit::run(args),
        AdminCommand::Ssh(args) => return ssh::run(args),
        AdminCommand::Lease(args) => return lease::run(args),
        AdminCommand::Database(args) => database::run(args),
        AdminCommand::Pki(args) => pki::run(args),
        AdminCommand::Setup(args) => setup::run(args),
        AdminCommand::Session(args) => sessions::run_session(args),
        AdminCommand::Share(args) => sessions::run_share(args),
        AdminCommand::User(args) => user::run(args),
        AdminCommand::Group(args) => group::run(args),
        AdminCommand::Policy(args) => policy::run(args),
        AdminCommand::Auth(args) => auth::run(args),
        AdminCommand::Mfa(args) => mfa::run(args),
        AdminCommand::Mount(args) => mount::run(args),
        AdminCommand::Read(args) => path::read(args),
        AdminCommand::Write(args) => path::write(args),
        AdminCommand::List(args) => path::list(args),
        AdminCommand::Delete(args) => path::delete(args),
        AdminCommand::PathHelp(args) => engines::help(args),
    };
    result.map(|()| ExitCode::SUCCESS)
}

/// Connects, runs `work`, and adds hints and exit codes to its errors.
fn administer<T>(remote: &Remote, work: impl AsyncFnOnce(&Admin) -> anyhow::Result<T>) -> anyhow::Result<T> {
    // `read` gives what any Vault client would get from that path.
    let admin = Admin::new(remote.client()?.reading_stored(false), warn);
    block_on(work(&admin)).map_err(with_admin_hint)
}

fn warn(text: &str) {
    report_error(&format!("warning: {}", printable(text)));
}

/// Says whom a command has changed. Standard output keeps the name as it was given, because scripts read it.
pub(crate) fn report_person(full_name: &str) {
    report_error(&format!("full name: {}", printable(full_name)));
}

/// Prints a line that may contain names chosen by users.
fn say(text: &str) -> anyhow::Result<()> {
    line(&printable(text))
}

/// Reports a change, as in `created user ada`.
fn report(format: &Format, verb: &str, resource: &Resource) -> anyhow::Result<()> {
    output::print(format, &json!({"name": resource.name()}), |_| printable(&format!("{verb} {resource}")))
}

/// Like [`report`], for a record in a secrets engine.
fn report_name(format: &Format, action: &str, name: &str) -> anyhow::Result<()> {
    output::print(format, &json!({"name": name}), |_| printable(&format!("{action} {name}")))
}

/// Like [`report`], for a mount or auth method.
fn report_path(format: &Format, action: &str, path: &str) -> anyhow::Result<()> {
    let path = path.trim_matches('/');
    output::print(format, &json!({"path": path}), |_| printable(&format!("{action} {path}")))
}

#[derive(Args)]
struct Confirmation {
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

impl Confirmation {
    fn require(&self, warning: &str, word: &str) -> anyhow::Result<()> {
        confirm(self.yes, &printable(warning), &printable(word))
    }

    /// Deletes an existing record once the user has accepted the `consequence`.
    async fn remove(&self, admin: &Admin, resource: &Resource, consequence: &str) -> anyhow::Result<()> {
        admin.reject_missing(resource).await?;
        self.require(&format!("The {resource} will be deleted. {consequence}"), resource.name())?;
        admin.remove(resource).await?;
        say(&format!("deleted {resource}"))
    }
}
