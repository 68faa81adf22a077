//! `hyperion-vault kms check`: tests the key providers in the server settings.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use hyperion_vault_commands::output::{ignore_broken_pipe, printable};
use hyperion_vault_commands::remote::block_on;
use hyperion_vault_kms::{CheckStep, ProviderCheck};
use hyperion_vault_platform::hardening::harden_process;
use hyperion_vault_server::server::check_keys;

use super::read_settings;

/// Test the KMS configuration and permissions.
///
/// Reads the server settings from the environment. Generates and unwraps a data key, checks that unwrapping fails with
/// the wrong context, and tests rewrapping. Former master keys are tested too, at Google Cloud and Azure only for unwrapping. Nothing is changed or stored. Exits with 0 if the server can run, even if
/// rewrapping is unavailable.
#[derive(Args)]
#[command(after_help = "Example:
  VAULT_KMS_KEY_ID=alias/hyperion-vault hyperion-vault kms check")]
pub struct CheckArgs {}

pub fn run(_: &CheckArgs) -> anyhow::Result<ExitCode> {
    // Harden the process before loading any secret.
    harden_process()?;
    let (settings, _) = read_settings(None)?;
    let checks = block_on(async { Ok(check_keys(settings.keys).await) })?;
    ignore_broken_pipe(report(&checks))?;
    let (required_failed, _) = failed(&checks);
    Ok(if required_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn report(checks: &[ProviderCheck]) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    for (index, check) in checks.iter().enumerate() {
        if checks.len() > 1 {
            let role = if index == 0 { "for new data keys" } else { "for existing data keys" };
            writeln!(out, "{}, {role}:", check.kind.as_str())?;
        }
        if let Some(caller) = &check.caller {
            writeln!(out, "Calling as {}", printable(caller))?;
        }
        report_steps(&mut out, &check.steps)?;
    }
    match failed(checks) {
        (true, _) => writeln!(out, "The server cannot run with these settings."),
        (false, true) => writeln!(out, "The server can run with these settings, but cannot rewrap."),
        (false, false) => writeln!(out, "The server can run and rewrap with these settings."),
    }
}

fn report_steps(out: &mut impl Write, steps: &[CheckStep]) -> std::io::Result<()> {
    for step in steps {
        let mark = match (&step.result, step.required) {
            (Ok(_), _) => "ok",
            (Err(_), true) => "FAILED",
            (Err(_), false) => "missing",
        };
        let line = format!(
            "{mark:<8} {:<28} {:>6.0} ms  {}",
            step.name,
            step.took.as_secs_f64() * 1e3,
            step.permission
        );
        writeln!(out, "{}", line.trim_end())?;
        match &step.result {
            Ok(found) => writeln!(out, "         {found}")?,
            Err(error) if step.required => writeln!(out, "         {error}")?,
            Err(error) => {
                let need = if step.is_advisory { "optional" } else { "needed only for rewrapping" };
                writeln!(out, "         {need}: {}", error.of_optional_operation())?;
            }
        }
    }
    Ok(())
}

/// Returns whether any required step failed, and whether any optional step did.
fn failed(checks: &[ProviderCheck]) -> (bool, bool) {
    let steps = || checks.iter().flat_map(|check| &check.steps).filter(|step| !step.is_advisory);
    let any = |required| steps().any(|step| step.required == required && step.result.is_err());
    (any(true), any(false))
}
