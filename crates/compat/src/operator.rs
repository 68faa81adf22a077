//! Vault's operator commands for the cluster and its key.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::ports::Role;
use hyperion_vault_core::host_port;
use hyperion_vault_core::policy::call::{ReadKeyStatus, ReadMembers, ReadPeers, StepDown};
use hyperion_vault_pipeline::Call;
use serde_json::json;

use crate::VaultApi;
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

/// Nodes know only each other's Raft addresses, so `api_address` is empty.
pub(crate) async fn read_members(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let status = api.cluster.members(&call.principal()?.permit(ReadMembers(()))?);
    let now = api.replica.present_time();
    let nodes = status.members.iter().map(|member| {
        let (host, _) = host_port::split(&member.address);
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
