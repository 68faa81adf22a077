//! Performance targets. Most are ratios within one run, which reduces their dependence on the machine's speed.

use std::fmt;

use serde::Serialize;

use crate::rounds::{Metrics, Row};

/// Selects a median by case name and metric.
pub(crate) type Median = (&'static str, fn(&Metrics) -> f64);

/// A measured value compared with its target.
#[derive(Debug, Serialize)]
pub(crate) struct Verdict {
    what: String,
    value: f64,
    bound: Bound,
    pub(crate) is_reached: bool,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

pub(crate) fn per_second(metrics: &Metrics) -> f64 {
    metrics.per_second
}

pub(crate) fn p50_us(metrics: &Metrics) -> f64 {
    metrics.p50_us
}

pub(crate) fn p99_us(metrics: &Metrics) -> f64 {
    metrics.p99_us
}

pub(crate) fn p999_us(metrics: &Metrics) -> f64 {
    metrics.p999_us
}

pub(crate) fn cpu_us(metrics: &Metrics) -> f64 {
    metrics.cpu_us
}

pub(crate) fn written_bytes(metrics: &Metrics) -> f64 {
    metrics.written_bytes
}

/// Returns a label and the ratio of two medians. A missing case yields NaN, which fails every target.
fn ratio(rows: &[Row], subject: Median, baseline: Median) -> (String, f64) {
    let median = |(name, metric): Median| {
        rows.iter().find(|row| row.name == name).map_or(f64::NAN, |row| row.median(metric))
    };
    (format!("{} / {}", subject.0, baseline.0), median(subject) / median(baseline))
}

impl Verdict {
    pub(crate) fn at_least(what: &str, value: f64, min: f64) -> Verdict {
        Verdict { what: what.to_owned(), value, bound: Bound::AtLeast(min), is_reached: value >= min }
    }

    pub(crate) fn at_most(what: &str, value: f64, max: f64) -> Verdict {
        Verdict { what: what.to_owned(), value, bound: Bound::AtMost(max), is_reached: value <= max }
    }

    pub(crate) fn ratio_at_least(rows: &[Row], min: f64, subject: Median, baseline: Median) -> Verdict {
        let (what, ratio) = ratio(rows, subject, baseline);
        Verdict::at_least(&what, ratio, min)
    }

    pub(crate) fn ratio_at_most(rows: &[Row], max: f64, subject: Median, baseline: Median) -> Verdict {
        let (what, ratio) = ratio(rows, subject, baseline);
        Verdict::at_most(&what, ratio, max)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, bound) = match self.bound {
            Bound::AtLeast(min) => ("at least", min),
            Bound::AtMost(max) => ("at most", max),
        };
        let verdict = if self.is_reached { "reached" } else { "MISSED" };
        write!(f, "{:<64}{:>9.2}  {word} {bound:.2}: {verdict}", self.what, self.value)
    }
}
