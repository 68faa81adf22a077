//! Handlers that confirm verdicts and acknowledge gaps.

use axum::http::StatusCode;
use hyperion_vault_api::offboarding::{
    AcknowledgeRequest, ConfirmReport, ConfirmRequest, GapList, KeyVerdict, RecordGap, SignOff,
};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app_governance::people::{Finding, People, Selection};
use hyperion_vault_app_governance::record::{self, Coverage};
use hyperion_vault_pipeline::{Call, respond};

use super::exposure_report;
use crate::HandlerResult;

pub(crate) async fn confirm(people: &People, call: &mut Call) -> HandlerResult {
    let (_, ConfirmRequest { name, items, keys, harmless, undo, confirm, .. }) = call.admin_with().await?;
    call.audit.set_name(&name);
    let caller = call.principal()?;
    let person = people.find(&caller, &name).await?;
    let selection = Selection { items: &items, keys: &keys, is_harmless: harmless, is_undo: undo };
    let done = people.confirm(&caller, &person, (selection, confirm.as_deref()), &mut call.audit).await?;
    let mut report = ConfirmReport::default();
    report.name = person.exact_name().into();
    report.selected = done.selected.iter().map(key_verdict).collect();
    report.plan = Finding::plan(&done.selected)?;
    report.exposure = exposure_report(&done.exposure);
    Ok(respond::json(StatusCode::OK, &report))
}

pub(crate) async fn list_gaps(people: &People, call: &mut Call) -> HandlerResult {
    let coverage = people.record.gaps(call.reviewer()?).await?;
    Ok(respond::json(StatusCode::OK, &gap_list(&coverage)))
}

pub(crate) async fn acknowledge_gaps(people: &People, call: &mut Call) -> HandlerResult {
    let (_, AcknowledgeRequest { ids, undo, .. }) = call.admin_with().await?;
    let caller = call.principal()?;
    let coverage = people.record.acknowledge(&caller, &ids, undo, &mut call.audit).await?;
    Ok(respond::json(StatusCode::OK, &gap_list(&coverage)))
}

pub(super) fn key_verdict(finding: &Finding) -> KeyVerdict {
    let mut wire = KeyVerdict::default();
    wire.id = finding.place.id();
    wire.key.clone_from(&finding.key);
    wire.verdict = finding.verdict.as_str().into();
    wire.result = finding.result();
    wire.settled = finding.is_settled();
    wire.advice = finding.verdict.advice().into();
    wire.confirmed = finding.confirmed.as_ref().map(sign_off);
    wire
}

fn gap_list(coverage: &Coverage) -> GapList {
    let mut list = GapList::default();
    for gap in &coverage.gaps {
        let mut wire = RecordGap::default();
        wire.id = gap.id();
        wire.from = gap.start().map(rfc3339);
        wire.until = rfc3339(gap.until);
        wire.cause = gap.cause.describe();
        wire.acknowledged = coverage.acknowledgement(gap).map(sign_off);
        list.gaps.push(wire);
    }
    list
}

fn sign_off(stored: &record::SignOff) -> SignOff {
    let mut wire = SignOff::default();
    wire.by.clone_from(&stored.by);
    wire.at = rfc3339(stored.at);
    wire
}
