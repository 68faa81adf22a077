//! Gives an interactive child a pseudo-terminal as its controlling terminal, which shells and editors need.
//!
//! A second process of this executable leads the new session, and starts the child in a group of its own. If the child
//! were the leader, the kernel would ignore Ctrl-Z, and hang up on its descendants when it exits.

use std::ffi::OsString;
use std::io::{self, Read, stdin, stdout};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Command, ExitCode, ExitStatus};

use rustix::io::{Errno, retry_on_intr};
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, ioctl_tiocsctty, kill_process, kill_process_group, setsid, waitpid,
};
use rustix::termios::tcsetpgrp;
use tokio::process::Child;

use super::streams::from_background;
use super::termination::Termination;

/// The leader's `argv[0]`.
const LEADER_NAME: &str = "hyperion-vault-terminal";
/// Linux can still start an executable that an upgrade has replaced.
const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// Returns the leader, which stops and exits when the child does, and the child's PID.
pub(super) fn spawn(program: &Command, terminal: OwnedFd, error: OwnedFd) -> io::Result<(Child, Pid)> {
    let executable = std::env::current_exe().ok().filter(|path| path.exists());
    let mut command =
        tokio::process::Command::new(executable.unwrap_or_else(|| PathBuf::from(OWN_EXECUTABLE)));
    command.arg0(LEADER_NAME).arg(program.get_program()).args(program.get_args());
    for (name, value) in program.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    // The leader reports the PID, or a negated error number, through the pipe in place of its standard input.
    let (mut reports, report_end) = io::pipe()?;
    let leader = command.stdin(report_end).stdout(terminal).stderr(error).spawn()?;
    drop(command);
    let mut report = [0; 4];
    reports.read_exact(&mut report).map_err(|_| io::Error::other("failed to start a terminal session"))?;
    let report = i32::from_ne_bytes(report);
    let id = Pid::from_raw(report.max(0)).ok_or_else(|| io::Error::from_raw_os_error(-report))?;
    Ok((leader, id))
}

/// Returns `None` unless this process was started to lead a session. `main` must call it first.
#[must_use]
pub fn lead_session_if_asked() -> Option<ExitCode> {
    let mut arguments = std::env::args_os();
    arguments.next().filter(|name| name == LEADER_NAME)?;
    let started = start(arguments);
    let report = match &started {
        Ok(id) => id.as_raw_nonzero().get(),
        Err(error) => -error.raw_os_error().unwrap_or(Errno::INVAL.raw_os_error()),
    };
    // If the parent is gone, so is the terminal, and the child is hung up on.
    let _ = rustix::io::write(stdin(), &report.to_ne_bytes());
    Some(
        started
            .and_then(supervise)
            .map_or(ExitCode::FAILURE, |status| Termination::from_status(status, false).propagate()),
    )
}

fn start(mut arguments: impl Iterator<Item = OsString>) -> io::Result<Pid> {
    setsid()?;
    ioctl_tiocsctty(stdout())?;
    let mut command = Command::new(arguments.next().unwrap_or_default());
    command.args(arguments).stdin(stdout().as_fd().try_clone_to_owned()?).process_group(0);
    let id = Pid::from_child(&command.spawn()?);
    // A child that has already exited needs no terminal.
    let _ = tcsetpgrp(stdout(), id);
    Ok(id)
}

fn supervise(id: Pid) -> io::Result<ExitStatus> {
    loop {
        let Some((_, status)) = retry_on_intr(|| waitpid(Some(id), WaitOptions::UNTRACED))? else { continue };
        let Some(signal) = status.stopping_signal() else {
            // When a leader exits, the foreground group gets SIGHUP.
            let _ = from_background(|| tcsetpgrp(stdout(), getpid()));
            return Ok(ExitStatus::from_raw(status.as_raw()));
        };
        // These stop a child that used the terminal before it was moved to the foreground.
        if [Signal::TTIN.as_raw(), Signal::TTOU.as_raw()].contains(&signal) {
            let _ = from_background(|| tcsetpgrp(stdout(), id));
        } else {
            kill_process(getpid(), Signal::STOP)?;
        }
        let _ = kill_process_group(id, Signal::CONT);
    }
}
