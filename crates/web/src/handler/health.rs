//! The Health page: alerts, nodes, keys, backups, rotations, leases and lockouts.

use std::collections::BTreeMap;
use std::net::IpAddr;

use axum::body::Body;
use axum::http::StatusCode;
use futures::stream;
use hyperion_vault_app::engines::LeaseStatus;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::keys::recovery::Coverage;
use hyperion_vault_app::keys::rewrap::RewrapProgress;
use hyperion_vault_app::operations::cluster::{ClusterOverview, NewNode, NodeId};
use hyperion_vault_app::ports::{ClusterStatus, MemberStatus, Role};
use hyperion_vault_audit::{Action as AuditAction, Outcome, Query};
use hyperion_vault_core::auth::KvMount;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::policy::{Action, Capability, Requirement};
use hyperion_vault_core::secret::{Secret, SecretKind};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;

use crate::display;
use crate::failure::{HandlerError, HandlerResult, Problem, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::listing::rotation_status;
use crate::notice::{Notice, NoticeKind};
use crate::response::{self, render_mode, render_view};
use crate::session::User;
use crate::view::{
    Alert, Attention, Backups, Field, Health, KmsStatus, Leases, Lockout, Node, NodeState, RecoveryKey,
    Rewrapping, Rotation, Rotations,
};

const SEE_OTHER: u16 = 303;
const HEALTH_PATH: &str = "/ui/health";
/// Clock skew above this threshold raises an alert.
const SKEW_MS_MAX: u64 = 1_000;
/// A longer round trip raises an alert. It is the supported 200 ms plus a margin for load.
const ROUND_TRIP_MS_MAX: u64 = 300;
/// A larger lag raises an alert. Members report four times a second, so a busy cluster always shows some.
const LAG_ENTRIES_MAX: u64 = 5_000;
/// A token that expires within this period raises an alert.
const EXPIRY_WARNING_PERIOD: Seconds = Seconds::new(7 * 86_400);
/// An older backup raises an alert. This applies to clusters too, because deletions replicate to every node.
const BACKUP_AGE_MAX: Seconds = Seconds::new(7 * 86_400);

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let health = ui.health(&user, call).await?;
    render_view(StatusCode::OK, &health, render_mode(&call.headers))
}

pub(crate) async fn attention(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let Health { frame, alerts, may_back_up, .. } = ui.health(&user, call).await?;
    render_view(StatusCode::OK, &Attention { frame, alerts, may_back_up }, RenderMode::Fragment)
}

pub(crate) async fn back_up(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    user.form(call).await?;
    let backup = ui.backups.stream(user.admin()?)?;
    let name = backup.file_name;
    let chunks =
        stream::unfold(backup.chunks, |mut chunks| async move { Some((chunks.recv().await?, chunks)) });
    Ok(response::file(&name, "application/octet-stream", Body::from_stream(chunks)))
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    user.admin()?;
    if form.button("add_node").is_some() {
        return add_node(ui, &user, &form, call).await;
    }
    let Problem { status, message } = match act(ui, &user, &form, call).await {
        Ok(notice) => return ui.redirect_with_notice(call, &notice, HEALTH_PATH),
        Err(failure) => failure.into_problem()?,
    };
    let health = Health { problem: Some(message), ..ui.health(&user, call).await? };
    render_view(status, &health, render_mode(&call.headers))
}

