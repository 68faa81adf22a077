//! Runs the child in a job object, so that its descendants end with it, and with this process.

use std::io;
use std::process::ExitStatus;

use parking_lot::Mutex;
use tokio::process::{Child, Command};
use win32job::{ExtendedLimitInfo, Job};

use super::signals::Signal;
use crate::captured::{Captured, Stream};

pub const TERMINATION_SIGNALS: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::KILL];

pub struct Program {
    child: Child,
    /// Closing the job terminates its processes.
    job: Mutex<Option<Job>>,
}

impl Program {
    pub fn spawn(command: &mut Command) -> io::Result<Program> {
        let job = Job::create_with_limit_info(ExtendedLimitInfo::new().limit_kill_on_job_close())?;
        let mut child = command.kill_on_drop(true).spawn()?;
        let handle = child.raw_handle().ok_or_else(|| io::Error::other("the child process has no handle"))?;
        if let Err(error) = job.assign_process(handle as isize)
            && child.try_wait()?.is_none()
        {
            return Err(error.into());
        }
        Ok(Program { child, job: Mutex::new(Some(job)) })
    }

    /// Like [`Program::spawn`], with pipes as the child's output.
    pub fn spawn_captured(mut command: Command) -> io::Result<(Program, Vec<Captured>)> {
        let (output, output_end) = io::pipe()?;
        let (error, error_end) = io::pipe()?;
        let program = Program::spawn(command.stdout(output_end).stderr(error_end))?;
        let captured = vec![
            Captured { source: Box::new(output), destination: Stream::Output },
            Captured { source: Box::new(error), destination: Stream::Error },
        ];
        Ok((program, captured))
    }

    /// The child shares the console, so there is nothing to restore.
    pub fn release_terminal(&mut self) {}

    pub async fn ended(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// The child shares the console instead of taking it over.
    pub fn had_terminal(&self) -> bool {
        false
    }

    pub async fn wait_for_group(&mut self) -> io::Result<ExitStatus> {
        self.ended().await
    }

    pub fn has_exited(&mut self) -> io::Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    /// The console delivers Ctrl-C itself. There is no way to ask a process to exit, so `TERM` acts as `KILL`.
    pub fn signal(&self, number: Signal) -> io::Result<()> {
        if number != Signal::INT {
            self.job.lock().take();
        }
        Ok(())
    }
}
