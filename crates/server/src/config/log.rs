//! Logging and tracing settings.

use hyperion_vault_telemetry::traces::CAN_EXPORT;

use super::environment::Environment;
use super::error::quote;
use super::settings_table::{LOG, LOG_FORMAT, OTLP_ENDPOINT};

/// Settings for the log, which is written to standard error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log {
    /// Directives of `tracing_subscriber::EnvFilter`.
    pub filter: String,
    pub format: LogFormat,
    /// URL of the trace collector.
    pub otlp_endpoint: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

impl Log {
    pub(super) fn read(env: &mut Environment) -> Log {
        let filter = env.parse(&LOG, |text| match text.parse::<tracing_subscriber::EnvFilter>() {
            Ok(_) => Ok(text.to_owned()),
            Err(error) => Err(format!("{} is not a log filter: {error}", quote(text))),
        });
        let format = env.choice(&LOG_FORMAT, |text| match text {
            "text" => Some(LogFormat::Text),
            "json" => Some(LogFormat::Json),
            _ => None,
        });
        let otlp_endpoint = env.parse(&OTLP_ENDPOINT, |text| parse_endpoint(text, CAN_EXPORT));
        Log { filter: filter.unwrap_or_default(), format, otlp_endpoint }
    }
}

/// Rejects credentials, because the exporter logs the full URL on failure.
fn parse_endpoint(text: &str, can_export: bool) -> Result<String, String> {
    if !can_export {
        return Err("cannot export traces: this binary was built without the feature `otlp`".to_owned());
    }
    let url: http::Uri = text.parse().map_err(|_| "must be a URL".to_owned())?;
    match (url.scheme_str(), url.authority()) {
        (_, Some(authority)) if authority.as_str().contains('@') => {
            Err("must not contain credentials; use OTEL_EXPORTER_OTLP_HEADERS".to_owned())
        }
        (Some("http" | "https"), Some(_)) if url.query().is_none() => Ok(text.to_owned()),
        _ => Err("must be an http:// or https:// URL with a host and no query string".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn rejects_otlp_endpoint_without_feature() {
        let rejected = super::parse_endpoint("http://collector:4318", false).unwrap_err();
        assert!(rejected.contains("without the feature"), "{rejected}");
    }
}
