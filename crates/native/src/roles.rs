//! Handlers for roles.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use hyperion_vault_api::json::Object;
use hyperion_vault_api::roles::{CreateRoleRequest, Permission, RoleInfo, SetPermissionsRequest};
use hyperion_vault_app::access::roles::{NewRole, Roles, revision_of};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Action, PathPattern, Role, Rule};
use hyperion_vault_core::secret::Description;
use hyperion_vault_pipeline::{Call, respond};
use hyperion_vault_projects::Projects;

use crate::HandlerResult;

pub(crate) async fn create(roles: &Roles, projects: &Projects, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<CreateRoleRequest>().await?;
    let name = parse_name(&request.name, call)?;
    let description = request.description.as_deref().map(Description::parse).transpose();
    let new = NewRole {
        name,
        description: description.map_err(|error| AppError::Invalid(error.to_string()))?,
        is_admin: request.is_admin.unwrap_or(false),
        rules: parse_rules(
            &request.permissions.unwrap_or_default(),
            &request.path_permissions.unwrap_or_default(),
        )?,
    };
    let role = projects.create_role(roles, permit, new, &mut call.audit).await?;
    Ok(respond::json(StatusCode::CREATED, &details(roles, &role)?))
}

pub(crate) async fn list(roles: &Roles, call: &mut Call) -> HandlerResult {
    let listed = roles.list(call.reviewer()?)?;
    Ok(respond::json(
        StatusCode::OK,
        &listed.iter().map(|role| details(roles, role)).collect::<Result<Vec<_>, _>>()?,
    ))
}

pub(crate) async fn read(roles: &Roles, call: &mut Call) -> HandlerResult {
    let permit = call.reviewer()?;
    let name = parse_parameter(call)?;
    let role = roles.read(permit, &name, &mut call.audit)?;
    Ok(respond::json(StatusCode::OK, &details(roles, &role)?))
}

pub(crate) async fn set_permissions(roles: &Roles, call: &mut Call) -> HandlerResult {
    call.admin()?;
    let name = parse_parameter(call)?;
    let request: SetPermissionsRequest = call.json().await?;
    let permit = call.admin()?;
    let rules = parse_rules(&request.permissions, &request.path_permissions.unwrap_or_default())?;
    let role = match request.replaces {
        None => roles.set_rules(permit, name, rules, &mut call.audit).await?,
        Some(seen) => {
            let revision = revision_with(&roles.read(permit.clone(), &name, &mut call.audit)?, seen)?;
            roles.edit_rules(permit, name, (rules, &revision), &mut call.audit).await?
        }
    };
    Ok(respond::json(StatusCode::OK, &details(roles, &role)?))
}

pub(crate) async fn delete(roles: &Roles, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_parameter(call)?;
    roles.delete(permit, name, &mut call.audit).await?;
    Ok(respond::no_content())
}

/// Returns the role's revision if it has exactly the rules that the client has `seen`.
fn revision_with(role: &Role, seen: Vec<Object<Permission>>) -> Result<String, AppError> {
    let key = |rule: Permission| (rule.action, rule.path);
    let seen: BTreeSet<_> = seen.into_iter().map(|Object(rule)| key(rule)).collect();
    if seen != role.rules.iter().map(|rule| key(rule.into())).collect() {
        return Err(AppError::Conflict("someone else has changed the role; try again".to_owned()));
    }
    Ok(revision_of(role))
}

fn parse_parameter(call: &mut Call) -> Result<RoleName, AppError> {
    let name = call.parameter.clone();
    parse_name(&name, call)
}

fn parse_name(name: &str, call: &mut Call) -> Result<RoleName, AppError> {
    call.audit.set_name(name);
    RoleName::parse(name).map_err(|error| AppError::Invalid(format!("name {error}")))
}

fn details(roles: &Roles, role: &Role) -> Result<RoleInfo, AppError> {
    Ok(RoleInfo::new(role, roles.warnings(role)?))
}

fn parse_rules(names: &[Object<Permission>], paths: &[Object<Permission>]) -> Result<Vec<Rule>, AppError> {
    let names = parse_field("permissions", names, PathPattern::parse)?;
    Ok([names, parse_field("path_permissions", paths, PathPattern::parse_full)?].concat())
}

fn parse_field<E: std::fmt::Display>(
    field: &str,
    permissions: &[Object<Permission>],
    parse_path: fn(&str) -> Result<PathPattern, E>,
) -> Result<Vec<Rule>, AppError> {
    let mut rules = Vec::new();
    for (index, Object(permission)) in permissions.iter().enumerate() {
        let action = Action::parse(&permission.action).ok_or_else(|| {
            let known = Action::ALL.map(|(_, text)| text).join(", ");
            AppError::Invalid(format!("{field}[{index}].action must be one of {known}"))
        })?;
        let path = parse_path(&permission.path)
            .map_err(|error| AppError::Invalid(format!("{field}[{index}].path {error}")))?;
        rules.push(Rule { action, path });
    }
    Ok(rules)
}
