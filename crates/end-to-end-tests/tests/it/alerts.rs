//! Evaluates the shipped alert rules with promtool, on the metrics of a real server.

use std::fs;

use hyperion_vault_core::ports::Clock;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{faketime, prerequisite};
use hyperion_vault_platform::SystemClock;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use crate::validators::{root, run_captured};
use crate::vault::{ADMIN, Vault};

/// How long the scraped state lasts in an evaluation.
const MINUTES: u32 = 20;
/// One scrape of one node cannot judge these: they depend on the machine, its load at that moment, or the other nodes.
const IGNORED_ALERTS: &str = ".*DiskSpaceLow|VaultMember.*|VaultSlowLink|VaultClockSkew|VaultWithoutLeader";
/// The same for `VaultProblem`, and the risks that test vaults take.
const IGNORED_CODES: &str =
    "disk_space_low|slow_link|clock_skew|no_backup|no_recovery_key|tokenless_reads|two_voters";

/// Scrapes until the metrics contain `sample`, and returns them.
pub(crate) async fn scrape_until(request: RequestBuilder, sample: &str) -> String {
    until(sample, async || {
        // The metric of problems would otherwise be up to 10 s old.
        let (client, scrape) = request.try_clone().unwrap().build_split();
        let problems = scrape.unwrap().url().join("/v1/admin/problems").unwrap();
        let has_sample = async || {
            let metrics = request.try_clone().unwrap().send().await.unwrap().text().await.unwrap();
            metrics.contains(&format!("{sample}\n")).then_some(metrics)
        };
        has_sample().await?;
        client.get(problems).bearer_auth(ADMIN).send().await.unwrap();
        has_sample().await
    })
    .await
}

pub(crate) async fn metrics_with(vault: &Vault, sample: &str) -> String {
    scrape_until(vault.request(reqwest::Method::GET, "/metrics"), sample).await
}

/// Asserts that exactly the `expected` alerts fire if the node stays in this state, without any further request.
pub(crate) fn assert_alerts(metrics: &str, expected: &[&str]) {
    let path = root().join("deploy/prometheus/alerts.yml");
    let rules = fs::read_to_string(&path).unwrap();
    let series: Vec<_> = metrics.lines().filter_map(|line| input_series(line, &rules)).collect();
    let firing =
        format!(r#"ALERTS{{alertstate="firing", alertname!~"{IGNORED_ALERTS}", code!~"{IGNORED_CODES}"}}"#);
    let samples =
        expected.iter().map(|name| json!({"labels": format!("{{alertname={name:?}}}"), "value": 1}));
    let check = json!({
        "expr": format!("group by (alertname) (max_over_time({firing}[{MINUTES}m]))"),
        "eval_time": format!("{MINUTES}m"),
        "exp_samples": samples.collect::<Vec<_>>(),
    });
    let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": [check]});
    let file = tempfile::NamedTempFile::new().unwrap();
    // JSON is valid YAML.
    fs::write(&file, json!({"rule_files": [path], "tests": [test]}).to_string()).unwrap();
    let (succeeded, report) =
        run_captured(prerequisite::command("promtool").args(["test", "rules"]).arg(file.path()));
    assert!(succeeded, "{report}");
}

/// Converts a sample that the rules use. A counter rises to its value in the first minute.
fn input_series(line: &str, rules: &str) -> Option<Value> {
    let (series, value) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
    let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
    let mut value: f64 = value.parse().unwrap();
    // The clock of promtool starts at zero.
    let is_clock = name.ends_with("_clock_seconds");
    if is_clock || name.ends_with("_expires_seconds") || name.ends_with("_last_backup_seconds") {
        value = value.min(1e12) - (SystemClock.now().as_unix_ms() / 1_000) as f64;
    }
    let first = if name.ends_with("_total") { 0.0 } else { value };
    let series = format!(r#"{name}{{job="hyperion-vault",{labels}"#);
    let values =
        if is_clock { format!("{value}+60x{MINUTES}") } else { format!("{first} {value}x{MINUTES}") };
    rules.contains(name).then(|| json!({"series": series, "values": values}))
}

/// Regression test: no alert fired while all clocks were wrong by the same amount.
#[tokio::test]
async fn a_wrong_clock_fires_an_alert_without_any_skew() {
    let shifted = faketime::environment("+2h");
    prerequisite::require("faketime", shifted.is_some());
    let mut vault = Vault::prepare(&[]);
    for (name, value) in shifted.unwrap() {
        vault.set(name, &value);
    }
    vault.resume();
    assert_alerts(&metrics_with(&vault, "clock_skew_ms 0").await, &["VaultClockWrong"]);
}

#[tokio::test]
async fn backups_fire_alerts_only_if_they_fail() {
    let mut vault = Vault::prepare(&[]);
    let directory = vault.home().join("backups");
    vault.set("VAULT_BACKUP_DIR", directory.to_str().unwrap());
    vault.resume();
    assert_alerts(&metrics_with(&vault, r#"scheduled_backups_total{result="taken"} 1"#).await, &[]);

    vault.terminate();
    fs::remove_dir_all(&directory).unwrap();
    fs::write(&directory, "not a directory").unwrap();
    vault.resume();
    metrics_with(&vault, r#"scheduled_backups_total{result="failed"} 1"#).await;
    let metrics = metrics_with(&vault, r#"problems{code="backup_failing",severity="critical"} 1"#).await;
    assert_alerts(&metrics, &["VaultBackupFailed", "VaultJobFailing"]);
}
