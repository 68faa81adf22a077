//! Runs the child in its own process group, so that its descendants can be terminated with it.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, kill_process, kill_process_group,
    test_kill_process_group, waitid, waitpgid, waitpid,
};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::sleep;

use super::capture::{Capture, Window};
use super::job_control::Terminal;
use super::session;
use super::system::children;
use super::typing::Typing;
use crate::captured::Captured;

/// Signals sent to the whole group. Others go only to the child, because they could kill descendants that do not handle
/// them.
pub const TERMINATION_SIGNALS: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::KILL];
/// Interval between checks for remaining processes in the group.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Program {
    /// The child, or the leader of its session, which stops and exits with it.
    child: Child,
    /// The PID of `child`.
    awaited: Pid,
    /// The child's PID, which is also its process group ID.
    id: Pid,
    /// The terminal that the child shares with this process.
    terminal: Option<Terminal>,
    /// Set while the child has a session of its own.
    typing: Option<Typing>,
    windows: Vec<Window>,
    /// Whether the child was in the foreground when it exited.
    had_terminal: bool,
    sigchld: unix::Signal,
}

impl Program {
    pub fn spawn(command: &mut Command) -> io::Result<Program> {
        let sigchld = unix::signal(SignalKind::child())?;
        let child = command.process_group(0).spawn()?;
        let id = pid(&child)?;
        let mut terminal = Terminal::controlling();
        if let Some(terminal) = terminal.as_mut().filter(|terminal| terminal.is_interactive()) {
            terminal.lend(id);
        }
        let windows = Vec::new();
        Ok(Program { child, awaited: id, id, terminal, typing: None, windows, had_terminal: false, sigchld })
    }

    /// Like [`Program::spawn`], and returns the child's output. The child sees a terminal wherever this process has one.
    pub fn spawn_captured(mut command: Command) -> io::Result<(Program, Vec<Captured>)> {
        let is_interactive = Terminal::controlling().is_some_and(|terminal| terminal.is_interactive());
        let Capture { output, error, captured, windows } = Capture::open(is_interactive)?;
        let Some(window) = windows.first().filter(|_| is_interactive) else {
            let program = Program::spawn(command.stdout(output).stderr(error))?;
            return Ok((Program { windows, ..program }, captured));
        };
        let sigchld = unix::signal(SignalKind::child())?;
        let typing = Some(Typing::start(window.master.try_clone()?)?);
        let (child, id) = session::spawn(command.as_std(), output, error)?;
        let awaited = pid(&child)?;
        Ok((
            Program { child, awaited, id, terminal: None, typing, windows, had_terminal: true, sigchld },
            captured,
        ))
    }

    /// Restores the terminal, once the captured output has been passed on.
    pub fn release_terminal(&mut self) {
        self.typing = None;
    }

    /// Waits for the child to exit. Cancel-safe.
    pub async fn ended(&mut self) -> io::Result<ExitStatus> {
        loop {
            tokio::select! {
                biased;
                status = self.child.wait() => {
                    self.had_terminal |= self.terminal.as_mut().is_some_and(Terminal::reclaim);
                    return status;
                }
                _ = self.sigchld.recv() => {
                    self.propagate_stop();
                    self.reap_orphans();
                }
            }
        }
    }

    pub fn had_terminal(&self) -> bool {
        self.had_terminal
    }

    /// Waits for the child and the rest of its process group to exit.
    pub async fn wait_for_group(&mut self) -> io::Result<ExitStatus> {
        let status = self.ended().await?;
        while self.group_is_alive() {
            sleep(POLL_INTERVAL).await;
        }
        Ok(status)
    }

    /// Checks without blocking whether the child has exited.
    pub fn has_exited(&mut self) -> io::Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    fn group_is_alive(&self) -> bool {
        // As PID 1 we inherit orphans, which remain in the group until reaped.
        while matches!(waitpgid(self.id, WaitOptions::NOHANG), Ok(Some(_))) {}
        test_kill_process_group(self.id).is_ok()
    }

    /// Sends a signal. It is not an error if the child has already exited.
    pub fn signal(&self, number: Signal) -> io::Result<()> {
        if number == Signal::WINCH {
            self.windows.iter().for_each(Window::copy_size);
        }
        let sent = match TERMINATION_SIGNALS.contains(&number) {
            true => kill_process_group(self.id, number),
            false if self.child.id().is_some() => kill_process(self.id, number),
            false => Ok(()),
        };
        match sent {
            Err(Errno::SRCH) => Ok(()),
            sent => Ok(sent?),
        }
    }

    /// As PID 1 we must reap orphans, or zombies would fill the process table.
    fn reap_orphans(&self) {
        for child in children().into_iter().filter(|child| *child != self.awaited) {
            let _ = waitpid(Some(child), WaitOptions::NOHANG);
        }
    }

    /// Ctrl-Z stops only the child's group, but the shell waits for this process, so it must stop too.
    fn propagate_stop(&mut self) {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        if !matches!(waitid(WaitId::Pid(self.awaited), options), Ok(Some(_))) {
            return;
        }
        if let Some(terminal) = &mut self.terminal {
            terminal.stop_with(self.id);
        } else if let Some(typing) = &self.typing {
            typing.suspend();
            self.windows.iter().for_each(Window::copy_size);
            let _ = kill_process(self.awaited, Signal::CONT);
        }
    }
}

fn pid(child: &Child) -> io::Result<Pid> {
    let id = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    id.ok_or_else(|| io::Error::other("the child process has no PID"))
}
