//! Starts and stops the program.

use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context;
use hyperion_vault_platform::process::{self, ForwardedSignals, Program, Signal, TERMINATION_SIGNALS};
use tokio::process::Command;
use tokio::time::sleep;

use super::{RunArgs, aws};
use crate::failure::SpawnError;
use crate::remote::CREDENTIAL_VARIABLES;
use crate::sources::{Value, has_leased_aws_keys};

pub(super) const WAIT_FAILED: &str = "failed to wait for the program";

pub(super) async fn spawn(args: &RunArgs, environment: &[Value]) -> anyhow::Result<Program> {
    let (program, rest) = args.program.split_first().context("no program specified")?;
    let mut command = Command::from(process::command(program));
    command.args(rest);
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    for Value { name, bytes, .. } in environment {
        command.env(name, process::variable_value(bytes)?);
    }
    if has_leased_aws_keys(environment) {
        aws::prefer_leased_keys(&mut command, environment).await;
    }
    Program::spawn(&mut command).map_err(SpawnError).with_context(|| program.to_string_lossy().into_owned())
}

/// Restarts the program with a new environment, unless it already exited or a termination signal arrives meanwhile.
pub(super) async fn restart(
    program: &mut Program,
    args: &RunArgs,
    environment: &[Value],
    signals: &mut ForwardedSignals,
) -> anyhow::Result<Option<ExitStatus>> {
    if program.has_exited().context(WAIT_FAILED)? {
        return Ok(None);
    }
    send(program, Signal::TERM)?;
    let mut is_terminating = false;
    let mut stop_timeout = std::pin::pin!(sleep(Duration::from_secs(args.stop_timeout)));
    let status = loop {
        tokio::select! {
            biased;
            status = program.wait_for_group() => break status.context(WAIT_FAILED)?,
            number = signals.next() => {
                is_terminating |= TERMINATION_SIGNALS.contains(&number);
                send(program, number)?;
            }
            () = &mut stop_timeout => {
                send(program, Signal::KILL)?;
                break program.ended().await.context(WAIT_FAILED)?;
            }
        }
    };
    if is_terminating {
        return Ok(Some(status));
    }
    *program = spawn(args, environment).await?;
    Ok(None)
}

pub(super) fn send(program: &Program, number: Signal) -> anyhow::Result<()> {
    program.signal(number).context("failed to signal the program")
}
