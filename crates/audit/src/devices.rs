//! Copies the log to audit devices. Each device has a thread that follows the log's files, so the writer does nothing
//! for it, and a device that has failed continues where it stopped.

mod file;
mod follower;
mod tail;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use hyperion_vault_core::audit_device::{AuditDevice, Sink};

use self::follower::{End, Follower, Output, Progress};
use crate::AuditLog;
use crate::segment::with_suffix;
use crate::stdout_copy::StdoutCopy;

/// A device is reported if it has not been up to date for this long.
const LAG_MS_MAX: u64 = 10_000;
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why a device lacks records.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeviceFault {
    #[error("cannot be written: {0}")]
    Failing(String),
    #[error("is blocked or too slow, and is {0} records behind")]
    Lagging(u64),
    #[error("has permanently missed {0} records")]
    Missed(u64),
}

pub(super) struct Devices {
    running: BTreeMap<u64, Running>,
    /// The last record when the log was opened.
    opened_at: u64,
    /// A new device starts after this record, which is older than the device.
    new_after: u64,
    /// Has a clone for each device that is being enabled through this node.
    expected: Arc<()>,
    /// Whether the stored devices have been read since the log was opened.
    are_known: bool,
    stdout: Option<Arc<StdoutCopy>>,
}

struct Running {
    name: String,
    progress: Arc<Progress>,
    thread: JoinHandle<()>,
}

impl Running {
    fn end(&self, end: End) {
        self.progress.end.get_or_init(|| end);
        self.thread.thread().unpark();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.end(End::Closed);
    }
}

impl Devices {
    pub(super) fn after(seq: u64) -> Devices {
        Devices {
            running: BTreeMap::new(),
            opened_at: seq,
            new_after: seq,
            expected: Arc::default(),
            are_known: false,
            stdout: None,
        }
    }
}

impl AuditLog {
    /// Checks that this node may and can write to `sink`, and creates its file.
    pub async fn check_sink(&self, sink: &Sink) -> io::Result<()> {
        let Sink::File { path, is_group_readable } = sink.clone() else { return Ok(()) };
        let config = self.config().clone();
        let opening =
            tokio::task::spawn_blocking(move || file::open(&config, &path, is_group_readable).map(drop));
        tokio::time::timeout(CHECK_TIMEOUT, opening).await?.map_err(io::Error::other)?
    }

    /// A device that appears before the guard is dropped gets every record from now on.
    #[must_use]
    pub fn expect_device(&self) -> impl Send + use<> {
        Arc::clone(&self.devices.lock().expected)
    }

    /// Starts and stops copies so that they match the devices that `read` returns with their names. It runs under a
    /// lock, so an older list never replaces a newer one. Unless the list `is_current`, a device that appears later also
    /// gets the records written until now.
    pub fn set_devices(
        &self,
        is_current: bool,
        read: impl FnOnce() -> io::Result<Vec<(String, AuditDevice)>>,
    ) -> io::Result<()> {
        if !self.config().runs_devices {
            return Ok(());
        }
        let mut devices = self.devices.lock();
        let head = self.head();
        let wanted = read()?;
        devices.running.retain(|id, running| {
            let is_wanted = wanted.iter().any(|(_, device)| device.id == *id);
            if !is_wanted {
                running.end(End::Disabled(head.seq));
            }
            is_wanted
        });
        for (name, device) in wanted {
            if !devices.running.contains_key(&device.id) {
                self.start_device(&mut devices, name, device)?;
            }
        }
        devices.are_known = true;
        if is_current && Arc::strong_count(&devices.expected) == 1 {
            devices.new_after = head.seq;
        }
        Ok(())
    }

    fn start_device(&self, devices: &mut Devices, name: String, device: AuditDevice) -> io::Result<()> {
        let output = match device.sink {
            Sink::Discard => return Ok(()),
            Sink::File { path, is_group_readable } => Output::File { path, is_group_readable },
            Sink::Stdout if self.config().is_forwarded => {
                Output::Forwarded { dropped: self.stats().stdout_dropped }
            }
            Sink::Stdout => {
                let stdout = devices.stdout.take().map_or_else(|| StdoutCopy::start().map(Arc::new), Ok)?;
                devices.stdout = Some(Arc::clone(&stdout));
                Output::Stdout(stdout)
            }
        };
        let progress = Arc::new(Progress::new(devices.new_after, self.clock.now()));
        let follower = Follower {
            name: name.clone(),
            output,
            config: self.config().clone(),
            position_file: with_suffix(self.path(), &format!(".device-{:016x}", device.id)),
            shared: Arc::clone(&self.shared),
            clock: Arc::clone(&self.clock),
            progress: Arc::clone(&progress),
        };
        let opened_at = devices.opened_at;
        let thread =
            thread::Builder::new().name("audit-device".to_owned()).spawn(move || follower.run(opened_at))?;
        devices.running.insert(device.id, Running { name, progress, thread });
        Ok(())
    }

    /// Whether every device has been tried since the log was opened. Until then, the absence of faults means nothing.
    #[must_use]
    pub fn has_tried_devices(&self) -> bool {
        let devices = self.devices.lock();
        (devices.are_known || !self.config().runs_devices)
            && devices.running.values().all(|running| running.progress.status.lock().is_tried)
    }

    /// Returns the devices that lack records, with their names.
    #[must_use]
    pub fn device_faults(&self) -> Vec<(String, DeviceFault)> {
        let devices = self.devices.lock();
        let faults = devices.running.values().filter_map(|running| {
            let status = running.progress.status.lock().clone();
            let behind = self.head().seq.saturating_sub(status.position.seq);
            let fault = match status.error {
                Some(error) => DeviceFault::Failing(error),
                None if behind > 0 && self.clock.now().ms_since(status.current_at) > LAG_MS_MAX => {
                    DeviceFault::Lagging(behind)
                }
                None if status.position.missed > 0 => DeviceFault::Missed(status.position.missed),
                None => return None,
            };
            Some((running.name.clone(), fault))
        });
        faults.collect()
    }

    /// Waits briefly for the devices to get the last records. They get any others after the next start.
    pub(super) async fn close_devices(&self) {
        let running = std::mem::take(&mut self.devices.lock().running);
        if running.is_empty() {
            return;
        }
        running.values().for_each(|device| device.end(End::Closed));
        let ended = async {
            while !running.values().all(|device| device.thread.is_finished()) {
                tokio::time::sleep(CLOSE_POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, ended).await.is_err() {
            tracing::warn!("an audit device is behind, and gets its remaining records after the next start");
        }
    }
}
