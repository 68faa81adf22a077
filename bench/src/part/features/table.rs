//! Formats the results as Markdown, and judges their growth.

use super::case::{Case, Step};
use super::meter::Cost;
use super::meter::Metric::{self, ClientCpu, ClientMemory, ServerCpu, ServerMemory, Wall};
use crate::aim::Verdict;

/// The columns, each with the amount by which noise can raise it.
const METRICS: [(Metric, f64); 5] =
    [(Wall, 20.0), (ServerCpu, 3.0), (ClientCpu, 5.0), (ServerMemory, 16.0), (ClientMemory, 4.0)];
/// Twice that of the input.
const GROWTH_MAX: f64 = 20.0;
/// For a job that stays the same.
const CONSTANT_GROWTH_MAX: f64 = 3.0;

#[derive(Clone, Copy)]
pub(super) struct Row {
    /// Describes the usual input.
    pub(super) input: &'static str,
    pub(super) case: Case,
    /// Whether the row is only there for comparison.
    pub(super) is_baseline: bool,
    /// For the usual and the tenfold input.
    pub(super) costs: [Cost; 2],
}

impl Row {
    pub(super) fn values(&self, metric: Metric) -> [f64; 2] {
        self.costs.map(|cost| cost.get(metric))
    }

    fn line(&self) -> String {
        let is_command = matches!(self.case.step, Step::Cli(_));
        let cells = METRICS.map(|(metric, _)| match metric {
            ClientCpu | ClientMemory if !is_command => String::new(),
            ServerMemory | ClientMemory => self.values(metric).map(|mib| format!("{mib:.0}")).join(" → "),
            _ => self.values(metric).map(milliseconds).join(" → "),
        });
        let [usual, tenfold] = self.costs.map(|cost| cost.server_ms + cost.client_ms);
        let mark = if self.case.is_constant { " †" } else { "" };
        let Row { case, .. } = self;
        format!(
            "| {}{mark} | {} | {} | {:.1} |\n",
            case.name,
            case.interface(),
            cells.join(" | "),
            tenfold / usual
        )
    }

    fn growth(&self, metric: Metric, noise: f64) -> Verdict {
        let [usual, tenfold] = self.values(metric);
        let growth_max = if self.case.is_constant { CONSTANT_GROWTH_MAX } else { GROWTH_MAX };
        Verdict::at_most(&format!("{}, 10×: {metric}", self.case), tenfold, usual * growth_max + noise)
    }
}

fn milliseconds(value: f64) -> String {
    let decimals = [1.0, 10.0].into_iter().filter(|limit| value < *limit).count();
    format!("{value:.decimals$}")
}

pub(super) fn markdown(rows: &[Row]) -> String {
    let titles = METRICS.map(|(metric, _)| metric.to_string()).join(" | ");
    let mut table =
        format!("| Feature | Interface | {titles} | CPU growth |\n|---|---|{}\n", "--:|".repeat(6));
    let mut input = "";
    for row in rows {
        if row.input != input {
            input = row.input;
            table += &format!("| **{input}** |{}\n", " |".repeat(7));
        }
        table += &row.line();
    }
    table
}

/// Returns the figures that grow too fast, and their number.
pub(super) fn growth_verdicts(rows: &[Row]) -> Vec<Verdict> {
    let own = rows.iter().filter(|row| !row.is_baseline);
    let all = own.flat_map(|row| METRICS.map(|(metric, noise)| row.growth(metric, noise)));
    let mut missed = Vec::from_iter(all.filter(|verdict| !verdict.is_reached));
    let count = u32::try_from(missed.len()).map_or(f64::INFINITY, f64::from);
    missed.push(Verdict::at_most("figures that grow faster than their job", count, 0.0));
    missed
}
