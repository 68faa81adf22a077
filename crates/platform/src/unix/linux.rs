//! What Linux does differently from macOS.

use std::io;
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::param::page_size;
use rustix::process::{DumpableBehavior, Pid, Resource, Signal, getrlimit, set_dumpable_behavior};
use rustix_libc_wrappers::process::SignalExt;

const SHM_DIR: &str = "/dev/shm";
/// `TMPFS_MAGIC` of statfs(2).
const TMPFS: u32 = 0x0102_1994;
/// `MAX_ARG_STRLEN` of execve(2).
const VARIABLE_PAGES_MAX: usize = 32;
/// Arguments and variables may use a quarter of the stack limit, within these bounds.
const TOTAL_BYTES_MIN: usize = 128 * 1024;
const TOTAL_BYTES_MAX: usize = 6 * 1024 * 1024;

pub(super) const OWN_SIGNALS: [(Signal, &str, bool); 2] =
    [(Signal::POWER, "PWR", true), (Signal::STKFLT, "STKFLT", true)];

pub(super) fn real_time_signals() -> impl Iterator<Item = Signal> {
    (0..).map_while(Signal::rt)
}

/// Reads the `SigIgn` mask (proc(5)), where bit 0 is signal 1. Returns 0 if it is unavailable.
pub(super) fn ignored_signals() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    ignored.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok()).unwrap_or(0)
}

/// Lists child processes, including zombies (proc(5)). Empty if /proc is unavailable.
pub(super) fn children() -> Vec<Pid> {
    let threads = std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let lists = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok());
    let lists: String = lists.collect();
    lists.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect()
}

/// The limit for one variable, including its name, `=` and the terminating NUL.
#[must_use]
pub fn variable_bytes_max() -> usize {
    VARIABLE_PAGES_MAX * page_size()
}

/// The limit for all arguments and variables, including the pointers to them.
#[must_use]
pub fn environment_bytes_max() -> usize {
    let stack = getrlimit(Resource::Stack).current.and_then(|bytes| usize::try_from(bytes).ok());
    (stack.unwrap_or(usize::MAX) / 4).clamp(TOTAL_BYTES_MIN, TOTAL_BYTES_MAX)
}

pub(crate) fn hide_process() -> io::Result<()> {
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

pub(crate) fn memory_dir(chosen: Option<PathBuf>) -> io::Result<PathBuf> {
    let found = chosen.into_iter().chain([SHM_DIR.into()]).find(|folder| is_in_memory(folder));
    found.ok_or_else(|| io::Error::other(format!("neither XDG_RUNTIME_DIR nor {SHM_DIR} is a tmpfs")))
}

fn is_in_memory(folder: &Path) -> bool {
    rustix::fs::statfs(folder).is_ok_and(|system| u32::try_from(system.f_type) == Ok(TMPFS))
}

/// If standard input is a socket, returns the abstract address of its peer. Only Linux has such addresses.
#[must_use]
pub fn stdin_peer_name() -> Option<String> {
    let socket = io::stdin().as_fd().try_clone_to_owned().ok()?;
    let address = UnixStream::from(socket).peer_addr().ok()?;
    String::from_utf8(address.as_abstract_name()?.to_vec()).ok()
}