async fn act(ui: &WebUi, user: &User, form: &Form, call: &mut Call) -> Result<Notice, HandlerError> {
    Ok(if let Some(name) = form.button("retry") {
        rotate(ui, user, name, call).await?
    } else if let Some(address) = form.button("lift") {
        lift(ui, user, address, call).await?
    } else if let Some(node) = form.button("promote") {
        call.audit.set_action(AuditAction::ClusterPromoteNode, SEE_OTHER);
        ui.cluster.promote(user.admin()?, parse_node(node, call)?, &mut call.audit).await?;
        Notice::new(NoticeKind::Promoted, &format!("node {node}"))
    } else if let Some(node) = form.button("remove") {
        call.audit.set_action(AuditAction::ClusterRemoveNode, SEE_OTHER);
        ui.cluster.remove(user.admin()?, parse_node(node, call)?, false, &mut call.audit).await?;
        Notice::new(NoticeKind::Removed, &format!("node {node}"))
    } else if let Some(node) = form.button("step_down") {
        call.audit.set_action(AuditAction::ClusterStepDown, SEE_OTHER);
        ui.cluster.step_down(user.admin()?, &mut call.audit).await?;
        Notice::new(NoticeKind::SteppedDown, &format!("node {node}"))
    } else if form.button("rewrap").is_some() {
        call.audit.set_action(AuditAction::KmsRewrap, SEE_OTHER);
        ui.rewrap_passes.begin(user.admin()?, &mut call.audit).await?;
        Notice::new(NoticeKind::Resumed, "Rewrapping")
    } else if form.button("resume").is_some() {
        call.audit.set_action(AuditAction::LeaseResume, SEE_OTHER);
        ui.engines.resume(&user.principal, &mut call.audit).await?;
        Notice::new(NoticeKind::Resumed, "Revocations and rotations")
    } else {
        return Err(AppError::Invalid("the form does not specify an action".to_owned()).into());
    })
}

async fn rotate(ui: &WebUi, user: &User, name: &str, call: &mut Call) -> Result<Notice, HandlerError> {
    call.audit.set_action(AuditAction::SecretRotate, SEE_OTHER);
    call.audit.set_name(name);
    let name = call.mount().name(name).map_err(|_| AppError::NotFound("no such secret"))?;
    let permit = user.principal.authorize(Action::Rotate, &name)?;
    ui.secrets.rotate(permit, None, &mut call.audit).await?;
    Ok(Notice::new(NoticeKind::Rotated, name.as_str()))
}

/// Lifts a lockout. `address` is an IP address or an IPv6 network in CIDR notation.
async fn lift(ui: &WebUi, user: &User, address: &str, call: &mut Call) -> Result<Notice, HandlerError> {
    call.audit.set_action(AuditAction::LockoutLift, SEE_OTHER);
    call.audit.set_name(address);
    let client: Option<IpAddr> = address.split('/').next().and_then(|address| address.parse().ok());
    let client = client.ok_or(AppError::NotFound("this address is not locked out"))?;
    ui.lockouts.lift(user.admin()?, client, &mut call.audit).await.map_err(AppError::from)?;
    Ok(Notice::new(NoticeKind::Unlocked, address.split('/').next().unwrap_or_default()))
}

async fn add_node(ui: &WebUi, user: &User, form: &Form, call: &mut Call) -> HandlerResult {
    call.audit.set_action(AuditAction::ClusterAddNode, SEE_OTHER);
    let id = form.text("id").trim();
    let address = form.text("address").trim();
    call.audit.set_name(id);
    let added = match NewNode::parse(parse_number(id).unwrap_or(0), address) {
        Ok(new) => ui.cluster.add(user.admin()?, new, &mut call.audit).await,
        Err(error) => Err(error),
    };
    let Err(error) = added else {
        return ui.redirect_with_notice(
            call,
            &Notice::new(NoticeKind::Added, &format!("node {id}")),
            HEALTH_PATH,
        );
    };
    let Problem { status, message } = HandlerError::from(error).into_problem()?;
    let mut health = ui.health(user, call).await?;
    health.new_node_id = Field::new(id);
    health.new_node_address = Field::with_error(address, message);
    render_view(status, &health, render_mode(&call.headers))
}

fn parse_node(text: &str, call: &mut Call) -> Result<NodeId, AppError> {
    call.audit.set_name(text);
    NodeId::new(parse_number(text).unwrap_or(0))
}

