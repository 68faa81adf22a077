//! `sys/tools`: Transit's hashes and random bytes, without a mount.

use hyperion_vault_app::error::AppError;
use hyperion_vault_engine::{EngineError, Response};
use hyperion_vault_pipeline::Call;

use crate::VaultApi;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

pub(crate) async fn hash(_: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (_, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    reply(hyperion_vault_transit::hash(&segments(call), &fields), &fields)
}

pub(crate) async fn random(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (_, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    reply(hyperion_vault_transit::random(&*api.entropy, &segments(call), &fields), &fields)
}

/// Further segments stay in the second one, which makes it invalid.
fn segments(call: &Call) -> Vec<&str> {
    if call.parameter.is_empty() { Vec::new() } else { call.parameter.splitn(2, '/').collect() }
}

fn reply(result: Result<Response, EngineError>, fields: &Fields<'_>) -> HandlerResult {
    let response = result.map_err(|error| match error {
        EngineError::Invalid(message) => AppError::Invalid(message),
        other => AppError::internal(other),
    })?;
    Ok(response.data.map_or_else(Reply::no_content, Reply::data).warn_ignored(&fields.unknown()))
}
