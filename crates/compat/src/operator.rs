//! Read-only views of the cluster and the audit log for Vault's operator commands.

use hyperion_vault_app::ports::Role;
use hyperion_vault_core::policy::call::ReadPeers;
use hyperion_vault_pipeline::Call;
use serde_json::json;

use crate::VaultApi;
use crate::error::invalid;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

pub(crate) async fn read_peers(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let members = api.cluster.peers(&call.principal()?.permit(ReadPeers(()))?);
    let servers = members.iter().map(|member| {
        json!({
            "node_id": member.node_id.to_string(),
            "address": member.address,
            "leader": member.role == Some(Role::Leader),
            "protocol_version": "3",
            "voter": member.voter,
        })
    });
    Ok(Reply::json(&json!({ "config": { "servers": servers.collect::<Vec<_>>(), "index": 0 } })))
}

/// Reports the built-in audit log as a file device.
pub(crate) async fn list_audit_devices(api: &VaultApi, _: &RouteMatch, _: &mut Call) -> HandlerResult {
    Ok(Reply::flattened(&json!({
        "file/": {
            "type": "file",
            "path": "file/",
            "description": "built-in audit log",
            "local": true,
            "options": { "file_path": api.audit_log.path().display().to_string() },
        }
    })))
}

pub(crate) async fn refuse_audit_device(_: &VaultApi, _: &RouteMatch, _: &mut Call) -> HandlerResult {
    Err(invalid(
        "audit devices can't be enabled or disabled, because the built-in audit log is always on; set \
         VAULT_AUDIT_PATH to choose its file, or VAULT_AUDIT_STDOUT=true to copy it to standard output",
    ))
}
