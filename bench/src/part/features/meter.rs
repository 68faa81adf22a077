//! Measures a server's CPU time more finely than in ticks, and its peak memory during one case.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;
use std::{fmt, fs};

use anyhow::bail;
use tokio::time::sleep;

use crate::process::{MIB, Usage, anonymous_bytes, peak_resident_bytes, resident_bytes};

const IDLE_INTERVAL: Duration = Duration::from_millis(40);
const IDLE_CPU_MS_MAX: f64 = 1.0;
const IDLE_POLLS_MAX: u32 = 1_500;
/// User and system time are each rounded to 10 ms.
const TICK_ERROR_MS: f64 = 20.0;

/// The cost of one run. The client's figures are zero unless it is a command.
#[derive(Default, Clone, Copy)]
pub(super) struct Cost {
    pub(super) wall_ms: f64,
    pub(super) server_ms: f64,
    pub(super) client_ms: f64,
    pub(super) server_mib: f64,
    pub(super) client_mib: f64,
}

#[derive(Clone, Copy)]
pub(super) enum Metric {
    Wall,
    ServerCpu,
    ClientCpu,
    ServerMemory,
    ClientMemory,
}

impl Cost {
    pub(super) fn get(self, metric: Metric) -> f64 {
        match metric {
            Metric::Wall => self.wall_ms,
            Metric::ServerCpu => self.server_ms,
            Metric::ClientCpu => self.client_ms,
            Metric::ServerMemory => self.server_mib,
            Metric::ClientMemory => self.client_mib,
        }
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Metric::Wall => "Wall ms",
            Metric::ServerCpu => "Server CPU ms",
            Metric::ClientCpu => "CLI CPU ms",
            Metric::ServerMemory => "Server +MiB",
            Metric::ClientMemory => "CLI MiB",
        })
    }
}

/// Covers a server from idle to idle, including the work right after a response. A periodic flush may come later.
pub(super) struct Meter {
    start: CpuTime,
    anonymous_bytes: f64,
}

impl Meter {
    pub(super) async fn start(pid: u32) -> anyhow::Result<Meter> {
        wait_until_idle(pid).await?;
        // Resets `VmHWM`.
        fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
        Ok(Meter { start: CpuTime::read(pid)?, anonymous_bytes: anonymous_bytes(pid)? })
    }

    /// Returns the server's figures. The memory excludes the pages of the executable, which a first use loads.
    pub(super) async fn stop(self, runs: u32) -> anyhow::Result<Cost> {
        let pid = self.start.pid;
        let end = wait_until_idle(pid).await?;
        let mapped_bytes = resident_bytes(pid)? - anonymous_bytes(pid)?;
        let added_bytes = peak_resident_bytes(pid)? - mapped_bytes - self.anonymous_bytes;
        Ok(Cost {
            server_ms: end.ms_since(&self.start) / f64::from(runs),
            server_mib: added_bytes.max(0.0) / MIB,
            ..Cost::default()
        })
    }
}

/// Returns the CPU time at which the server became idle.
async fn wait_until_idle(pid: u32) -> anyhow::Result<CpuTime> {
    for _ in 0..IDLE_POLLS_MAX {
        let before = CpuTime::read(pid)?;
        sleep(IDLE_INTERVAL).await;
        if CpuTime::read(pid)?.ms_since(&before) < IDLE_CPU_MS_MAX {
            return Ok(before);
        }
    }
    bail!("the server is still busy after a minute")
}

struct CpuTime {
    pid: u32,
    thread_ns: BTreeMap<OsString, f64>,
    /// Is coarse, but includes the threads that have ended.
    process_us: f64,
}

impl CpuTime {
    fn read(pid: u32) -> anyhow::Result<CpuTime> {
        let threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten().filter_map(|thread| {
            let statistics = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name(), statistics.split(' ').next()?.parse().ok()?))
        });
        Ok(CpuTime { pid, thread_ns: threads.collect(), process_us: Usage::read(&[pid])?.cpu_us })
    }

    fn ms_since(&self, start: &CpuTime) -> f64 {
        let threads = self.thread_ns.iter().map(|(id, ns)| ns - start.thread_ns.get(id).unwrap_or(&0.0));
        let fine = threads.sum::<f64>() / 1e6;
        let coarse = (self.process_us - start.process_us) / 1e3;
        if coarse > fine + TICK_ERROR_MS { coarse } else { fine }
    }
}
