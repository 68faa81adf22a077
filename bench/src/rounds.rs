//! Runs benchmark cases in interleaved rounds.

use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::disk;
use crate::load::Load;
use crate::process::Usage;

/// The number of rounds and the duration of each measurement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Schedule {
    pub(crate) rounds: u32,
    pub(crate) seconds: u32,
}

/// A named workload.
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) work: Work,
}

pub(crate) enum Work {
    /// Appends to a file in this folder.
    Disk(PathBuf),
    Requests {
        load: Load,
        /// Concurrent load whose responses are not measured.
        background: Option<Box<Load>>,
        /// Processes whose CPU time and disk writes are counted.
        pids: Vec<u32>,
    },
}

/// The results of one case in one round.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Metrics {
    pub(crate) per_second: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
    /// CPU time per request, summed over all server processes.
    pub(crate) cpu_us: f64,
    /// Bytes written to disk per request.
    pub(crate) written_bytes: f64,
}

#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) rounds: Vec<Metrics>,
}

impl Row {
    /// Returns the median of a metric over all rounds.
    pub(crate) fn median(&self, metric: fn(&Metrics) -> f64) -> f64 {
        median(self.rounds.iter().map(metric).collect())
    }

    /// Returns the lowest and highest throughput.
    pub(crate) fn spread(&self) -> (f64, f64) {
        let rates = self.rounds.iter().map(|metrics| metrics.per_second);
        rates.fold((f64::INFINITY, 0.0), |(low, high), rate| (rate.min(low), rate.max(high)))
    }
}

/// Returns NaN if there are no values.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Runs every case once per round.
pub(crate) async fn measure(cases: &[Case], script: &str, schedule: Schedule) -> anyhow::Result<Vec<Row>> {
    let mut rows: Vec<Row> =
        cases.iter().map(|case| Row { name: case.name.clone(), rounds: Vec::new() }).collect();
    for round in 0..schedule.rounds {
        // Alternate the order, because one case's deferred writes slow down the next.
        let mut turns: Vec<_> = cases.iter().zip(&mut rows).collect();
        if round % 2 == 1 {
            turns.reverse();
        }
        for (case, row) in turns {
            row.rounds.push(case.run(script, round, schedule.seconds).await?);
        }
    }
    Ok(rows)
}

impl Case {
    /// Name of the disk baseline case.
    pub(crate) const DISK: &'static str = "append of 4 KiB, synced";

    pub(crate) fn disk(folder: &Path) -> Case {
        Case { name: Case::DISK.to_owned(), work: Work::Disk(folder.to_owned()) }
    }

    /// Creates a case named after the workload and the connection count.
    pub(crate) fn new(work: &str, load: Load, pids: Vec<u32>) -> Case {
        let name = format!("{work}, {}", load.connections);
        Case { name, work: Work::Requests { load, background: None, pids } }
    }

    /// Adds a concurrent background load.
    pub(crate) fn with_background(self, other: Load) -> Case {
        let work = match self.work {
            Work::Requests { load, pids, .. } => {
                Work::Requests { load, background: Some(Box::new(other)), pids }
            }
            disk @ Work::Disk(_) => disk,
        };
        Case { work, ..self }
    }

    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
    async fn run(&self, script: &str, round: u32, seconds: u32) -> anyhow::Result<Metrics> {
        match &self.work {
            Work::Disk(folder) => {
                let times = disk::append_times_us(folder, seconds)?;
                let at =
                    |permille: usize| times.get(times.len() * permille / 1_000).copied().unwrap_or(f64::NAN);
                let per_second = times.len() as f64 / f64::from(seconds);
                let written_bytes = disk::BLOCK_BYTES as f64;
                let (p50_us, p99_us, p999_us) = (at(500), at(990), at(999));
                Ok(Metrics { per_second, p50_us, p99_us, p999_us, cpu_us: 0.0, written_bytes })
            }
            Work::Requests { load, background, pids } => {
                let load = load.for_round(&self.name, round);
                let before = Usage::read(pids)?;
                let background =
                    background.as_ref().map(|background| background.for_round(&self.name, round));
                let background = async {
                    if let Some(background) = background {
                        background.run(script, seconds).await?;
                    }
                    anyhow::Ok(())
                };
                let (stats, _) = futures::future::try_join(load.run(script, seconds), background).await?;
                let (after, requests) = (Usage::read(pids)?, stats.requests as f64);
                Ok(Metrics {
                    per_second: requests / (stats.duration_us as f64 / 1e6),
                    p50_us: stats.p50_us,
                    p99_us: stats.p99_us,
                    p999_us: stats.p999_us,
                    cpu_us: (after.cpu_us - before.cpu_us) / requests,
                    written_bytes: (after.written - before.written) / requests,
                })
            }
        }
    }
}
