//! The Health page: alerts, nodes, keys, backups, rotations and lockouts.

use std::net::IpAddr;

use axum::body::Body;
use axum::http::StatusCode;
use futures::stream;
use hyperion_vault_app::cluster::{ClusterOverview, NewNode, NodeId};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::{MemberStatus, Role};
use hyperion_vault_app::rewrap::RewrapProgress;
use hyperion_vault_audit::{Action as Deed, Outcome, Query};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Action;
use hyperion_vault_core::secret::{Secret, SecretKind};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;

use crate::answer::{self, extent, screen};
use crate::failure::{Answered, Failure, sentence};
use crate::form::Form;
use crate::frontend::Page;
use crate::html::Extent;
use crate::listing::rotation_of;
use crate::notice::{Done, Notice};
use crate::session::Visitor;
use crate::view::{
    Attention, Backups, Concern, Field, Health, KeyManagement, Lockout, Node, NodeState, Rewrapping,
    Rotation, Rotations,
};

const SEE_OTHER: u16 = 303;
const HERE: &str = "/ui/health";
/// Clock skew above this threshold raises an alert.
const SKEW_MS_MAX: u64 = 1_000;
/// A token that expires within this period raises an alert.
const SOON: Seconds = Seconds::new(7 * 86_400);
/// An older backup raises an alert. This applies to clusters too, because deletions replicate to every node.
const BACKUP_AGE_MAX: Seconds = Seconds::new(7 * 86_400);

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let health = page.health(&visitor, call).await?;
    screen(StatusCode::OK, &health, extent(&call.headers))
}

pub(crate) async fn attention(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let Health { frame, concerns, may_back_up, .. } = page.health(&visitor, call).await?;
    screen(StatusCode::OK, &Attention { frame, concerns, may_back_up }, Extent::Part)
}

pub(crate) async fn back_up(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    visitor.form(call).await?;
    let backup = page.backups.stream(visitor.admin()?)?;
    let name = backup.file_name;
    let chunks =
        stream::unfold(backup.chunks, |mut chunks| async move { Some((chunks.recv().await?, chunks)) });
    Ok(answer::file(&name, "application/octet-stream", Body::from_stream(chunks)))
}

pub(crate) async fn act(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    visitor.admin()?;
    if form.button("add_node").is_some() {
        return add_node(page, &visitor, &form, call).await;
    }
    let notice = if let Some(name) = form.button("retry") {
        rotate(page, &visitor, name, call).await?
    } else if let Some(address) = form.button("lift") {
        lift(page, &visitor, address, call).await?
    } else if let Some(node) = form.button("promote") {
        call.audit.asks(Deed::ClusterPromoteNode, SEE_OTHER);
        page.cluster.promote(visitor.admin()?, parse_node(node, call)?, &mut call.audit).await?;
        Notice::new(Done::Saved, &format!("node {node}"))
    } else if let Some(node) = form.button("remove") {
        call.audit.asks(Deed::ClusterRemoveNode, SEE_OTHER);
        page.cluster.remove(visitor.admin()?, parse_node(node, call)?, false, &mut call.audit).await?;
        Notice::new(Done::Removed, &format!("node {node}"))
    } else if let Some(node) = form.button("step_down") {
        call.audit.asks(Deed::ClusterStepDown, SEE_OTHER);
        page.cluster.step_down(visitor.admin()?, &mut call.audit).await?;
        Notice::new(Done::HandedOver, &format!("node {node}"))
    } else if form.button("rewrap").is_some() {
        call.audit.asks(Deed::KmsRewrap, SEE_OTHER);
        page.rewrap_passes.force(visitor.admin()?, &mut call.audit).await?;
        Notice::new(Done::Rewrapped, "the data keys")
    } else {
        return Err(AppError::Invalid("the form says nothing to do".to_owned()).into());
    };
    page.done(call, &notice, HERE)
}

async fn rotate(page: &Page, visitor: &Visitor, name: &str, call: &mut Call) -> Result<Notice, Failure> {
    call.audit.asks(Deed::SecretRotate, SEE_OTHER);
    call.audit.about(name);
    let name = SecretName::parse(name).map_err(|_| AppError::NotFound("no such secret"))?;
    let permit = visitor.principal.authorize(Action::Rotate, &name)?;
    page.secrets.rotate(permit, None, &mut call.audit).await?;
    Ok(Notice::new(Done::Rotated, name.as_str()))
}