impl WebUi {
    /// Returns whether any mount has a secret, the automatic secrets of all mounts, and alerts for those that fail.
    async fn rotating_secrets(&self, user: &User) -> Result<(bool, Vec<Secret>, Vec<Alert>), AppError> {
        let mut has_secrets = false;
        let mut rotating = Vec::new();
        let mut failures = Vec::new();
        let additional = self.secret_mounts.enabled()?;
        for mount in [Mount::default()].into_iter().chain(additional.iter().map(KvMount::mount)) {
            let found = self.list_visible_in(user, &mount, "").await?;
            has_secrets |= !found.is_empty();
            failures.extend(found.iter().filter_map(|secret| failing(secret, &mount)));
            rotating.extend(found.into_iter().filter(|secret| secret.kind == SecretKind::Automatic));
        }
        Ok((has_secrets, rotating, failures))
    }

    async fn health(&self, user: &User, call: &mut Call) -> Result<Health, HandlerError> {
        let ClusterOverview { status, has_policies, .. } = self.cluster.overview(user.admin()?)?;
        let (has_secrets, rotating, failures) = self.rotating_secrets(user).await?;
        let backups = self.last_backup(user).await?;
        let nodes: Vec<Node> = status.members.iter().map(|member| node(member, user.now)).collect();
        let rotations = rotations(&rotating, &failures);
        let mut alerts = Vec::new();
        if let Err(reason) = self.readiness.check().await {
            alerts.push(Alert::NotReady { reason: sentence(&reason) });
        }
        let unreadable = self.key_status.verifier.known_failures(user.admin()?);
        alerts.extend(unreadable.first().map(|reason| Alert::KeyUnreadable { reason: sentence(reason) }));
        if self.audit_log.stats().breaks > 0 {
            alerts.push(Alert::AuditBroken { node: self.node_id });
        }
        alerts.extend(failures);
        let leases = self.engines.status()?;
        alerts.extend(lease_alerts(&leases, user));
        alerts.extend(self.engines.expiring_issuers().await?.into_iter().map(Alert::IssuerExpiring));
        alerts.extend(cluster_alerts(&status, user.now));
        if has_policies && call.reads_without_token() {
            alerts.push(Alert::TokenlessReads);
        }
        alerts.extend(self.expiring_tokens(user)?);
        alerts.extend(stale_backup_alert(&backups, user.now).filter(|_| has_secrets));
        let lockouts = self.lockouts.list(user.admin()?).into_iter();
        let frame = user.frame(call);
        Ok(Health {
            leases: (frame.sections.engines || leases != LeaseStatus::default()).then_some(Leases {
                count: leases.leases,
                overdue_revocations: leases.overdue_revocations,
                overdue_deadlines: leases.overdue_deadlines,
            }),
            frame,
            problem: None,
            alerts,
            may_back_up: true,
            nodes,
            new_node_id: Field::default(),
            new_node_address: Field::default(),
            rotations,
            backups,
            keys: keys(
                self.rewrap_passes.progress(user.admin()?).await?,
                &self.key_status.coverage(user.admin()?)?,
            ),
            lockouts: lockouts
                .map(|lockout| Lockout {
                    address: lockout.client.to_string(),
                    blocks: lockout
                        .scope
                        .user()
                        .map_or_else(|| lockout.scope.as_str().replace('_', " "), str::to_owned),
                    until: lockout.until,
                })
                .collect(),
        })
    }

    async fn last_backup(&self, user: &User) -> Result<Backups, HandlerError> {
        let backup = Query {
            actions: vec![AuditAction::BackupTake],
            outcomes: vec![Outcome::Ok],
            limit: 1,
            ..Query::default()
        };
        let found = self.audit_trails.search_recent(user.admin()?, &backup).await?;
        let covers_entire_log = found.next.is_none() && found.unreachable.is_empty();
        let last = found.records.into_iter().next();
        let last = last.map(|record| (record.time, display::actor(display::caller(&record)).to_owned()));
        Ok(Backups { last, covers_entire_log })
    }

