//! Handlers for the previews of a project.

use axum::http::StatusCode;
use hyperion_vault_api::previews::{PreviewInfo, PreviewRequest};
use hyperion_vault_api::projects::ProjectChange;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_pipeline::{Call, respond};
use hyperion_vault_projects::{ListedPreview, PreviewAction, PreviewChange, Projects};

use crate::HandlerResult;

pub(crate) async fn list(projects: &Projects, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    call.no_query()?;
    let infos: Vec<_> = projects.previews(&caller, &call.parameter)?.into_iter().map(info).collect();
    Ok(respond::json(StatusCode::OK, &infos))
}

pub(crate) async fn create(projects: &Projects, call: &mut Call) -> HandlerResult {
    apply(projects, PreviewAction::Create, call).await
}

pub(crate) async fn delete(projects: &Projects, call: &mut Call) -> HandlerResult {
    apply(projects, PreviewAction::Delete, call).await
}

async fn apply(projects: &Projects, action: PreviewAction, call: &mut Call) -> HandlerResult {
    let (caller, PreviewRequest { environment, name, dry_run }) =
        call.principal_with::<PreviewRequest>().await?;
    let change = PreviewChange { action, environment: &environment, name: &name, is_dry_run: dry_run };
    let report = projects.change_preview(&caller, &call.parameter, change, &mut call.audit).await?;
    let project = report.project.map(crate::projects::info);
    let body = ProjectChange { dry_run, steps: report.steps, warnings: report.warnings, project };
    Ok(respond::json(StatusCode::OK, &body))
}

fn info(preview: ListedPreview) -> PreviewInfo {
    PreviewInfo {
        environment: preview.environment,
        name: preview.name,
        path: preview.path,
        expires_at: rfc3339(preview.expires_at),
    }
}