/// Lifts a lockout. `address` is an IP address or an IPv6 network in CIDR notation.
async fn lift(page: &Page, visitor: &Visitor, address: &str, call: &mut Call) -> Result<Notice, Failure> {
    call.audit.asks(Deed::LockoutLift, SEE_OTHER);
    call.audit.about(address);
    let client: Option<IpAddr> = address.split('/').next().and_then(|address| address.parse().ok());
    let client = client.ok_or(AppError::NotFound("no lockout of this address"))?;
    page.lockouts.lift(visitor.admin()?, client, &mut call.audit).await.map_err(AppError::from)?;
    Ok(Notice::new(Done::LetIn, address.split('/').next().unwrap_or_default()))
}

async fn add_node(page: &Page, visitor: &Visitor, form: &Form, call: &mut Call) -> Answered {
    call.audit.asks(Deed::ClusterAddNode, SEE_OTHER);
    let (id, address) = (form.text("id").trim(), form.text("address").trim());
    call.audit.about(id);
    let added = match NewNode::parse(parse_number(id).unwrap_or(0), address) {
        Ok(new) => page.cluster.add(visitor.admin()?, new, &mut call.audit).await,
        Err(error) => Err(error),
    };
    let Err(error) = added else {
        return page.done(call, &Notice::new(Done::Added, &format!("node {id}")), HERE);
    };
    let mut health = page.health(visitor, call).await?;
    health.new_node_id = Field::new(id);
    health.new_node_address = Field::wrong(address, Failure::from(error).correctable()?);
    screen(StatusCode::BAD_REQUEST, &health, extent(&call.headers))
}

fn parse_node(text: &str, call: &mut Call) -> Result<NodeId, AppError> {
    call.audit.about(text);
    NodeId::new(parse_number(text).unwrap_or(0))
}

impl Page {
    async fn health(&self, visitor: &Visitor, call: &mut Call) -> Result<Health, Failure> {
        let ClusterOverview { status, has_policies, .. } = self.cluster.overview(visitor.admin()?)?;
        let mut rotating = self.visible(visitor, "").await?;
        let has_secrets = !rotating.is_empty();
        rotating.retain(|secret| secret.kind == SecretKind::Automatic);
        let backups = self.last_backup(visitor).await?;
        let nodes: Vec<Node> = status.members.iter().map(|member| node(member, visitor.now)).collect();
        let mut concerns = Vec::new();
        if let Err(reason) = self.readiness.check().await {
            concerns.push(Concern::NotReady { reason: sentence(&reason) });
        }
        if self.audit_log.stats().breaks > 0 {
            concerns.push(Concern::AuditBroken { node: self.node_id });
        }
        concerns.extend(rotating.iter().filter_map(failing));
        concerns.extend(status.members.iter().filter_map(|member| troubled(member, visitor.now)));
        let voters = status.members.iter().filter(|member| member.voter);
        let answering = voters.clone().filter(|member| member.reachable).count();
        if voters.clone().count() > 1 && answering <= voters.count() / 2 + 1 && answering < nodes.len() {
            concerns.push(Concern::NoneToSpare);
        }
        if has_policies && call.reads_without_token() {
            concerns.push(Concern::TokenlessReads);
        }
        concerns.extend(self.ending_tokens(visitor)?);
        concerns.extend(backup_old(&backups, visitor.now).filter(|_| has_secrets));
        let lockouts = self.lockouts.list(visitor.admin()?).into_iter();
        Ok(Health {
            frame: visitor.frame(call),
            concerns,
            may_back_up: true,
            nodes,
            new_node_id: Field::default(),
            new_node_address: Field::default(),
            rotations: rotations(&rotating),
            backups,
            keys: keys(self.rewrap_passes.progress(visitor.admin()?).await?),
            lockouts: lockouts
                .map(|lockout| Lockout { address: lockout.client.to_string(), until: lockout.until })
                .collect(),
        })
    }

    async fn last_backup(&self, visitor: &Visitor) -> Result<Backups, Failure> {
        let taken = Query {
            actions: vec![Deed::BackupTake],
            outcomes: vec![Outcome::Ok],
            limit: 1,
            ..Query::default()
        };
        let found = self.audit_trails.found_lately(visitor.admin()?, &taken).await?;
        let is_whole_trail = found.next.is_none() && found.silent.is_empty();
        let last = found.records.into_iter().next();
        let last = last.map(|record| (record.time, crate::words::actor(&record.actor).to_owned()));
        Ok(Backups { last, is_whole_trail })
    }

