//! `sys/metrics`: the metrics of `/metrics`, for scrapers that are set up for Vault.

use std::collections::BTreeMap;

use axum::http::header::ACCEPT;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_engine::MediaType;
use hyperion_vault_pipeline::Call;
use serde_json::{Value, json};

use crate::error::invalid;
use crate::reply::{Content, HandlerResult, Reply};
use crate::route_match::RouteMatch;
use crate::{VaultApi, query};

pub(crate) async fn read(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    matched.authorize(call)?;
    if call.may_require_wrapping() {
        return Err(invalid("metrics can't be wrapped"));
    }
    let accepted = call.headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_text = match query::value(call.raw_query(), "format").as_deref() {
        Some("prometheus") => true,
        None | Some("") => accepted.contains("openmetrics-text") || accepted.contains("prometheus/telemetry"),
        Some(_) => return Err(invalid("format must be prometheus, or absent for JSON")),
    };
    let text = api.metrics.encode().map_err(AppError::internal)?;
    if is_text {
        return Ok(Reply::new(200, Content::Raw(MediaType::OpenMetrics, text.into_bytes().into())));
    }
    // Vault's counters and samples cover a few seconds, so running totals are reported as gauges.
    let gauges: Vec<Value> = text.lines().filter(|line| !line.starts_with('#')).filter_map(gauge).collect();
    let now = rfc3339(api.service_tokens.now()?).replace('T', " ").replace('Z', " +0000 UTC");
    Ok(Reply::bare(
        200,
        &json!({"Timestamp": now, "Gauges": gauges, "Points": [], "Counters": [], "Samples": []}),
    ))
}

/// Converts a line such as `name{a="1",b="2"} 3`.
fn gauge(line: &str) -> Option<Value> {
    let (series, value) = line.rsplit_once(' ')?;
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let labels = labels.trim_end_matches("\"}").split("\",").filter_map(|label| label.split_once("=\""));
    Some(json!({"Name": name, "Value": value.parse::<f64>().ok()?, "Labels": BTreeMap::from_iter(labels)}))
}
