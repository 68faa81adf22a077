//! Handlers for the access to a project, and for what its owners may see.

use axum::http::StatusCode;
use hyperion_vault_api::access::{ProjectAccessListing, SetupReport};
use hyperion_vault_api::layers::EffectiveAccess;
use hyperion_vault_api::owners::{
    ProjectAccess, ProjectCredential, ProjectLoginRequest, ProjectMember, ProjectTokenRequest,
    RevokeCredentialRequest, SetAccessRequest,
};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_api::tokens::IssuedToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app_governance::owners::{
    Grantee, ListedCredential, Member, NewCredential, Owners, ProjectToken,
};
use hyperion_vault_app_governance::people::People;
use hyperion_vault_app_governance::review::Effective;
use hyperion_vault_app_governance::setup::{Provider, SetupResult};
use hyperion_vault_app_operations::audit::trails::AuditTrails;
use hyperion_vault_app_operations::problems::Problems;
use hyperion_vault_audit::{PAGE_RECORDS_DEFAULT, PAGE_RECORDS_MAX};
use hyperion_vault_core::policy::ProjectPermit;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::query::parse_limit;
use hyperion_vault_pipeline::{Call, RequestError, respond};

use crate::HandlerResult;

pub(crate) async fn access(owners: &Owners, call: &mut Call) -> HandlerResult {
    let permit = permit(owners, call)?;
    call.no_query()?;
    let found = owners.access(&permit).await?;
    let mut body = ProjectAccessListing::default();
    let known = found.members.iter().filter_map(|own| Some((own.name.clone(), own.known_as.clone()?)));
    body.known_as = known.collect();
    body.tokenless_reads = call.reads_without_token() && permit.caller().mount.is_built_in();
    for found in owners.effective_access(&permit).await? {
        let Effective { kind, name, known_as, environment, level, through } = found;
        body.known_as.extend(known_as.map(|known| (name.clone(), known)));
        let [kind, level] = [kind, level].map(str::to_owned);
        body.effective.push(EffectiveAccess { kind, name, environment, level, through });
    }
    body.access = ProjectAccess {
        members: found.members.into_iter().map(member).collect(),
        credentials: found.credentials.into_iter().map(credential).collect(),
    };
    Ok(respond::json(StatusCode::OK, &body))
}

pub(crate) async fn set_access(owners: &Owners, call: &mut Call) -> HandlerResult {
    permit(owners, call)?;
    let SetAccessRequest { kind, name, access } = call.json().await?;
    let permit = permit(owners, call)?;
    let grantee = Grantee::parse(&kind, &name)?;
    let full_name = owners.set_access(&permit, &grantee, &access, &mut call.audit).await?;
    owners.announce_kept(&permit, &grantee, &access).await;
    Ok(crate::people::changed((kind == "person").then_some(full_name.as_str())))
}

pub(crate) async fn add_login(owners: &Owners, call: &mut Call) -> HandlerResult {
    permit(owners, call)?;
    let request = call.json::<ProjectLoginRequest>().await?;
    let permit = permit(owners, call)?;
    let new = NewCredential { name: &request.name, environment: &request.environment, level: &request.level };
    let provider = Provider::parse(&request.provider)
        .map_err(|_| AppError::Invalid("provider must be github, gitlab or kubernetes".to_owned()))?;
    let SetupResult { created, instructions, snippet } =
        owners.add_login(&permit, new, provider, &request.answers, &mut call.audit).await?;
    Ok(respond::json(StatusCode::CREATED, &SetupReport { created, instructions, snippet }))
}

pub(crate) async fn issue_token(owners: &Owners, call: &mut Call) -> HandlerResult {
    permit(owners, call)?;
    let request = call.json::<ProjectTokenRequest>().await?;
    let permit = permit(owners, call)?;
    let new = NewCredential { name: &request.name, environment: &request.environment, level: &request.level };
    let lifetime = request.expires_in_secs.map(Seconds::new);
    let ProjectToken { name, role, token } =
        owners.issue_token(&permit, new, lifetime, request.allowed_ips, &mut call.audit).await?;
    let issued = IssuedToken { name, role, token: SecretText::new(token) };
    Ok(respond::secret_json(StatusCode::CREATED, issued.to_json()))
}

pub(crate) async fn revoke(owners: &Owners, call: &mut Call) -> HandlerResult {
    permit(owners, call)?;
    let RevokeCredentialRequest { name } = call.json().await?;
    let permit = permit(owners, call)?;
    owners.revoke(&permit, &name, &mut call.audit).await?;
    Ok(respond::no_content())
}

pub(crate) async fn readers(owners: &Owners, people: &People, call: &mut Call) -> HandlerResult {
    let permit = permit(owners, call)?;
    call.no_query()?;
    Ok(respond::json(StatusCode::OK, &crate::uses::report(people.project_readers(&permit).await?)))
}

pub(crate) async fn audit(owners: &Owners, trails: &AuditTrails, call: &mut Call) -> HandlerResult {
    let permit = permit(owners, call)?;
    let [grant, limit, cursor] = call.query(["grant", "limit", "cursor"])?;
    let limit = parse_limit(limit.as_deref(), PAGE_RECORDS_DEFAULT, PAGE_RECORDS_MAX)?;
    let cursor = crate::audit::parse_cursor(&cursor.unwrap_or_default())?;
    crate::audit::respond_with(match grant {
        Some(id) => trails.search_grant(&owners.temporary_grant(&permit, &id).await?, limit, &cursor).await?,
        None => trails.search_project(owners, &permit, limit, &cursor).await?,
    })
}

pub(crate) async fn problems(owners: &Owners, problems: &Problems, call: &mut Call) -> HandlerResult {
    let permit = permit(owners, call)?;
    call.no_query()?;
    let found = problems.of_project(&permit).await;
    let mut body = Vec::from_iter(found.iter().map(|problem| crate::problems::info(problem, None)));
    body.iter_mut().for_each(|problem| problem.acceptable &= permit.is_admin());
    Ok(respond::json(StatusCode::OK, &body))
}

/// A handler calls this before and after reading a body, because the token may be revoked meanwhile.
pub(crate) fn permit(owners: &Owners, call: &mut Call) -> Result<ProjectPermit, RequestError> {
    let caller = call.principal()?;
    Ok(owners.authorize(&caller, &call.parameter)?)
}

fn member(Member { kind, name, environment, level, is_removable, .. }: Member) -> ProjectMember {
    ProjectMember {
        kind: kind.to_owned(),
        name,
        environment,
        level: level.to_owned(),
        removable: is_removable,
    }
}

fn credential(listed: ListedCredential) -> ProjectCredential {
    ProjectCredential {
        kind: listed.kind.to_owned(),
        name: listed.name,
        full_name: listed.full_name,
        environment: listed.environment,
        level: listed.level.to_owned(),
        description: listed.description,
        created_by: listed.created_by,
        created_at: rfc3339(listed.created_at),
        expires_at: listed.expires_at.map(rfc3339),
    }
}
