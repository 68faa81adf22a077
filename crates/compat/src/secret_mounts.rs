//! Enables, moves, disables and recovers KV and engine mounts.

use std::collections::BTreeMap;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::{Disabled, KvMountChange, NewKvMount};
use hyperion_vault_audit::Action;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, Mount, MountId, MountPath};
use hyperion_vault_core::policy::call::{
    DestroyMount, DisableMount, EnableMount, ListDeletedMounts, MoveMount, RecoverMount,
};
use hyperion_vault_pipeline::{Call, RequestError};
use serde_json::json;

use crate::VaultApi;
use crate::error::{invalid, rejected};
use crate::fields::Fields;
use crate::mounts::{GENERIC, enabling_change, mount_change, uuid};
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

const BUILT_IN_STAYS: &str =
    "secret/ is the built-in mount, so it stays available and none of its secrets was deleted";

pub(crate) fn change(fields: &Fields<'_>) -> Result<KvMountChange, RequestError> {
    Ok(KvMountChange { tuning: mount_change(fields)?, options: options(fields)? })
}

fn options(fields: &Fields<'_>) -> Result<Vec<(String, String)>, RequestError> {
    Ok(fields.string_map("options")?.unwrap_or_default())
}

pub(crate) async fn enable(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(EnableMount(call.parameter.trim_matches('/')))?;
    let fields = Fields::parse(&body)?;
    let kind = fields.text("type")?.unwrap_or_default();
    let mut options = options(&fields)?;
    let engine = api.engines.host.of_kind(&kind);
    match kind.as_str() {
        "kv" | "generic" => {}
        "kv-v1" | "kv-v2" => {
            options.retain(|(key, _)| key != "version");
            options.push(("version".to_owned(), kind.trim_start_matches("kv-v").to_owned()));
        }
        "" => return Err(invalid("type is required: kv, or kv-v2 for version 2")),
        _ if engine.is_some() => {}
        _ => {
            let kinds: String = api.engines.host.mountable_kinds().map(|kind| format!(", {kind}")).collect();
            return Err(invalid(format!(
                "unsupported secrets engine {kind:?}: the available types are kv{kinds}"
            )));
        }
    }
    let mut settings = KvMountChange { tuning: enabling_change(&fields, mount_change)?, options };
    match engine {
        Some(engine) => api.engines.host.enable(&permit, engine, &settings, &mut call.audit).await?,
        None => {
            let is_generic = kind == GENERIC;
            if *permit.target() == BUILT_IN_MOUNT {
                keep_development_mount(api, &settings)?;
                settings.tuning.inert.0.push((GENERIC, is_generic.then(|| true.to_string())));
            }
            let new = NewKvMount { is_generic, settings };
            api.secret_mounts.enable(&permit, &new, &mut call.audit).await?;
        }
    }
    Ok(Reply::no_content())
}

/// Vault's development server has version 2 at `secret/`. Scripts expect it to stay unless they have disabled it.
fn keep_development_mount(api: &VaultApi, new: &KvMountChange) -> Result<(), RequestError> {
    let has_version = new.options.iter().any(|(key, value)| key == "version" && !value.is_empty());
    if !api.is_development
        || has_version
        || api.secret_mounts.settings(&Mount::default())?.served_version.is_some()
    {
        return Ok(());
    }
    Err(invalid(
        "path is already in use at secret/ by the built-in mount, which is KV version 2; for version 1, run \
         `vault secrets enable -path=secret -version=1 kv`",
    ))
}

pub(crate) async fn disable(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    let permit = caller.permit(DisableMount(call.parameter.trim_matches('/')))?;
    match api.engines.host.disable(&permit, &mut call.audit).await? {
        Disabled::Removed => Ok(Reply::no_content()),
        Disabled::BuiltIn => Ok(Reply::no_content().with_warnings([BUILT_IN_STAYS.to_owned()])),
        Disabled::Unfinished(message) => {
            // The mount is disabled, so the failure must not retract that record.
            call.audit.begin_next(Action::LeaseRevoke);
            Err(AppError::External(message).into())
        }
    }
}

/// A move is complete when this responds, so the mount's UUID serves as the migration ID.
pub(crate) async fn remount(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    let (Some(from), Some(to)) = (fields.text("from")?, fields.text("to")?) else {
        return Err(invalid("both 'from' and 'to' path must be specified as a string"));
    };
    let from = from.trim_matches('/');
    call.audit.set_name(to.trim_matches('/'));
    if let Some(from) = from.strip_prefix("auth/") {
        return crate::auth_moves::remount(api, &caller, from, &to, &mut call.audit).await;
    }
    let mount = api
        .secret_mounts
        .any_at(from)?
        .ok_or_else(|| rejected(ErrorCode::MountNotFound, format!("no matching mount at \"{from}/\"")))?;
    call.audit.set_mount(mount.additional_path());
    let id = match mount.id() {
        Some(MountId::Kv(id)) => uuid(&id),
        _ => String::new(),
    };
    let permit = caller.permit(MoveMount((mount, MountPath::parse(&to).map_err(invalid)?)))?;
    api.secret_mounts.remount(&permit, &mut call.audit).await?;
    Ok(Reply::flattened(&json!({ "migration_id": id })))
}

pub(crate) async fn remount_status(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let id = parse_id(&call.parameter.replace('-', ""))?;
    let found = api.secret_mounts.record(&id)?;
    let Some((mount, from)) = found.as_ref().and_then(|mount| Some((mount, mount.moved_from.as_ref()?)))
    else {
        return crate::auth_moves::status(api, &id);
    };
    let info = json!({ "source_mount": format!("{from}/"), "target_mount": format!("{}/", mount.path), "status": "success" });
    Ok(Reply::json(&json!({ "migration_id": uuid(&mount.id), "migration_info": info })))
}

pub(crate) async fn list_deleted(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let mounts = api.secret_mounts.deleted(&call.principal()?.permit(ListDeletedMounts(()))?)?;
    let info = mounts.iter().map(|mount| {
        let info = json!({ "path": format!("{}/", mount.path), "purge_time": mount.purge_at.map(rfc3339) });
        (hex::encode(mount.id), info)
    });
    let info: BTreeMap<_, _> = info.collect();
    let keys: Vec<_> = info.keys().collect();
    Ok(if keys.is_empty() {
        Reply::not_found()
    } else {
        Reply::json(&json!({ "keys": keys, "key_info": info }))
    })
}

pub(crate) async fn recover(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(RecoverMount(parse_id(&call.parameter)?))?;
    let path = Fields::parse(&body)?.text("path")?.filter(|path| !path.is_empty());
    let path = path.as_deref().map(MountPath::parse).transpose().map_err(invalid)?;
    let before = api.secret_mounts.record(permit.target())?;
    call.audit.set_mount(path.as_ref().or(before.as_ref().map(|mount| &mount.path)).map(MountPath::as_str));
    api.secret_mounts.recover(&permit, path.as_ref(), &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn destroy(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DestroyMount(parse_id(&call.parameter)?))?;
    let before = api.secret_mounts.record(permit.target())?;
    call.audit.set_mount(before.as_ref().map(|mount| mount.path.as_str()));
    api.secret_mounts.destroy(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

fn parse_id(text: &str) -> Result<[u8; 16], RequestError> {
    let mut id = [0; 16];
    hex::decode_to_slice(text, &mut id).map_err(|_| invalid("the ID must have 32 hexadecimal digits"))?;
    Ok(id)
}
