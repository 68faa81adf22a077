//! Linux and macOS.

mod capture;
pub(crate) mod command;
pub(crate) mod files;
mod job_control;
pub(crate) mod keyboard;
pub(crate) mod program;
mod session;
pub(crate) mod signals;
pub(crate) mod streams;
pub(crate) mod termination;
mod typing;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(target_os = "macos")]
use macos as system;
use rustix::process::{Resource, Rlimit, setrlimit};
pub use session::lead_session_if_asked;
pub use system::stdin_peer_name;
pub(crate) use system::{hide_process, memory_dir};

pub(crate) fn disable_core_dumps() -> io::Result<()> {
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
}

pub(crate) fn restart_without(names: &[OsString]) {
    let Ok(program) = std::env::current_exe() else { return };
    let mut arguments = std::env::args_os();
    let mut command = Command::new(program);
    command.arg0(arguments.next().unwrap_or_default()).args(arguments);
    for name in names {
        command.env_remove(name);
    }
    // The caller continues with the variables, and whatever reads them reports the problem.
    let _failure = command.exec();
}
