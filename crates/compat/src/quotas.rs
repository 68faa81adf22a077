//! `sys/quotas/…`: rate limit quotas and their configuration. A write resets the fields that it omits.

use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_app::limits::rate_limits::{ActiveLimit, RateLimitInput};
use hyperion_vault_core::auth::{Allowance, QuotaConfig, QuotaPath, Rate};
use hyperion_vault_core::policy::call::{
    DeleteQuota, ListQuotas, ReadQuota, ReadQuotaConfig, WriteQuota, WriteQuotaConfig,
};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;
use serde_json::Number;

use crate::auth::keys_reply;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;
use crate::{VaultApi, unknown_fields};

const INTERVAL_DEFAULT: Seconds = Seconds::new(1);

#[derive(Serialize)]
struct QuotaResponse<'a> {
    block_interval: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_by: Option<&'a str>,
    inheritable: bool,
    interval: u64,
    name: &'a str,
    path: &'a str,
    rate: Option<Number>,
    role: &'a str,
    r#type: &'a str,
}

#[derive(Serialize)]
struct ConfigResponse<'a> {
    enable_rate_limit_audit_logging: bool,
    enable_rate_limit_response_headers: bool,
    rate_limit_exempt_paths: Vec<&'a str>,
}

pub(crate) async fn list(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    Ok(keys_reply(&api.rate_limits.list(&call.principal()?.permit(ListQuotas(()))?)?))
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ReadQuota(auth_name(&call.parameter)?))?;
    let Some(ActiveLimit { path, limit, .. }) = api.rate_limits.read(&permit)? else {
        return Ok(Reply::not_found());
    };
    let Allowance { rate, interval, block_interval, is_shared } = limit.allowance;
    Ok(Reply::json(&QuotaResponse {
        block_interval: block_interval.get(),
        group_by: is_shared.then_some("none"),
        inheritable: limit.is_inheritable,
        interval: interval.get(),
        name: limit.name.as_str(),
        path: &path,
        // Through text, so that a whole number has no decimal point.
        rate: rate.get().to_string().parse().ok(),
        role: limit.scope.role.as_str(),
        r#type: "rate-limit",
    }))
}

pub(crate) async fn write(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(WriteQuota(auth_name(&call.parameter)?))?;
    let fields = Fields::parse(&body)?;
    // Clients send back what they have read.
    let _ = (fields.raw("name"), fields.raw("type"));
    let input = RateLimitInput {
        path: fields.text("path")?.unwrap_or_default(),
        role: fields.text("role")?.unwrap_or_default(),
        allowance: allowance(&fields)?,
        is_inheritable: fields.flag("inheritable")?,
    };
    let warnings = ignored_fields(&fields, call)?;
    // Ignoring a misspelled `path` would limit every request.
    let unknown = unknown_fields::with_values(&fields).into_iter().find(|name| *name != "burst");
    if let Some(name) = unknown.filter(|_| !fields.has("path")) {
        return Err(invalid(format!(
            "unknown field {name}; without path, the quota would limit every request"
        )));
    }
    api.rate_limits.write(&permit, &input, &mut call.audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

pub(crate) async fn delete(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DeleteQuota(auth_name(&call.parameter)?))?;
    api.rate_limits.delete(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn read_config(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let config = api.rate_limits.config(&call.principal()?.permit(ReadQuotaConfig(()))?)?;
    Ok(Reply::json(&ConfigResponse {
        enable_rate_limit_audit_logging: config.audits_refusals,
        enable_rate_limit_response_headers: config.sends_headers,
        rate_limit_exempt_paths: config.exempt_paths.iter().map(QuotaPath::as_str).collect(),
    }))
}

pub(crate) async fn write_config(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(WriteQuotaConfig(()))?;
    let fields = Fields::parse(&body)?;
    let paths = fields.strings("rate_limit_exempt_paths")?.unwrap_or_default();
    let paths: Result<_, _> = paths.iter().map(|path| QuotaPath::parse(path)).collect();
    let config = QuotaConfig {
        exempt_paths: paths.map_err(|error| invalid(format!("an exempt path {error}")))?,
        sends_headers: fields.flag("enable_rate_limit_response_headers")?.unwrap_or_default(),
        audits_refusals: fields.flag("enable_rate_limit_audit_logging")?.unwrap_or_default(),
    };
    let warnings = ignored_fields(&fields, call)?;
    api.rate_limits.configure(&permit, &config, &mut call.audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn allowance(fields: &Fields<'_>) -> Result<Allowance, RequestError> {
    let rate = fields.text("rate")?.and_then(|rate| Rate::new(rate.parse().ok()?));
    Ok(Allowance {
        rate: rate.ok_or_else(|| invalid("'rate' is invalid: it must be a positive number of requests"))?,
        interval: fields.seconds("interval")?.unwrap_or(INTERVAL_DEFAULT).max(INTERVAL_DEFAULT),
        block_interval: fields.seconds("block_interval")?.unwrap_or(Seconds::ZERO),
        is_shared: match fields.text("group_by")?.as_deref() {
            None | Some("" | "ip") => false,
            Some("none") => true,
            Some(_) => return Err(invalid("group_by must be ip or none")),
        },
    })
}

/// A response with warnings has content, which its audit record must show.
fn ignored_fields(fields: &Fields<'_>, call: &mut Call) -> Result<Vec<String>, RequestError> {
    let warnings = unknown_fields::check(fields, &[])?;
    if !warnings.is_empty() {
        call.audit.set_success_status(200);
    }
    Ok(warnings)
}
