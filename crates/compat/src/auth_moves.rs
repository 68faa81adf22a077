//! The part of `sys/remount` that moves auth methods.

use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::policy::call::MoveAuthMethod;
use serde_json::json;

use crate::VaultApi;
use crate::error::invalid;
use crate::mounts::uuid;
use crate::reply::{HandlerResult, Reply};

/// `from` is the method's path after `auth/`. As for an engine, the migration ID identifies the mount.
pub(crate) async fn remount(
    api: &VaultApi,
    caller: &Principal,
    from: &str,
    to: &str,
    audit: &mut AuditContext,
) -> HandlerResult {
    let Some(to) = to.trim_matches('/').strip_prefix("auth/") else {
        return Err(invalid("cannot remount auth mount to non-auth mount: 'to' must be auth/PATH"));
    };
    let permit = caller.permit(MoveAuthMethod((auth_name(from)?, auth_name(to)?)))?;
    let id = api.engines.host.move_auth_method(&api.mounts, &permit, audit).await?;
    Ok(Reply::flattened(&json!({ "migration_id": uuid(&id) })))
}

/// Reports the last move of the method with this ID.
pub(crate) fn status(api: &VaultApi, id: &[u8; 16]) -> HandlerResult {
    let methods = api.mounts.logins()?;
    let found = methods.iter().find(|method| method.mount.accessor.as_bytes() == id);
    let Some((from, to)) = found.and_then(|found| Some((found.mount.former_paths().last()?, &found.name)))
    else {
        return Ok(Reply::not_found());
    };
    let info = json!({
        "source_mount": format!("auth/{from}/"),
        "target_mount": format!("auth/{to}/"),
        "status": "success",
    });
    Ok(Reply::json(&json!({ "migration_id": uuid(id), "migration_info": info })))
}
