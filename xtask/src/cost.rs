//! Measures the elapsed time and the CPU time of work that runs other programs.

use std::time::Duration;

use crate::step::timed;

/// Linux reports CPU time to programs in hundredths of a second, whatever the kernel's own clock rate is.
const TICK: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) elapsed: Duration,
    /// The user and system time of this process and its descendants. A process counts once its parent has waited for it,
    /// so a daemon never does. Zero on systems other than Linux.
    pub(crate) cpu: Duration,
}

impl Cost {
    /// Returns the result and cost of `work`.
    pub(crate) fn of<T>(work: impl FnOnce() -> T) -> (T, Cost) {
        let before = cpu_time_so_far();
        let (result, elapsed) = timed(work);
        (result, Cost { elapsed, cpu: cpu_time_so_far().saturating_sub(before) })
    }

    pub(crate) fn total(costs: impl Iterator<Item = Cost>) -> Cost {
        costs.fold(Cost::default(), |sum, cost| Cost {
            elapsed: sum.elapsed + cost.elapsed,
            cpu: sum.cpu + cost.cpu,
        })
    }

    /// Formats the first line of a table whose other lines come from [`Cost::row`].
    pub(crate) fn heading(subject: &str) -> String {
        format!("     CPU   elapsed  {subject}")
    }

    pub(crate) fn row(self, name: &str) -> String {
        format!("{:>6.0} s  {:>6.0} s  {name}", self.cpu.as_secs_f64(), self.elapsed.as_secs_f64())
    }
}

fn cpu_time_so_far() -> Duration {
    let status = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    parse_cpu_time(&status).unwrap_or_default()
}

/// Adds `utime`, `stime`, `cutime` and `cstime`, which are fields 14 to 17 in proc_pid_stat(5).
fn parse_cpu_time(status: &str) -> Option<Duration> {
    // The second field is the program's name in parentheses, and may contain anything.
    let (_, from_third_field) = status.rsplit_once(") ")?;
    let ticks = from_third_field.split(' ').skip(11).take(4).map(|field| field.parse::<u32>().ok());
    Some(TICK * ticks.sum::<Option<u32>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_own_and_child_times() {
        let status = "42 (a) b) S 1 42 42 0 -1 4194304 90 80 70 60 1 20 300 4000 20 0 1 0 5";
        assert_eq!(parse_cpu_time(status), Some(Duration::from_millis(43_210)));
    }
}
