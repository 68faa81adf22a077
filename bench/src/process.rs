//! What a process has used, by `/proc`.

use std::fs;
use std::time::Duration;

use anyhow::Context;

pub(crate) const MIB: f64 = 1_048_576.0;
/// Time for a new process to release its startup memory.
pub(crate) const IDLE: Duration = Duration::from_secs(10);

/// Units of the times in `/proc/<pid>/stat`, in a second: `USER_HZ`, which Linux holds at this on all its platforms.
const TICKS_IN_A_SECOND: f64 = 100.0;

/// What processes have used since their start.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Usage {
    pub(crate) cpu_us: f64,
    /// Sent to the disk, in bytes.
    pub(crate) written: f64,
}

impl Usage {
    /// Of all these processes together.
    pub(crate) fn of(pids: &[u32]) -> anyhow::Result<Usage> {
        let mut all = Usage::default();
        for pid in pids {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("a measured process ended")?;
            let fields: Vec<&str> =
                stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
            let ticks = |at: usize| fields.get(at).and_then(|ticks| ticks.parse::<f64>().ok());
            let (user, system) = ticks(11).zip(ticks(12)).context("/proc/<pid>/stat has no times")?;
            all.cpu_us += (user + system) / TICKS_IN_A_SECOND * 1e6;
            all.written += field(*pid, "io", "write_bytes:")?;
        }
        Ok(all)
    }
}

/// Memory of its own, without what the kernel can read from its program and its files again, in bytes.
pub(crate) fn own_bytes(pid: u32) -> anyhow::Result<f64> {
    Ok(field(pid, "status", "RssAnon:")? * 1024.0)
}

/// Memory in use, in bytes.
pub(crate) fn resident_bytes(pid: u32) -> anyhow::Result<f64> {
    Ok(field(pid, "status", "VmRSS:")? * 1024.0)
}

fn field(pid: u32, file: &str, name: &str) -> anyhow::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).context("a measured process ended")?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    value.and_then(|value| value.parse().ok()).with_context(|| format!("/proc/{pid}/{file} has no {name}"))
}
