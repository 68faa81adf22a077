//! Handlers for the username and password auth method.

use hyperion_vault_app::logins::{LoginError, MountedAuthMethod, Origin, UserInput};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::User;
use hyperion_vault_core::policy::call::{SetUserPassword, SetUserPolicies};
use hyperion_vault_pipeline::RequestError;
use zeroize::Zeroizing;

use super::token_fields::{self, TokenFields};
use super::{ManagementRequest, required, unsupported};
use crate::VaultApi;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (List, ["users"]) => request.list::<User>(),
        (Read, ["users", name]) => {
            request.read(request.name(name)?, |user: User| TokenFields::new(&user.token))
        }
        (Write, ["users", name]) => write_user(request, name, audit).await,
        (Delete, ["users", name]) => request.delete::<User>(name, audit).await,
        (Write, ["users", name, "password"]) => set_password(request, name, audit).await,
        (Write, ["users", name, "policies"]) => set_policies(request, name, audit).await,
        _ => Ok(unsupported()),
    }
}

async fn write_user(request: &ManagementRequest<'_>, name: &str, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.permit_write(request.name(name)?)?;
    let (input, warnings) = (input(request.fields)?, request.warnings(audit)?);
    request.api.logins.write_user(&permit, input, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

async fn set_password(
    request: &ManagementRequest<'_>,
    name: &str,
    audit: &mut AuditContext,
) -> HandlerResult {
    let permit = request.caller.permit(SetUserPassword(request.name(name)?))?;
    let password = Zeroizing::new(required(request.fields.text("password")?, "password")?);
    let warnings = request.ignored_fields(audit)?;
    request.api.logins.set_password(&permit, password, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

async fn set_policies(
    request: &ManagementRequest<'_>,
    name: &str,
    audit: &mut AuditContext,
) -> HandlerResult {
    let permit = request.caller.permit(SetUserPolicies(request.name(name)?))?;
    let policies = token_fields::policies(request.fields)?;
    let warnings = request.ignored_fields(audit)?;
    request.api.logins.set_user_policies(&permit, policies, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn input(fields: &Fields<'_>) -> Result<UserInput, RequestError> {
    let password = fields.text("password")?.filter(|password| !password.is_empty());
    Ok(UserInput { password: password.map(Zeroizing::new), token: token_fields::read(fields)? })
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &MountedAuthMethod, &[u8]),
    name: &str,
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<IssuedServiceToken, LoginError>, RequestError> {
    let password = Zeroizing::new(required(Fields::parse(body)?.text("password")?, "password")?);
    Ok(api.logins.log_in_by_password(mounted, (name, password), origin, audit).await)
}
