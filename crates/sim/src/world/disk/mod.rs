//! A machine's disk and page cache. Unsynced writes survive the death of a process, but not a power loss.

mod file;
mod mount;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

pub(crate) use self::file::File;
pub(crate) use self::mount::Mount;
use super::process::Process;
use super::random::Random;

pub(crate) type SharedFile = Arc<Mutex<File>>;
type Directory = BTreeMap<PathBuf, SharedFile>;

#[derive(Default)]
pub(crate) struct Drive {
    pub(crate) log: SharedFile,
    pub(crate) mark: SharedFile,
    pub(crate) state: SharedFile,
    pub(crate) snapshots: Directory,
    /// The snapshot directory before each of its unsynced changes.
    earlier_snapshots: Vec<Directory>,
    is_suspect: bool,
    /// Only the first is armed.
    pub(crate) traps: VecDeque<Trap>,
    /// Whether the current process has received an I/O error.
    pub(crate) has_failed: bool,
    /// Whether the files were ever damaged.
    pub(crate) is_damaged: bool,
    /// Whether a row was damaged under the current process.
    pub(crate) has_damaged_row: bool,
    /// The next successful start must find the log complete up to this index.
    pub(crate) required_index: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    Sync,
}

/// A failure that replaces a future disk access.
pub(crate) struct Trap {
    pub(crate) access: Access,
    /// Accesses of that kind that still succeed.
    pub(crate) skip: u64,
    pub(crate) failure: Failure,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Failure {
    Error,
    Kill,
    PowerLoss,
}

impl Drive {
    pub(crate) fn files(&self) -> Vec<SharedFile> {
        [&self.log, &self.mark, &self.state].into_iter().chain(self.snapshots.values()).cloned().collect()
    }

    pub(crate) fn lose_power(&mut self, random: &Random) {
        let mut versions = std::mem::take(&mut self.earlier_snapshots);
        versions.push(self.snapshots.clone());
        self.snapshots = random.pick(&versions);
        for file in self.files() {
            file.lock().lose_power(random, random.pick(&[100, 50, 50, 10]));
        }
    }

    /// Makes everything durable, as the kernel does after a while.
    pub(crate) fn write_back(&mut self) {
        self.earlier_snapshots.clear();
        self.files().iter().for_each(|file| file.lock().sync());
    }

    pub(crate) fn erase(&mut self) {
        *self = Drive { has_failed: self.has_failed, ..Drive::default() };
    }

    /// Whether an injected fault justifies a halt, a refused start or an internal error.
    pub(crate) fn is_faulty(&self) -> bool {
        self.has_failed || self.is_damaged
    }

    fn change_snapshots(&mut self) -> &mut Directory {
        self.earlier_snapshots.push(self.snapshots.clone());
        &mut self.snapshots
    }

    fn admit(&mut self, process: &Process, access: Access) -> io::Result<()> {
        if !process.is_alive() {
            return Err(io::Error::other("the process is dead"));
        }
        let Some(trap) = self.traps.front_mut().filter(|trap| trap.access == access) else { return Ok(()) };
        if trap.skip > 0 {
            trap.skip -= 1;
            return Ok(());
        }
        let failure = trap.failure;
        self.traps.pop_front();
        process.world.trace.event(&format!("disk: {failure:?} at {access:?}"), process.node_id);
        match failure {
            Failure::Error => self.has_failed = true,
            Failure::Kill => process.kill(),
            Failure::PowerLoss => {
                process.kill();
                self.lose_power(&process.world.random);
            }
        }
        Err(io::Error::other("injected I/O error"))
    }
}
