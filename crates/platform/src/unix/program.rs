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

use super::job_control::Terminal;
use super::system::children;

/// Signals sent to the whole group. Others go only to the child, because they could kill descendants that do not handle
/// them.
pub const TERMINATION_SIGNALS: [Signal; 4] = [Signal::TERM, Signal::INT, Signal::QUIT, Signal::KILL];
/// Interval between checks for remaining processes in the group.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Program {
    child: Child,
    /// The child's PID, which is also its process group ID.
    id: Pid,
    terminal: Option<Terminal>,
    /// Whether the child was in the foreground when it exited.
    had_terminal: bool,
    sigchld: unix::Signal,
}

impl Program {
    pub fn spawn(command: &mut Command) -> io::Result<Program> {
        let sigchld = unix::signal(SignalKind::child())?;
        let child = command.process_group(0).spawn()?;
        let id = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        let id = id.ok_or_else(|| io::Error::other("the child process has no PID"))?;
        let mut terminal = Terminal::controlling();
        if let Some(terminal) = terminal.as_mut().filter(|terminal| terminal.is_interactive()) {
            terminal.lend(id);
        }
        Ok(Program { child, id, terminal, had_terminal: false, sigchld })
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
        for child in children().into_iter().filter(|child| *child != self.id) {
            let _ = waitpid(Some(child), WaitOptions::NOHANG);
        }
    }

    /// Ctrl-Z stops only the child's group, but the shell waits for this process, so it must stop too.
    fn propagate_stop(&mut self) {
        let Some(terminal) = &mut self.terminal else { return };
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        if matches!(waitid(WaitId::Pid(self.id), options), Ok(Some(_))) {
            terminal.stop_with(self.id);
        }
    }
}
