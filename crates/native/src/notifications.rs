//! Handlers for the destinations of notifications.

use axum::http::StatusCode;
use hyperion_vault_api::notifications::{
    AddedDestination, DestinationInfo, DestinationRequest, DestinationTest,
};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app_operations::notifications::{DestinationStatus, NewDestination, Notifications};
use hyperion_vault_app_operations::problems::Problems;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;

pub(crate) async fn list(
    notifications: &Notifications,
    problems: &Problems,
    call: &mut Call,
) -> HandlerResult {
    let statuses = notifications.list(call.admin()?, problems.latest().unwrap_or_default())?;
    let infos: Vec<_> = statuses.iter().map(info).collect();
    Ok(respond::json(StatusCode::OK, &infos))
}

pub(crate) async fn add(notifications: &Notifications, call: &mut Call) -> HandlerResult {
    let (permit, request) = call.admin_with::<DestinationRequest>().await?;
    let new = NewDestination {
        url: request.url.expose(),
        format: request.format.as_deref(),
        problems: request.problems,
        changes: request.changes.as_deref(),
        delay_secs: request.delay_secs,
        interval_secs: request.interval_secs,
        replace: request.replace,
    };
    let signing_key =
        notifications.add(permit, &call.parameter, &new, &mut call.audit).await?.map(SecretText::new);
    Ok(respond::secret_json(StatusCode::OK, AddedDestination { signing_key }.to_json()))
}

pub(crate) async fn test(notifications: &Notifications, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    let sent = notifications.test(permit, &call.parameter, &mut call.audit).await?;
    let result =
        DestinationTest { delivered: sent.is_ok(), cause: sent.err().map(|undelivered| undelivered.cause) };
    Ok(respond::json(StatusCode::OK, &result))
}

pub(crate) async fn remove(notifications: &Notifications, call: &mut Call) -> HandlerResult {
    let permit = call.admin()?;
    notifications.remove(permit, &call.parameter, &mut call.audit).await?;
    Ok(respond::no_content())
}

fn info(status: &DestinationStatus) -> DestinationInfo {
    let subscription = &status.subscription;
    let (state, incident) = status.state();
    DestinationInfo {
        name: status.name.clone(),
        format: subscription.format.as_str().to_owned(),
        problems: subscription.problems,
        changes: subscription.changes.clone(),
        delay_secs: subscription.delay.get(),
        interval_secs: subscription.interval.map(Seconds::get),
        added_by: status.added_by.as_ref().map(ToString::to_string),
        state: state.to_owned(),
        since: incident.map(|incident| rfc3339(incident.since)),
        cause: incident.map(|incident| incident.cause.clone()),
    }
}
