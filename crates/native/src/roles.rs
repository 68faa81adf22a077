//! Handlers for roles.

use axum::http::StatusCode;
use hyperion_vault_api::json::Object;
use hyperion_vault_api::roles::{CreateRoleRequest, Permission, RoleInfo, SetPermissionsRequest};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::roles::{NewRole, Roles};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::{Action, PathPattern, Rule};
use hyperion_vault_core::secret::Description;
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;

pub(crate) async fn create(roles: &Roles, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<CreateRoleRequest>().await?;
    let name = parse_name(&request.name, call)?;
    let description = request.description.as_deref().map(Description::parse).transpose();
    let new = NewRole {
        name,
        description: description.map_err(|error| AppError::Invalid(error.to_string()))?,
        is_admin: request.is_admin.unwrap_or(false),
        rules: parse_rules(&request.permissions.unwrap_or_default())?,
    };
    let role = roles.create(permit, new, &mut call.audit).await?;
    Ok(respond::json(StatusCode::CREATED, &RoleInfo::from(&role)))
}

pub(crate) async fn list(roles: &Roles, call: &mut Call) -> HandlerResult {
    let listed = roles.list(call.admin()?)?;
    Ok(respond::json(StatusCode::OK, &listed.iter().map(RoleInfo::from).collect::<Vec<_>>()))
}

pub(crate) async fn read(roles: &Roles, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_parameter(call)?;
    let role = roles.read(permit, &name, &mut call.audit)?;
    Ok(respond::json(StatusCode::OK, &RoleInfo::from(&role)))
}

pub(crate) async fn set_permissions(roles: &Roles, call: &mut Call) -> HandlerResult {
    call.admin()?;
    let name = parse_parameter(call)?;
    let request: SetPermissionsRequest = call.json().await?;
    let permit = call.admin()?;
    let rules = parse_rules(&request.permissions)?;
    let role = roles.set_rules(permit, name, rules, &mut call.audit).await?;
    Ok(respond::json(StatusCode::OK, &RoleInfo::from(&role)))
}

pub(crate) async fn delete(roles: &Roles, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let name = parse_parameter(call)?;
    roles.delete(permit, name, &mut call.audit).await?;
    Ok(respond::no_content())
}

fn parse_parameter(call: &mut Call) -> Result<RoleName, AppError> {
    let name = call.parameter.clone();
    parse_name(&name, call)
}

fn parse_name(name: &str, call: &mut Call) -> Result<RoleName, AppError> {
    call.audit.set_name(name);
    RoleName::parse(name).map_err(|error| AppError::Invalid(format!("name {error}")))
}

fn parse_rules(permissions: &[Object<Permission>]) -> Result<Vec<Rule>, AppError> {
    let rules = permissions.iter().enumerate();
    rules.map(|(index, Object(permission))| parse_rule(index, permission)).collect()
}

fn parse_rule(index: usize, permission: &Permission) -> Result<Rule, AppError> {
    let action = Action::parse(&permission.action).ok_or_else(|| {
        let known: Vec<_> = Action::ALL.iter().map(|(_, text)| *text).collect();
        AppError::Invalid(format!("permissions[{index}].action must be one of {}", known.join(", ")))
    })?;
    let path = PathPattern::parse(&permission.path)
        .map_err(|error| AppError::Invalid(format!("permissions[{index}].path {error}")))?;
    Ok(Rule { action, path })
}
