//! Handlers for this node's lockouts.

use std::net::IpAddr;

use axum::http::StatusCode;
use hyperion_vault_api::lockouts::LockoutInfo;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::access::authentication::LockoutGuard;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::lockout::Scope;
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;

pub(crate) async fn list(lockouts: &LockoutGuard, call: &mut Call) -> HandlerResult {
    let listed = lockouts.list(call.admin()?);
    let infos: Vec<_> = listed
        .iter()
        .map(|lockout| LockoutInfo {
            address: lockout.client.to_string(),
            locked_until: rfc3339(lockout.until),
            scope: (lockout.scope != Scope::Address).then(|| lockout.scope.as_str().to_owned()),
            user: lockout.scope.user().map(str::to_owned),
        })
        .collect();
    Ok(respond::json(StatusCode::OK, &infos))
}

pub(crate) async fn lift(lockouts: &LockoutGuard, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let address = call.parameter.clone();
    call.audit.set_name(&address);
    let address = parse_client(&address).ok_or_else(|| {
        AppError::Invalid("the path must end in an IP address or a network from the lockout list".to_owned())
    })?;
    if lockouts.lift(permit, address, &mut call.audit).await? {
        Ok(respond::no_content())
    } else {
        Err(AppError::NotFound("this address is not locked out").into())
    }
}

/// Parses an IP address, ignoring a prefix length such as `/32`.
fn parse_client(text: &str) -> Option<IpAddr> {
    text.split_once('/').map_or(text, |(address, _)| address).parse().ok()
}
