//! `sys/policies/password`.

use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_core::policy::call::{
    DeletePasswordPolicy, GeneratePassword, ListPasswordPolicies, ReadPasswordPolicy, WritePasswordPolicy,
};
use hyperion_vault_pipeline::Call;
use serde::Serialize;

use crate::VaultApi;
use crate::auth::keys_reply;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

#[derive(Serialize)]
struct PolicyResponse<'a> {
    policy: &'a str,
}

#[derive(Serialize)]
struct GeneratedResponse<'a> {
    password: &'a str,
}

pub(crate) async fn list(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    Ok(keys_reply(&api.password_policies.list(&call.principal()?.permit(ListPasswordPolicies(()))?)?))
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ReadPasswordPolicy(auth_name(&call.parameter)?))?;
    Ok(Reply::json(&PolicyResponse { policy: api.password_policies.read(&permit)?.text() }))
}

pub(crate) async fn write(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = caller.permit(WritePasswordPolicy(auth_name(&call.parameter)?))?;
    let fields = Fields::parse(&body)?;
    let text = fields.text("policy")?.ok_or_else(|| invalid("missing policy"))?;
    api.password_policies.write(&permit, &text, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn delete(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DeletePasswordPolicy(auth_name(&call.parameter)?))?;
    api.password_policies.delete(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn generate(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(GeneratePassword(auth_name(&call.parameter)?))?;
    Ok(Reply::json(&GeneratedResponse { password: &api.password_policies.generate(&permit)? }))
}
