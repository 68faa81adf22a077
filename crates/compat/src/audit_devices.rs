//! `sys/audit`: the audit devices.

use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::audit_device::DeviceRequest;
use hyperion_vault_core::policy::call::{DisableAuditDevice, EnableAuditDevice, ListAuditDevices};
use hyperion_vault_pipeline::Call;
use serde_json::{Value, json};

use crate::VaultApi;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

pub(crate) async fn list(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let devices = api.audit_devices.list(&call.principal()?.permit(ListAuditDevices(()))?)?;
    let entries = devices.into_iter().map(|(name, device)| {
        let path = format!("{name}/");
        let entry = json!({
            "type": device.kind,
            "path": path,
            "description": device.description,
            "local": device.is_local,
            "options": device.options,
        });
        (path, entry)
    });
    Ok(Reply::flattened(&Value::Object(entries.collect())))
}

pub(crate) async fn enable(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(EnableAuditDevice(auth_name(call.parameter.trim_matches('/'))?))?;
    let fields = Fields::parse(&body)?;
    let request = DeviceRequest {
        kind: fields.text("type")?.unwrap_or_default(),
        description: fields.text("description")?.unwrap_or_default(),
        is_local: fields.flag("local")?.unwrap_or_default(),
        options: fields.non_null_string_map("options")?.into_iter().flatten().collect(),
    };
    let enabled = api.audit_devices.enable(&permit, request, api.is_development, &mut call.audit).await;
    Ok(reply(api, enabled)?.warn_ignored(&fields.unknown()))
}

pub(crate) async fn disable(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit =
        call.principal()?.permit(DisableAuditDevice(auth_name(call.parameter.trim_matches('/'))?))?;
    let disabled = api.audit_devices.disable(&permit, &mut call.audit).await;
    reply(api, disabled.map(|()| Vec::new()))
}

/// A development server lets a setup script continue after a refusal.
fn reply(api: &VaultApi, warnings: Result<Vec<String>, AppError>) -> HandlerResult {
    let warnings = match warnings {
        Err(AppError::Invalid(reason)) if api.is_development => {
            vec![format!("a development server ignores this request: {reason}")]
        }
        other => other?,
    };
    Ok(Reply::no_content().with_warnings(warnings))
}
