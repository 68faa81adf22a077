//! Metric names and labels, on which dashboards and alerts depend.

use std::collections::BTreeSet;

/// Returns the series in OpenMetrics text, without values. A histogram's buckets count as one series.
pub(super) fn series(text: &str) -> BTreeSet<String> {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    samples.filter_map(|line| line.rsplit_once(' ')).map(|(series, _)| without_bucket(series)).collect()
}

fn without_bucket(series: &str) -> String {
    let Some((before, bound)) = series.split_once(r#"le=""#) else { return series.to_owned() };
    let after = bound.split_once('"').map_or("", |(_, after)| after.trim_start_matches(','));
    format!("{before}{after}")
}

#[test]
fn extracts_series_names_and_labels() {
    let text = "# TYPE a counter\na_total{b=\"c\"} 1\nh_bucket{le=\"0.1\",b=\"c\"} 0\nh_bucket{le=\"+Inf\",b=\"c\"} 1\nd 2.5\n# EOF\n";
    let expected = ["a_total{b=\"c\"}", "d", "h_bucket{b=\"c\"}"].map(str::to_owned);
    assert_eq!(series(text), BTreeSet::from(expected));
}
