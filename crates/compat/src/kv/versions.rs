//! Deletes, undeletes and destroys individual versions.

use hyperion_vault_app::secrets::VersionsChange;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_pipeline::{Call, RequestError};

use super::secret_name;
use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

pub(crate) async fn delete_latest(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let permit = principal.authorize(Operation::DeleteCurrent, &secret_name(call)?)?;
    api.secrets.delete_current(permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn delete(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    change(api, VersionsChange::Delete, Operation::DeleteVersions, call).await
}

pub(crate) async fn undelete(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    change(api, VersionsChange::Undelete, Operation::UndeleteVersions, call).await
}

pub(crate) async fn destroy(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    change(api, VersionsChange::Destroy, Operation::DestroyVersions, call).await
}

async fn change(
    api: &VaultApi,
    change: VersionsChange,
    operation: Operation,
    call: &mut Call,
) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    principal.authorize(operation, &name)?;
    let body = call.bytes().await?;
    let permit = call.principal()?.authorize(operation, &name)?;
    let numbers = numbers(&Fields::parse(&body)?)?;
    api.secrets.change_versions(permit, change, &numbers, &mut call.audit).await?;
    Ok(Reply::no_content())
}

fn numbers(fields: &Fields<'_>) -> Result<Vec<VersionNumber>, RequestError> {
    let requested = fields.numbers("versions")?.filter(|requested| !requested.is_empty());
    let requested = requested.ok_or_else(|| invalid("No version number provided"))?;
    // Version numbers start at 1. Others are ignored, like any missing version.
    let numbers = requested.into_iter().filter_map(|number| u64::try_from(number).ok());
    Ok(numbers.filter(|number| *number > 0).map(VersionNumber::new).collect())
}
