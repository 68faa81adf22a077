//! Policy endpoints: `sys/policies/acl`, and the legacy `sys/policy`, which returns the policy text as `rules`.

use hyperion_vault_app::access::tokenless_reads;
use hyperion_vault_core::policy::call::{
    DeletePolicy, ListPolicies, PolicyApi, PolicyListRoute, PolicyPath, ReadPolicy, WritePolicy,
};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb;
use crate::route_match::RouteMatch;

#[derive(Serialize)]
struct ListResponse<'a> {
    keys: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    policies: Option<&'a [String]>,
}

pub(crate) async fn list(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ListPolicies(list_route(matched)))?;
    Ok(Reply::json(&ListResponse { keys: &api.policies.list(&permit)?, policies: None }))
}

pub(crate) async fn list_legacy(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ListPolicies(list_route(matched)))?;
    let names = api.policies.list(&permit)?;
    Ok(Reply::flattened(&ListResponse { keys: &names, policies: Some(&names) }))
}

#[derive(Serialize)]
struct PolicyResponse<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rules: Option<&'a str>,
    #[serde(rename = "allow_slashes_in_identity_templates", skip_serializing_if = "Option::is_none")]
    allows_slashes: Option<bool>,
}

pub(crate) async fn read(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ReadPolicy(policy_path(matched, call)?))?;
    let name = &permit.target().name;
    let Some(text) = api.policies.read(&permit)? else { return Ok(Reply::not_found()) };
    let allows_slashes = api.policies.allows_slashes(&permit)?.then_some(true);
    Ok(Reply::json(&PolicyResponse { name: name.as_str(), policy: Some(&text), rules: None, allows_slashes }))
}

pub(crate) async fn read_legacy(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ReadPolicy(policy_path(matched, call)?))?;
    let name = &permit.target().name;
    let Some(text) = api.policies.read(&permit)? else { return Ok(Reply::not_found()) };
    let allows_slashes = api.policies.allows_slashes(&permit)?.then_some(true);
    Ok(Reply::flattened(&PolicyResponse {
        name: name.as_str(),
        policy: None,
        rules: Some(&text),
        allows_slashes,
    }))
}

pub(crate) async fn write(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    let text = fields.text("policy")?.or(fields.text("rules")?);
    let text = text.ok_or_else(|| invalid("'policy' parameter not supplied or empty"))?;
    let permit = caller.permit(WritePolicy(policy_path(matched, call)?))?;
    let warning = call.reads_without_token().then_some(tokenless_reads::WARNING);
    if warning.is_some() {
        call.audit.set_success_status(200);
    }
    let expected = fields.text("expected_sha256")?;
    let allows_slashes = fields.flag("allow_slashes_in_identity_templates")?;
    api.policies
        .write(&permit, (&text, expected.as_deref()), allows_slashes, warning.is_some(), &mut call.audit)
        .await?;
    Ok(Reply::no_content()
        .with_warnings(warning.map(str::to_owned))
        .with_warnings(crate::auth::notices_for_body(call)))
}

pub(crate) async fn delete(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DeletePolicy(policy_path(matched, call)?))?;
    api.policies.delete(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

fn policy_api(matched: &RouteMatch) -> PolicyApi {
    if matched.path.starts_with("sys/policies/") { PolicyApi::Current } else { PolicyApi::Legacy }
}

fn list_route(matched: &RouteMatch) -> PolicyListRoute {
    if matched.verb == Verb::List {
        PolicyListRoute::List(policy_api(matched))
    } else {
        PolicyListRoute::LegacyRead
    }
}

fn policy_path(matched: &RouteMatch, call: &Call) -> Result<PolicyPath, RequestError> {
    let name = PolicyName::parse(&call.parameter).map_err(|error| invalid(format!("policy name {error}")))?;
    Ok(PolicyPath { api: policy_api(matched), name })
}
