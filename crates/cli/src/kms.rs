//! `hyperion-vault kms`: KMS checks and rewrapping.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use hyperion_vault_server::hardening::harden_process;
use hyperion_vault_server::server::{CheckStep, check_keys};

use crate::failure::with_hint;
use crate::output::{self, Format, ignore_broken_pipe};
use crate::remote::{Remote, block_on};
use crate::server::read_settings;

/// Check the KMS and rewrap data keys
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms check")]
pub(crate) struct KmsArgs {
    #[command(subcommand)]
    command: KmsCommand,
}

#[derive(Subcommand)]
enum KmsCommand {
    Rewrap(RewrapArgs),
    RewrapStatus(RewrapStatusArgs),
    Check(CheckArgs),
}

/// Test the KMS configuration and permissions.
///
/// Reads the server settings from the environment. Generates and unwraps a data key, checks that unwrapping fails with
/// the wrong context, and tests rewrapping. Nothing is changed or stored. Exits with 0 if the server can run, even if
/// rewrapping is unavailable.
#[derive(Args)]
#[command(after_help = "Example:
  VAULT_KMS_KEY_ID=alias/hyperion-vault hyperion-vault kms check")]
struct CheckArgs {}

/// Rewrap data keys with the latest master key version and wait for completion.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms rewrap")]
struct RewrapArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Show rewrap progress.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault kms rewrap-status --json")]
struct RewrapStatusArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) fn run(args: &KmsArgs) -> anyhow::Result<ExitCode> {
    match &args.command {
        KmsCommand::Check(CheckArgs {}) => check(),
        KmsCommand::Rewrap(args) => rewrap(args).map(|()| ExitCode::SUCCESS),
        KmsCommand::RewrapStatus(args) => rewrap_status(args).map(|()| ExitCode::SUCCESS),
    }
}

fn rewrap(RewrapArgs { format, remote }: &RewrapArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    let response = block_on(async { client.rewrap().await.map_err(with_hint) })?;
    output::print(format, &response, |response| {
        format!("{} scanned, {} rewrapped, {} failed", response.scanned, response.rewrapped, response.failed)
    })
}

fn rewrap_status(RewrapStatusArgs { format, remote }: &RewrapStatusArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    let status = block_on(async { client.rewrap_status().await.map_err(with_hint) })?;
    output::print(format, &status, |status| {
        let (state, pending) = (
            if status.busy { "a rewrap is running" } else { "no rewrap is running" },
            status.pending_versions,
        );
        format!("{state}; {pending} of {} versions need rewrapping", status.total_versions)
    })
}

fn check() -> anyhow::Result<ExitCode> {
    // Harden the process before loading any secret.
    harden_process()?;
    let (settings, _) = read_settings(None)?;
    let steps = block_on(async { Ok(check_keys(settings.keys).await) })?;
    ignore_broken_pipe(report(&steps))?;
    let (required_failed, _) = failed(&steps);
    Ok(if required_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn report(steps: &[CheckStep]) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    for step in steps {
        let mark = match (&step.result, step.required) {
            (Ok(_), _) => "ok",
            (Err(_), true) => "FAILED",
            (Err(_), false) => "missing",
        };
        writeln!(
            out,
            "{mark:<8} {:<28} {:>6.0} ms  {}",
            step.name,
            step.took.as_secs_f64() * 1e3,
            step.permission
        )?;
        match &step.result {
            Ok(found) => writeln!(out, "         {found}")?,
            Err(error) => writeln!(out, "         {error}")?,
        }
    }
    let (required_failed, optional_failed) = failed(steps);
    match (required_failed, optional_failed) {
        (true, _) => writeln!(out, "The server cannot run with these settings."),
        (false, true) => writeln!(out, "The server can run with these settings, but cannot rewrap."),
        (false, false) => writeln!(out, "The server can run and rewrap with these settings."),
    }
}

/// Returns whether any required step failed, and whether any optional step did.
fn failed(steps: &[CheckStep]) -> (bool, bool) {
    let any = |required| steps.iter().any(|step| step.required == required && step.result.is_err());
    (any(true), any(false))
}
