//! The Audit page: records from all nodes and the anchoring status of each trail.

use axum::body::Body;
use axum::http::StatusCode;
use hyperion_vault_app::audit_trails::{Cursor, FoundRecords};
use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::{Action, Outcome, PAGE_RECORDS_MAX, Query, Record};
use hyperion_vault_core::state::table::audit_heads::AnchoredHead;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_pipeline::Call;

use crate::answer::{self, extent, screen};
use crate::failure::{Answered, Failure};
use crate::frontend::Page;
use crate::session::Visitor;
use crate::view::{About, Audit, AuditFilter, AuditRecord, Ended, Proof, Trail};

const SHOWN_RECORDS_MAX: usize = 50;
const DOWNLOADED_RECORDS_MAX: usize = 10_000;
const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// Number of hex digits in an abbreviated hash.
const HASH_LETTERS: usize = 12;

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let (filter, cursor) = asked(&visitor, call)?;
    let query = query(&filter, visitor.now, SHOWN_RECORDS_MAX);
    let FoundRecords { records, next, silent } =
        page.audit_trails.search(visitor.admin()?, &query, &cursor).await?;
    let heads = page.audit_heads.all(visitor.admin()?)?;
    let trails: Vec<Trail> = heads.iter().filter_map(|heads| trail(heads, page.node_id)).collect();
    let own = trails.iter().find(|trail| trail.is_this_node);
    let anchored = own.and_then(|own| Some(Proof::Anchored { up_to: own.last, at: own.confirmed_at? }));
    let is_broken = page.audit_log.stats().breaks > 0;
    let proof = if is_broken { Some(Proof::Broken { node: page.node_id }) } else { anchored };
    let audit = Audit {
        frame: visitor.frame(call),
        proof: proof.unwrap_or(Proof::Unconfirmed),
        records: records.iter().map(record).collect(),
        trails,
        silent,
        filter,
        before: next.map(|next| next.to_string()),
    };
    screen(StatusCode::OK, &audit, extent(&call.headers))
}

/// Exports the matching records as JSON Lines.
pub(crate) async fn download(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let (filter, mut cursor) = asked(&visitor, call)?;
    let query = query(&filter, visitor.now, PAGE_RECORDS_MAX);
    let (mut lines, mut count) = (Vec::new(), 0);
    while count < DOWNLOADED_RECORDS_MAX {
        let found = page.audit_trails.search(visitor.admin()?, &query, &cursor).await?;
        if let Some(silent) = found.silent.first() {
            return Err(AppError::unavailable(
                "a part of the trail is missing",
                format!("node {silent} is silent"),
            )
            .into());
        }
        for record in &found.records {
            serde_json::to_writer(&mut lines, record).map_err(AppError::internal)?;
            lines.push(b'\n');
        }
        count += found.records.len();
        let Some(next) = found.next else { break };
        cursor = next;
    }
    Ok(answer::file("audit.jsonl", "application/jsonl", Body::from(lines)))
}

fn asked(visitor: &Visitor, call: &mut Call) -> Result<(AuditFilter, Cursor), Failure> {
    visitor.admin()?;
    let [name, actor, action, outcome, since, before] =
        call.query(["name", "actor", "action", "outcome", "since", "before"])?;
    let [name, actor, action, outcome, since] =
        [name, actor, action, outcome, since].map(|text| text.unwrap_or_default().trim().to_owned());
    let cursor = Cursor::parse(before.as_deref().unwrap_or_default());
    Ok((AuditFilter { name, actor, action, outcome, since }, cursor))
}

fn query(filter: &AuditFilter, now: Timestamp, limit: usize) -> Query {
    let of_kind = |action: &Action| kind_of(*action) == filter.action;
    let ended_so = |outcome: &Outcome| ending_of(*outcome) == filter.outcome;
    Query {
        from: since(&filter.since, now),
        actor_part: filter.actor.clone(),
        about: filter.name.clone(),
        actions: Action::ALL.iter().copied().filter(of_kind).collect(),
        outcomes: Outcome::ALL.iter().copied().filter(ended_so).collect(),
        limit,
        ..Query::default()
    }
}