    fn expiring_tokens(&self, user: &User) -> Result<Vec<Alert>, HandlerError> {
        let tokens = self.tokens.list(user.admin()?)?.into_iter().filter(|token| token.is_live(user.now));
        let expiring = tokens.filter_map(|token| {
            let at = token.expires_at.filter(|at| *at < user.now.plus(EXPIRY_WARNING_PERIOD))?;
            Some(Alert::TokenExpiring { token: token.name.to_string(), at, used_at: token.last_used_at })
        });
        Ok(expiring.collect())
    }
}

fn lease_alerts(status: &LeaseStatus, user: &User) -> Vec<Alert> {
    let may_resume =
        Requirement::WithSudo(Capability::Update).check(&user.principal.acl, "sys/leases/resume").is_ok();
    let alerts = [
        (status.is_paused, Alert::LeasesPaused { may_resume }),
        (status.overdue_revocations > 0, Alert::RevocationsOverdue { count: status.overdue_revocations }),
        (status.overdue_deadlines > 0, Alert::DeadlinesOverdue { count: status.overdue_deadlines }),
    ];
    alerts.into_iter().filter_map(|(applies, alert)| applies.then_some(alert)).collect()
}

/// Reports a stale or missing backup. It counts as missing only if the whole audit trail was searched.
fn stale_backup_alert(backups: &Backups, now: Timestamp) -> Option<Alert> {
    let last_at = backups.last.as_ref().map(|(at, _)| *at);
    let is_old = last_at.map_or(backups.covers_entire_log, |at| at.plus(BACKUP_AGE_MAX) < now);
    is_old.then_some(Alert::BackupStale { last_at })
}

fn failing(secret: &Secret, mount: &Mount) -> Option<Alert> {
    let Rotation::Failing { since, reason, next_attempt_at } = rotation_status(secret) else { return None };
    Some(Alert::RotationFailing {
        secret: secret.name.to_string(),
        mount: mount.path().to_owned(),
        reason,
        since,
        next_attempt_at,
    })
}

fn last_contact_at(member: &MemberStatus, now: Timestamp) -> Option<Timestamp> {
    let ago_ms = u64::try_from(member.last_contact?.as_millis()).unwrap_or(u64::MAX);
    Some(Timestamp::from_unix_ms(now.as_unix_ms().saturating_sub(ago_ms)))
}

fn round_trip_ms(member: &MemberStatus) -> Option<u64> {
    member.round_trip.map(|round_trip| u64::try_from(round_trip.as_millis()).unwrap_or(u64::MAX))
}

fn cluster_alerts(status: &ClusterStatus, now: Timestamp) -> Vec<Alert> {
    let mut alerts = Vec::from_iter((!status.committing).then_some(Alert::CommitsFailing));
    alerts.extend(status.members.iter().flat_map(|member| node_alerts(member, now)));
    let voters = status.members.iter().filter(|member| member.voter);
    let reachable = voters.clone().filter(|member| member.reachable).count();
    if voters.clone().count() > 1 && reachable <= voters.count() / 2 + 1 && reachable < status.members.len() {
        alerts.push(Alert::QuorumAtRisk);
    }
    alerts
}

fn node_alerts(member: &MemberStatus, now: Timestamp) -> Vec<Alert> {
    let node = member.node_id;
    if !member.reachable {
        let since = last_contact_at(member, now);
        return vec![Alert::NodeUnreachable { node, address: member.address.clone(), since }];
    }
    let skew = member.clock_skew_ms.filter(|skew| skew.unsigned_abs() > SKEW_MS_MAX);
    let round_trip = round_trip_ms(member).filter(|ms| *ms > ROUND_TRIP_MS_MAX);
    let lag = member.lag.filter(|entries| *entries > LAG_ENTRIES_MAX);
    let alerts = [
        member
            .severe_impairment()
            .map(|found| Alert::NodeImpaired { node, description: found.description() }),
        (member.disk_nearly_full == Some(true)).then_some(Alert::DiskNearlyFull { node }),
        member
            .lacks_kms()
            .then_some(Alert::KmsUnusable { node, is_leader: member.role == Some(Role::Leader) }),
        skew.map(|skew_ms| Alert::ClockSkew { node, skew_ms }),
        round_trip.map(|round_trip_ms| Alert::SlowLink { node, round_trip_ms }),
        lag.map(|entries| Alert::NodeLagging { node, entries }),
    ];
    alerts.into_iter().flatten().collect()
}

