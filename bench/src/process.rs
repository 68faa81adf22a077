//! Reads process resource usage from `/proc`.

use std::fs;
use std::time::Duration;

use anyhow::Context;
use tokio::time::sleep;

pub(crate) const MIB: f64 = 1_048_576.0;
/// Time for a new process to release its startup memory.
pub(crate) const IDLE: Duration = Duration::from_secs(10);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(250);
const IDLE_POLLS_MAX: u32 = 240;

/// `USER_HZ`, the unit of CPU times in `/proc/<pid>/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// Cumulative resource usage since process start.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Usage {
    pub(crate) cpu_us: f64,
    /// Bytes written to disk.
    pub(crate) written: f64,
}

impl Usage {
    /// Sums the usage of the given processes.
    pub(crate) fn read(pids: &[u32]) -> anyhow::Result<Usage> {
        let mut all = Usage::default();
        for pid in pids {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat"))
                .context("cannot read the server's /proc entry")?;
            let fields: Vec<&str> =
                stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
            let ticks = |at: usize| fields.get(at).and_then(|ticks| ticks.parse::<f64>().ok());
            let (user, system) = ticks(11).zip(ticks(12)).context("/proc/<pid>/stat has no CPU times")?;
            all.cpu_us += (user + system) / TICKS_PER_SECOND * 1e6;
            all.written += field(*pid, "io", "write_bytes:")?;
        }
        Ok(all)
    }

    /// Returns the average number of cores in use since `before`.
    pub(crate) fn cores_since(self, before: Usage, elapsed: Duration) -> f64 {
        (self.cpu_us - before.cpu_us) / 1e6 / elapsed.as_secs_f64()
    }
}

/// Returns the resident memory that is not backed by a file.
pub(crate) fn anonymous_bytes(pid: u32) -> anyhow::Result<f64> {
    Ok(field(pid, "status", "RssAnon:")? * 1024.0)
}

/// Returns the resident set size.
pub(crate) fn resident_bytes(pid: u32) -> anyhow::Result<f64> {
    Ok(field(pid, "status", "VmRSS:")? * 1024.0)
}

/// Returns the largest resident set size since the process started.
pub(crate) fn peak_resident_bytes(pid: u32) -> anyhow::Result<f64> {
    Ok(field(pid, "status", "VmHWM:")? * 1024.0)
}

/// Waits until the processes have finished their flushes, and the requests that their clients abandoned.
pub(crate) async fn wait_until_idle(pids: &[u32]) -> anyhow::Result<()> {
    for _ in 0..IDLE_POLLS_MAX {
        let before = Usage::read(pids)?;
        sleep(IDLE_POLL_INTERVAL).await;
        let busy = Duration::from_secs_f64((Usage::read(pids)?.cpu_us - before.cpu_us) / 1e6);
        if busy < IDLE_POLL_INTERVAL / 5 {
            return Ok(());
        }
    }
    anyhow::bail!("the server is still busy a minute after the load ended")
}

fn field(pid: u32, file: &str, name: &str) -> anyhow::Result<f64> {
    let text =
        fs::read_to_string(format!("/proc/{pid}/{file}")).context("cannot read the server's /proc entry")?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    value.and_then(|value| value.parse().ok()).with_context(|| format!("/proc/{pid}/{file} has no {name}"))
}