fn since(code: &str, now: Timestamp) -> Option<Timestamp> {
    let ago = |seconds: u64| Timestamp::from_unix_ms(now.as_unix_ms().saturating_sub(seconds * 1_000));
    match code {
        "hour" => Some(ago(HOUR)),
        "today" => Some(ago(now.as_unix_ms() / 1_000 % DAY)),
        "week" => Some(ago(7 * DAY)),
        "month" => Some(ago(30 * DAY)),
        _ => None,
    }
}

/// Maps an action to its category in [`AuditFilter::ACTIONS`].
fn kind_of(action: Action) -> &'static str {
    match action {
        Action::SecretRead | Action::SecretBatchRead | Action::SecretVerify | Action::ShareOpen => "read",
        Action::SecretCreate
        | Action::SecretUpdate
        | Action::SecretPatch
        | Action::SecretRollBack
        | Action::SecretUndelete
        | Action::SecretMove
        | Action::SecretCopy => "change",
        Action::SecretRotate | Action::SecretPrepare | Action::SecretApply | Action::SecretConfirm => {
            "rotate"
        }
        Action::SecretDelete | Action::SecretPurge | Action::SecretExpire => "delete",
        Action::SessionBegin | Action::SessionEnd => "sign-in",
        _ => "admin",
    }
}

/// Maps an outcome to its category in [`AuditFilter::OUTCOMES`].
fn ending_of(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "done",
        Outcome::Unavailable | Outcome::Error => "failed",
        _ => "refused",
    }
}

fn ended(record: &Record) -> Ended {
    let reason =
        || record.detail.as_deref().map_or_else(|| record.outcome.as_str().replace('_', " "), str::to_owned);
    match ending_of(record.outcome) {
        "done" => Ended::Done,
        "failed" => Ended::Failed { reason: reason() },
        _ => Ended::Refused { reason: reason() },
    }
}

fn record(record: &Record) -> AuditRecord {
    let among = || match record.secrets.as_slice() {
        [] => None,
        [one] => Some(one.name.clone()),
        [first, rest @ ..] => Some(format!("{} and {} more", first.name, rest.len())),
    };
    let is_secret = record.action.as_str().starts_with("secret.");
    AuditRecord {
        at: record.time,
        actor: record.actor.clone(),
        action: record.action.as_str().to_owned(),
        about: match &record.name {
            Some(name) if is_secret => About::Secret { name: name.clone(), version: record.version },
            Some(name) => About::Other { name: name.clone() },
            None => among().map_or(About::Nothing, |name| About::Other { name }),
        },
        ended: ended(record),
        from: record.client.map(|client| client.to_string()).unwrap_or_default(),
    }
}

/// Summarizes a node's latest trail. `heads` is sorted oldest first.
fn trail(heads: &[AnchoredHead], own: u64) -> Option<Trail> {
    let last = heads.last()?;
    Some(Trail {
        node: last.node_id,
        is_this_node: last.node_id == own,
        first: last.begins_by(),
        last: last.seq,
        confirmed_at: Some(last.at),
        head: hex::encode(last.hash).chars().take(HASH_LETTERS).collect(),
    })
}

#[cfg(test)]
mod tests {
    use hyperion_vault_core::time::Seconds;

    use super::*;

    #[test]
    fn spans_are_counted_from_now() {
        let now = Timestamp::EPOCH.plus(Seconds::new(10 * DAY + HOUR));
        let at = |code| since(code, now).map(|at| at.as_unix_ms() / 1_000);
        assert_eq!(
            (at("hour"), at("today"), at("week"), at("")),
            (Some(10 * DAY), Some(10 * DAY), Some(3 * DAY + HOUR), None)
        );
    }
}
