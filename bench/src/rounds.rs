//! Runs benchmark cases in interleaved rounds.

mod nodes;

use std::path::{Path, PathBuf};

use anyhow::ensure;
use serde::Serialize;
use tokio::time::Instant;

pub(crate) use self::nodes::{Node, NodeCost};
use crate::clients::Clients;
use crate::disk;
use crate::load::{Load, LoadStats};
use crate::process::{Usage, wait_until_idle};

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
    Clients {
        clients: Clients,
        pids: Vec<u32>,
    },
    Requests {
        load: Load,
        /// Concurrent load whose responses are not measured.
        background: Option<Box<Load>>,
        /// Processes whose CPU time and disk writes are counted.
        pids: Vec<u32>,
        /// Nodes whose costs are also reported separately.
        nodes: Vec<Node>,
    },
}

/// The results of one case in one round.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(crate) struct Metrics {
    pub(crate) per_second: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
    /// CPU time per request, summed over all server processes.
    pub(crate) cpu_us: f64,
    /// Bytes written to disk per request.
    pub(crate) written_bytes: f64,
    pub(crate) leader: Option<NodeCost>,
    pub(crate) follower: Option<NodeCost>,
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
            let metrics = case.run(script, round, schedule.seconds).await?;
            ensure!(metrics.per_second > 0.0, "{}: no request finished in time; raise --seconds", case.name);
            row.rounds.push(metrics);
        }
    }
    Ok(rows)
}

/// Runs every case briefly and discards the results.
pub(crate) async fn warm_up(cases: &[Case], script: &str) -> anyhow::Result<()> {
    for case in cases {
        case.run(script, u32::MAX, 1).await?;
    }
    Ok(())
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
        Case { name, work: Work::Requests { load, background: None, pids, nodes: Vec::new() } }
    }

    pub(crate) fn clients(name: String, clients: Clients, pids: Vec<u32>) -> Case {
        Case { name, work: Work::Clients { clients, pids } }
    }

    /// Adds a concurrent background load.
    pub(crate) fn with_background(self, other: Load) -> Case {
        let work = match self.work {
            Work::Requests { load, pids, nodes, .. } => {
                Work::Requests { load, background: Some(Box::new(other)), pids, nodes }
            }
            work @ (Work::Disk(_) | Work::Clients { .. }) => work,
        };
        Case { work, ..self }
    }

    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
    async fn run(&self, script: &str, round: u32, seconds: u32) -> anyhow::Result<Metrics> {
        match &self.work {
            Work::Disk(folder) => {
                let metrics = Metrics::of(&disk::append_times_us(folder, seconds)?, seconds.into());
                Ok(Metrics { written_bytes: disk::BLOCK_BYTES as f64, ..metrics })
            }
            Work::Clients { clients, pids } => {
                let prepared = clients.prepare().await?;
                let before = Usage::read(pids)?;
                let start = Instant::now();
                let times = prepared.run(seconds).await?;
                let metrics = Metrics::of(&times, start.elapsed().as_secs_f64());
                Ok(metrics.with_usage(before, Usage::read(pids)?, times.len() as f64))
            }
            Work::Requests { load, background, pids, nodes } => {
                let load = load.for_round(&self.name, round);
                let nodes_before = nodes::totals(nodes).await?;
                let before = Usage::read(pids)?;
                let other = async {
                    if let Some(background) = background {
                        background.for_round(&self.name, round).run(script, seconds).await?;
                    }
                    anyhow::Ok(())
                };
                let (stats, ()) = futures::future::try_join(load.run(script, seconds), other).await?;
                let requests = stats.requests as f64;
                // Otherwise the next case, which may measure another server, would pay for the remaining work.
                wait_until_idle(pids).await?;
                nodes::wait_for_flush(nodes, &nodes_before, requests).await?;
                let metrics = Metrics::from(stats).with_usage(before, Usage::read(pids)?, requests);
                let [leader, follower] = nodes::costs(&nodes_before, &nodes::totals(nodes).await?, requests);
                Ok(Metrics { leader, follower, ..metrics })
            }
        }
    }
}

impl From<LoadStats> for Metrics {
    fn from(LoadStats { requests, duration_us, p50_us, p99_us, p999_us, .. }: LoadStats) -> Metrics {
        let per_second = requests as f64 / (duration_us as f64 / 1e6);
        Metrics { per_second, p50_us, p99_us, p999_us, ..Metrics::default() }
    }
}

impl Metrics {
    /// `times_us` must be sorted.
    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
    pub(crate) fn of(times_us: &[f64], seconds: f64) -> Metrics {
        let at =
            |permille: usize| times_us.get(times_us.len() * permille / 1_000).copied().unwrap_or(f64::NAN);
        let per_second = times_us.len() as f64 / seconds;
        Metrics { per_second, p50_us: at(500), p99_us: at(990), p999_us: at(999), ..Metrics::default() }
    }

    pub(crate) fn with_usage(self, before: Usage, after: Usage, requests: f64) -> Metrics {
        let cpu_us = after.cpu_us - before.cpu_us;
        let written = after.written - before.written;
        Metrics { cpu_us: cpu_us / requests, written_bytes: written / requests, ..self }
    }
}
