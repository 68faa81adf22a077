//! Metric names and labels, on which dashboards and alerts depend.

use std::collections::BTreeSet;
use std::fs;

use hyperion_vault_fixtures::release::{Break, assert_listed, previous};
use reqwest::Method;

use crate::vault::Vault;

/// `vault` has replayed the previous release's requests, so it must have the same series.
pub(super) async fn assert_kept(vault: &Vault) {
    let shown = series(&vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap());
    let known = fs::read_to_string(previous().join("metrics.txt")).unwrap();
    assert_listed(known.lines().filter(|series| !shown.contains(*series)).map(Break::removal));
}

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
