//! Policies, at `sys/policies/acl` and at the older `sys/policy`, which calls their text rules.

use hyperion_vault_app::tokenless_reads;
use hyperion_vault_core::policy::call::{
    DeletePolicy, ListPolicies, PolicyApi, PolicyListRoute, PolicyPath, ReadPolicy, WritePolicy,
};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use crate::VaultApi;
use crate::asked::Asked;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};
use crate::route::Verb;

#[derive(Serialize)]
struct Listed<'a> {
    keys: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    policies: Option<&'a [String]>,
}

pub(crate) async fn list(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(ListPolicies(list_route(asked)))?;
    Ok(Reply::of(&Listed { keys: &api.policies.list(&permit)?, policies: None }))
}

pub(crate) async fn list_legacy(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(ListPolicies(list_route(asked)))?;
    let names = api.policies.list(&permit)?;
    Ok(Reply::at_both_levels(&Listed { keys: &names, policies: Some(&names) }))
}

#[derive(Serialize)]
struct Shown<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rules: Option<&'a str>,
}

pub(crate) async fn read(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(ReadPolicy(policy_path(asked, call)?))?;
    let name = &permit.target().name;
    let Some(text) = api.policies.read(&permit)? else { return Ok(Reply::missing()) };
    Ok(Reply::of(&Shown { name: name.as_str(), policy: Some(&text), rules: None }))
}

pub(crate) async fn read_legacy(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(ReadPolicy(policy_path(asked, call)?))?;
    let name = &permit.target().name;
    let Some(text) = api.policies.read(&permit)? else { return Ok(Reply::missing()) };
    Ok(Reply::at_both_levels(&Shown { name: name.as_str(), policy: None, rules: Some(&text) }))
}

pub(crate) async fn write(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = asked.body(call).await?;
    let fields = Fields::parse(&body)?;
    let text = fields.text("policy")?.or(fields.text("rules")?);
    let text = text.ok_or_else(|| invalid("'policy' parameter not supplied or empty"))?;
    let permit = caller.permit(WritePolicy(policy_path(asked, call)?))?;
    let warning = call.reads_without_token().then_some(tokenless_reads::WARNING);
    if warning.is_some() {
        call.audit.succeeds_with(200);
    }
    api.policies.write(&permit, &text, warning.is_some(), &mut call.audit).await?;
    Ok(Reply::nothing().warning(warning.map(str::to_owned)))
}

pub(crate) async fn delete(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(DeletePolicy(policy_path(asked, call)?))?;
    api.policies.delete(&permit, &mut call.audit).await?;
    Ok(Reply::nothing())
}

fn policy_api(asked: &Asked) -> PolicyApi {
    if asked.path.starts_with("sys/policies/") { PolicyApi::Current } else { PolicyApi::Legacy }
}

fn list_route(asked: &Asked) -> PolicyListRoute {
    if asked.verb == Verb::List {
        PolicyListRoute::List(policy_api(asked))
    } else {
        PolicyListRoute::LegacyRead
    }
}

fn policy_path(asked: &Asked, call: &Call) -> Result<PolicyPath, RequestError> {
    let name =
        PolicyName::parse(&call.parameter).map_err(|error| invalid(format!("the policy's name {error}")))?;
    Ok(PolicyPath { api: policy_api(asked), name })
}
