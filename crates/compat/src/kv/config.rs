//! `MOUNT/config`: settings for all secrets of the mount.

use hyperion_vault_core::policy::call::WriteKvConfig;
use hyperion_vault_core::state::command::Setting;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::nulls;
use hyperion_vault_pipeline::Call;
use serde::Serialize;
use serde_json::json;

use super::metadata::{check_metadata_cas, delete_after, to_max_versions, versions_max};
use crate::VaultApi;
use crate::duration;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

#[derive(Serialize)]
struct Config {
    cas_required: bool,
    delete_version_after: String,
    max_versions: u64,
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let settings = api.secret_mounts.settings(call.mount())?;
    Ok(Reply::json(&Config {
        cas_required: settings.requires_check_and_set,
        delete_version_after: duration::format_go(settings.delete_after.unwrap_or(Seconds::ZERO)),
        max_versions: to_max_versions(settings.versions_max),
    }))
}

pub(crate) async fn write(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    check_metadata_cas(&fields)?;
    let versions_max = versions_max(&fields)?;
    let delete_after = delete_after(&fields)?;
    let cas_required = fields.flag("cas_required")?;
    let change = |settings: &mut hyperion_vault_core::auth::SecretsMount| {
        apply(versions_max.as_ref(), &mut settings.versions_max);
        apply(delete_after.as_ref(), &mut settings.delete_after);
        settings.requires_check_and_set = cas_required.unwrap_or(settings.requires_check_and_set);
    };
    api.secret_mounts
        .configure(&caller.permit(WriteKvConfig(call.mount().clone()))?, change, &mut call.audit)
        .await?;
    let kept = api.secret_mounts.settings(call.mount())?;
    let kept = json!({"cas_required": kept.requires_check_and_set, "max_versions": to_max_versions(kept.versions_max)});
    Ok(Reply::no_content().with_warnings(nulls::warnings_among(&fields, &kept)))
}

fn apply<T: Copy>(change: Option<&Setting<T>>, setting: &mut Option<T>) {
    match change {
        Some(Setting::Set(value)) => *setting = Some(*value),
        Some(Setting::Clear) => *setting = None,
        None => {}
    }
}
