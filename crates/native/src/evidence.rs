//! The handler for the evidence of access requests and temporary grants.

use axum::http::StatusCode;
use hyperion_vault_api::evidence as wire;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app_governance::owners::Owners;
use hyperion_vault_app_governance::people::People;
use hyperion_vault_app_operations::audit::trails::{AuditTrails, EvidenceEntry, EvidenceStep, EvidenceUse};
use hyperion_vault_pipeline::{Call, respond};

use crate::HandlerResult;
use crate::audit::parse_time;

pub(crate) async fn list(
    trails: &AuditTrails,
    owners: &Owners,
    people: &People,
    call: &mut Call,
) -> HandlerResult {
    let caller = call.principal()?;
    let [project, from, to] = call.query(["project", "from", "to"])?;
    let from = parse_time("from", from.as_deref())?;
    let to = parse_time("to", to.as_deref())?;
    project.iter().for_each(|project| call.audit.set_name(project));
    let found = trails
        .evidence(owners, people, &caller, project.as_deref(), from..to, call.audit.request_id())
        .await?;
    let mut body = wire::AccessEvidence::default();
    body.entries = found.entries.into_iter().map(entry).collect();
    body.gaps = found.gaps;
    Ok(respond::json(StatusCode::OK, &body))
}

fn entry(found: EvidenceEntry) -> wire::EvidenceEntry {
    let mut entry = wire::EvidenceEntry::default();
    entry.request = found.request;
    entry.grant = found.grant;
    entry.project = found.project;
    entry.environment = found.environment;
    entry.level = found.level;
    entry.holder = found.holder;
    entry.steps = found.steps.into_iter().map(step).collect();
    let undecided = if found.is_complete { "lapsed" } else { "unknown" };
    found.outcome.unwrap_or(undecided).clone_into(&mut entry.outcome);
    entry.starts_at = found.starts_at.map(rfc3339);
    entry.ends_at = found.ends_at.map(rfc3339);
    entry.reads = found.reads.into_iter().map(used).collect();
    entry.writes = found.writes.into_iter().map(used).collect();
    entry.deletions = found.deletions.into_iter().map(used).collect();
    entry.is_complete = found.is_complete;
    entry
}

fn step(found: EvidenceStep) -> wire::EvidenceStep {
    let mut step = wire::EvidenceStep::default();
    step.step = found.step;
    step.at = rfc3339(found.at);
    step.by = found.by;
    step.reason = found.reason;
    step.duration_secs = found.duration_secs;
    step.is_confirmed = found.is_confirmed;
    step
}

fn used(found: EvidenceUse) -> wire::EvidenceUse {
    let mut used = wire::EvidenceUse::default();
    used.path = found.path;
    used.by = found.by;
    used.count = found.count;
    used.first_at = rfc3339(found.first_at);
    used.last_at = rfc3339(found.last_at);
    used
}
