//! One server under the company's traffic, and what was measured on it.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::try_join;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::traffic::{Read, Traffic};
use super::{BACKUP, EXPIRY, FLOOR, QUIET};
use crate::aim::p99_us;
use crate::company::{Company, Host};
use crate::process::{IDLE, MIB, anonymous_bytes, wait_until_idle};
use crate::report::Measurement;
use crate::rounds::{Metrics, Row, Schedule};
use crate::vault_api::VaultApi;

const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Subject {
    pub(super) admin: VaultApi,
    pub(super) traffic: Traffic,
    name: &'static str,
    pid: u32,
    schedule: Schedule,
    phases: BTreeMap<&'static str, Phase>,
}

/// The rounds with one kind of maintenance, or with none.
struct Phase {
    row: Row,
    peak_bytes: f64,
    completed_tasks: u32,
}

impl Subject {
    pub(super) async fn prepare(
        (name, host): (&'static str, Host),
        (admin, pid): (VaultApi, u32),
        percent: u32,
        schedule: Schedule,
    ) -> anyhow::Result<Subject> {
        let traffic = Traffic::new(Company::create(&admin, host, percent).await?);
        sleep(IDLE).await;
        traffic.run(schedule.seconds, Read::Secret).await?;
        Ok(Subject { admin, traffic, name, pid, schedule, phases: BTreeMap::new() })
    }

    /// Measures one round of each.
    pub(super) async fn measure_quiet_and_backups(&mut self) -> anyhow::Result<()> {
        self.measure(QUIET, 1).await?;
        let admin = self.admin.clone();
        self.measure_during(BACKUP, async || admin.download("sys/storage/raft/snapshot").await).await
    }

    /// Repeats the task for a whole round, so that no idle time dilutes its effect.
    pub(super) async fn measure_during(
        &mut self,
        phase: &'static str,
        mut task: impl AsyncFnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let end = Instant::now() + Duration::from_secs(self.schedule.seconds.into());
        let repeat = async {
            let mut completed = 0;
            while Instant::now() < end {
                task().await?;
                completed += 1;
            }
            Ok(completed)
        };
        let ((), completed) = try_join(self.measure(phase, 1), repeat).await?;
        self.phase(phase).completed_tasks += completed;
        wait_until_idle(&[self.pid]).await
    }

    /// Measures all rounds without a break.
    pub(super) async fn measure_expiry(&mut self, begin: Instant) -> anyhow::Result<()> {
        sleep_until(begin).await;
        self.measure(EXPIRY, self.schedule.rounds).await
    }

    pub(super) async fn measure(&mut self, phase: &'static str, rounds: u32) -> anyhow::Result<()> {
        let seconds = self.schedule.seconds;
        let read = if phase == FLOOR { Read::Health } else { Read::Secret };
        let (mut times_us, peak_bytes) =
            with_peak_memory(self.pid, self.traffic.run(rounds * seconds, read)).await?;
        let phase = self.phase(phase);
        phase.peak_bytes = phase.peak_bytes.max(peak_bytes);
        let reads_per_round = times_us.len() / rounds as usize;
        for round in times_us.chunks_mut(reads_per_round) {
            round.sort_unstable_by(f64::total_cmp);
            phase.row.rounds.push(Metrics::of(round, seconds.into()));
        }
        Ok(())
    }

    fn phase(&mut self, name: &'static str) -> &mut Phase {
        let row = Row { name: format!("{}: reads, {name}", self.name), rounds: Vec::new() };
        self.phases.entry(name).or_insert(Phase { row, peak_bytes: 0.0, completed_tasks: 0 })
    }

    /// Returns NaN for a phase that was not measured.
    pub(super) fn p99(&self, phase: &str) -> f64 {
        self.phases.get(phase).map_or(f64::NAN, |phase| phase.row.median(p99_us))
    }

    pub(super) fn peak_bytes(&self) -> f64 {
        self.phases.values().map(|phase| phase.peak_bytes).fold(0.0, f64::max)
    }

    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
    pub(super) fn failures(&self) -> f64 {
        self.traffic.failures.load(Ordering::Relaxed) as f64
    }

    pub(super) fn into_results(self) -> (Vec<Row>, Vec<Measurement>) {
        let fact =
            |what: String, value, unit| Measurement { what: format!("{}: {what}", self.name), value, unit };
        let mut facts = vec![fact("failed requests".to_owned(), self.failures(), "")];
        for (name, phase) in &self.phases {
            facts.push(fact(format!("peak anonymous memory, {name}"), phase.peak_bytes / MIB, "MiB"));
            if phase.completed_tasks > 0 {
                facts.push(fact(format!("completed {name}"), phase.completed_tasks.into(), ""));
            }
        }
        (self.phases.into_values().map(|phase| phase.row).collect(), facts)
    }
}

/// Also returns the most anonymous memory that the process had during the work.
async fn with_peak_memory<T>(
    pid: u32,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, f64)> {
    let mut work = std::pin::pin!(work);
    let mut peak_bytes = 0.0_f64;
    loop {
        peak_bytes = peak_bytes.max(anonymous_bytes(pid)?);
        if let Ok(result) = timeout(MEMORY_POLL_INTERVAL, &mut work).await {
            return Ok((result?, peak_bytes));
        }
    }
}