fn node(member: &MemberStatus, now: Timestamp) -> Node {
    Node {
        id: member.node_id,
        address: member.address.clone(),
        state: match member.role {
            _ if !member.reachable => NodeState::Unreachable,
            Some(Role::Leader) => NodeState::Leader,
            _ if !member.voter => NodeState::Learner,
            _ => NodeState::Follower,
        },
        behind: member.lag,
        round_trip_ms: round_trip_ms(member),
        clock_skew_ms: member.clock_skew_ms,
        version: member.version.clone(),
        last_contact_at: last_contact_at(member, now),
    }
}

fn rotations(rotating: &[Secret], failures: &[Alert]) -> Rotations {
    let mut failing: BTreeMap<String, u64> = BTreeMap::new();
    for alert in failures {
        if let Alert::RotationFailing { mount, .. } = alert {
            *failing.entry(mount.clone()).or_default() += 1;
        }
    }
    let next = rotating
        .iter()
        .filter_map(|secret| Some((secret.next_rotation_at?, secret)))
        .min_by_key(|(at, _)| *at);
    let rotated = rotating.iter().filter(|secret| secret.current.get() > 1);
    let last = rotated.max_by_key(|secret| secret.updated_at);
    Rotations {
        secrets: rotating.len() as u64,
        last: last.map(|secret| (secret.name.to_string(), secret.updated_at)),
        next: next.map(|(at, secret)| (secret.name.to_string(), at)),
        failing: failing.into_iter().collect(),
    }
}

fn keys(progress: RewrapProgress, coverage: &Coverage) -> KmsStatus {
    let RewrapProgress { enabled, rewrap_state, pending, .. } = progress;
    let rewrapping = if pending.count() > 0 {
        Rewrapping::Pending {
            done: pending.total_versions.saturating_sub(pending.versions),
            versions: pending.total_versions,
            is_running: rewrap_state.as_ref().is_some_and(|rewrap_state| rewrap_state.pass.is_some()),
        }
    } else if enabled {
        Rewrapping::Done {
            at: rewrap_state.as_ref().and_then(|rewrap_state| rewrap_state.completed_rotation_at),
        }
    } else {
        Rewrapping::Off
    };
    KmsStatus {
        master_key: rewrap_state.map(|rewrap_state| rewrap_state.target.kms_key_id).unwrap_or_default(),
        rewrapping,
        recovery: match coverage.pending() {
            _ if coverage.recipients.is_empty() => RecoveryKey::None,
            0 => RecoveryKey::Complete,
            _ => RecoveryKey::Partial {
                covered: if coverage.is_integrity_key_covered { coverage.covered_versions } else { 0 },
                versions: coverage.total_versions,
            },
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alerts_on_stale_or_missing_backup() {
        let now = Timestamp::from_unix_ms(90 * 86_400_000);
        let backup = |days_ago: u64| {
            let at = Timestamp::from_unix_ms((90 - days_ago) * 86_400_000);
            Backups { last: Some((at, "backup".to_owned())), covers_entire_log: false }
        };
        assert_eq!(stale_backup_alert(&backup(6), now), None);
        assert!(matches!(stale_backup_alert(&backup(8), now), Some(Alert::BackupStale { last_at: Some(_) })));
        let none = |covers_entire_log| stale_backup_alert(&Backups { last: None, covers_entire_log }, now);
        assert_eq!((none(true), none(false)), (Some(Alert::BackupStale { last_at: None }), None));
    }
}
