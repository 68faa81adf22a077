//! Linux and macOS.

pub(crate) mod command;
pub(crate) mod files;
mod job_control;
pub(crate) mod program;
pub(crate) mod signals;
pub(crate) mod streams;
pub(crate) mod termination;

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;

use std::io;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(target_os = "macos")]
use macos as system;
use rustix::process::{Resource, Rlimit, setrlimit};
pub use system::stdin_peer_name;
pub(crate) use system::{hide_process, memory_dir};

pub(crate) fn disable_core_dumps() -> io::Result<()> {
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
}
