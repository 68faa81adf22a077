//! Reports results as a table and as JSON.

use std::io::Write;
use std::path::PathBuf;

use serde::Serialize;

use crate::aim::Verdict;
use crate::rounds::{NodeCost, Row, median};

/// The results of one part of the benchmark.
#[derive(Debug, Serialize)]
pub(crate) struct Part {
    name: String,
    rows: Vec<Row>,
    facts: Vec<Measurement>,
    aims: Vec<Verdict>,
}

/// A value that is measured once rather than in rounds.
#[derive(Debug, Serialize)]
pub(crate) struct Measurement {
    pub(crate) what: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
}

#[derive(Serialize)]
pub(crate) struct Report {
    #[serde(skip)]
    path: PathBuf,
    parts: Vec<Part>,
}

impl Part {
    pub(crate) fn new(name: &str, rows: Vec<Row>, aims: Vec<Verdict>) -> Part {
        Part { name: name.to_owned(), rows, facts: Vec::new(), aims }
    }

    pub(crate) fn with(self, facts: Vec<Measurement>) -> Part {
        Part { facts, ..self }
    }
}

impl Report {
    pub(crate) fn new(path: PathBuf) -> Report {
        Report { path, parts: Vec::new() }
    }

    /// Prints and saves a part at once, so that a later failure does not lose it.
    pub(crate) fn add(&mut self, part: Part) -> anyhow::Result<()> {
        print(&part)?;
        self.parts.push(part);
        Ok(std::fs::write(&self.path, serde_json::to_vec_pretty(self)?)?)
    }

    pub(crate) fn reaches_all_aims(&self) -> bool {
        self.parts.iter().flat_map(|part| &part.aims).all(|aim| aim.is_reached)
    }
}

fn print(part: &Part) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    let columns = ["per second", "lowest", "highest", "p50 µs", "p99 µs", "p99.9 µs", "CPU µs", "written B"];
    let columns = columns.map(|column| format!("{column:>12}")).concat();
    writeln!(out, "\n{:<44}{columns}", part.name.to_uppercase())?;
    for row in &part.rows {
        let (lowest, highest) = row.spread();
        let metrics = [
            row.median(|metrics| metrics.per_second),
            lowest,
            highest,
            row.median(|metrics| metrics.p50_us),
            row.median(|metrics| metrics.p99_us),
            row.median(|metrics| metrics.p999_us),
            row.median(|metrics| metrics.cpu_us),
            row.median(|metrics| metrics.written_bytes),
        ];
        writeln!(out, "{:<44}{}", row.name, metrics.map(|metric| format!("{metric:>12.0}")).concat())?;
    }
    print_node_costs(&part.rows, &mut out)?;
    for Measurement { what, value, unit } in &part.facts {
        writeln!(out, "{what:<64}{value:>9.2}  {unit}")?;
    }
    part.aims.iter().try_for_each(|aim| writeln!(out, "{aim}"))
}

fn print_node_costs(rows: &[Row], out: &mut impl Write) -> std::io::Result<()> {
    if rows.iter().flat_map(|row| &row.rounds).any(|round| round.leader.is_some()) {
        let columns = ["CPU µs", "written B", "entries/sync"].map(|column| format!("{column:>14}")).concat();
        writeln!(out, "\n{:<54}{columns}", "For each request, by node")?;
    }
    for row in rows {
        let leader = Vec::from_iter(row.rounds.iter().filter_map(|round| round.leader));
        let follower = Vec::from_iter(row.rounds.iter().filter_map(|round| round.follower));
        for (role, costs) in [("leader", leader), ("follower", follower)] {
            if !costs.is_empty() {
                let of = |metric: fn(&NodeCost) -> f64| median(costs.iter().map(metric).collect());
                let cpu_us = of(|cost| cost.cpu_us);
                let bytes = of(|cost| cost.written_bytes);
                let entries = of(|cost| cost.entries_per_sync);
                let name = format!("{}, {role}", row.name);
                writeln!(out, "{name:<54}{cpu_us:>14.0}{bytes:>14.0}{entries:>14.1}")?;
            }
        }
    }
    Ok(())
}
