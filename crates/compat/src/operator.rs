//! Vault's operator commands for the cluster, its key and the audit log.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::ports::Role;
use hyperion_vault_core::policy::call::{ReadKeyStatus, ReadMembers, ReadPeers, StepDown};
use hyperion_vault_pipeline::Call;
use serde_json::json;

use crate::VaultApi;
use crate::error::invalid;
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb;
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

/// Nodes know only each other's Raft addresses, so `api_address` is empty.
pub(crate) async fn read_members(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let status = api.cluster.members(&call.principal()?.permit(ReadMembers(()))?);
    let now = api.replica.present_time();
    let nodes = status.members.iter().map(|member| {
        let host = member.address.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
        let silent_ms = member.last_contact.and_then(|elapsed| u64::try_from(elapsed.as_millis()).ok());
        json!({
            "hostname": host,
            "api_address": "",
            "cluster_address": member.address,
            "active_node": status.leader == Some(member.node_id),
            "last_echo": silent_ms.map(|ms| rfc3339(now.minus_ms(ms))),
            "version": member.version.as_deref().unwrap_or_default(),
        })
    });
    Ok(Reply::flattened(&json!({ "nodes": nodes.collect::<Vec<_>>() })))
}

/// Describes the integrity key, which encrypts stored records as Vault's barrier key does. Its uses are not counted.
pub(crate) async fn read_key_status(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let key = api.key_replacement.current_key(&call.principal()?.permit(ReadKeyStatus(()))?)?;
    let term = u64::from(key.generation) + 1;
    Ok(Reply::flattened(&json!({ "term": term, "install_time": rfc3339(key.installed_at) })))
}

pub(crate) async fn step_down(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(StepDown(()))?;
    api.cluster.step_down_by_policy(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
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

/// As in Vault, disabling a device that doesn't exist succeeds. A development server lets a setup script continue.
pub(crate) async fn refuse_audit_device(
    api: &VaultApi,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    if matched.verb == Verb::Delete && call.parameter.trim_matches('/') != "file" {
        return Ok(Reply::no_content());
    }
    if api.is_development {
        call.bytes().await?;
        let file = api.audit_log.path().display().to_string();
        let warning = format!("a development server ignores audit devices, and always writes to {file}");
        return Ok(Reply::no_content().with_warnings([warning]));
    }
    Err(invalid(
        "audit devices can't be enabled or disabled, because the built-in audit log is always on; set \
         VAULT_AUDIT_PATH to choose its file, or VAULT_AUDIT_STDOUT=true to copy it to standard output",
    ))
}