    fn ending_tokens(&self, visitor: &Visitor) -> Result<Vec<Concern>, Failure> {
        let tokens = self.tokens.list(visitor.admin()?)?.into_iter().filter(|token| token.live(visitor.now));
        let ending = tokens.filter_map(|token| {
            let at = token.expires_at.filter(|at| *at < visitor.now.plus(SOON))?;
            Some(Concern::TokenEnds { token: token.name.to_string(), at, used_at: token.last_used_at })
        });
        Ok(ending.collect())
    }
}

/// Reports a stale or missing backup. It counts as missing only if the whole audit trail was searched.
fn backup_old(backups: &Backups, now: Timestamp) -> Option<Concern> {
    let last_at = backups.last.as_ref().map(|(at, _)| *at);
    let is_old = last_at.map_or(backups.is_whole_trail, |at| at.plus(BACKUP_AGE_MAX) < now);
    is_old.then_some(Concern::BackupOld { last_at })
}

fn failing(secret: &Secret) -> Option<Concern> {
    let Rotation::Failing { since, reason, next_attempt_at } = rotation_of(secret) else { return None };
    Some(Concern::RotationFails { secret: secret.name.to_string(), reason, since, next_attempt_at })
}

fn heard_at(member: &MemberStatus, now: Timestamp) -> Option<Timestamp> {
    let ago_ms = u64::try_from(member.last_contact?.as_millis()).unwrap_or(u64::MAX);
    Some(Timestamp::from_unix_ms(now.as_unix_ms().saturating_sub(ago_ms)))
}

fn troubled(member: &MemberStatus, now: Timestamp) -> Option<Concern> {
    let node = member.node_id;
    if !member.reachable {
        let since = heard_at(member, now).unwrap_or(now);
        return Some(Concern::NodeSilent { node, address: member.address.clone(), since });
    }
    let skew_ms = member.clock_skew_ms.filter(|skew| skew.unsigned_abs() > SKEW_MS_MAX)?;
    Some(Concern::ClockOff { node, skew_ms })
}

fn node(member: &MemberStatus, now: Timestamp) -> Node {
    Node {
        id: member.node_id,
        address: member.address.clone(),
        state: match member.role {
            _ if !member.reachable => NodeState::Silent,
            Some(Role::Leader) => NodeState::Leads,
            _ if !member.voter => NodeState::Learns,
            _ => NodeState::Follows,
        },
        behind: member.lag,
        clock_skew_ms: member.clock_skew_ms,
        version: member.version.clone(),
        heard_at: heard_at(member, now),
    }
}

fn rotations(rotating: &[Secret]) -> Rotations {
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
        failing: rotating.iter().filter_map(failing).count() as u64,
    }
}

fn keys(progress: RewrapProgress) -> KeyManagement {
    let RewrapProgress { enabled, agreed, pending, .. } = progress;
    let rewrapping = if pending.count() > 0 {
        Rewrapping::Pending {
            done: pending.total_versions.saturating_sub(pending.versions),
            versions: pending.total_versions,
            is_running: agreed.as_ref().is_some_and(|agreed| agreed.pass.is_some()),
        }
    } else if enabled {
        Rewrapping::Done { at: agreed.as_ref().and_then(|agreed| agreed.completed_rotation_at) }
    } else {
        Rewrapping::Off
    };
    KeyManagement {
        master_key: agreed.map(|agreed| agreed.target.kms_key_id).unwrap_or_default(),
        rewrapping,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vault_without_a_recent_backup_needs_attention() {
        let now = Timestamp::from_unix_ms(90 * 86_400_000);
        let taken = |days_ago: u64| {
            let at = Timestamp::from_unix_ms((90 - days_ago) * 86_400_000);
            Backups { last: Some((at, "backup".to_owned())), is_whole_trail: false }
        };
        assert_eq!(backup_old(&taken(6), now), None);
        assert!(matches!(backup_old(&taken(8), now), Some(Concern::BackupOld { last_at: Some(_) })));
        let none = |is_whole_trail| backup_old(&Backups { last: None, is_whole_trail }, now);
        assert_eq!((none(true), none(false)), (Some(Concern::BackupOld { last_at: None }), None));
    }
}
