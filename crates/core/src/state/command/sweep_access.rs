//! Removes a batch of expired or orphaned access records, or releases leases. Repeat until nothing is due.

use minicbor::{Decode, Encode};

use super::remove_secret_id;
use super::service_token_end::end;
use crate::identity::IdentityKind;
use crate::limits::SWEPT_ACCESS_MAX;
use crate::rotation::expired;
use crate::service_token::{Accessor, TokenParent};
use crate::state::table::deadlines::{self, Deadline, ExpiringItem};
use crate::state::table::{
    entity_uses, identities, leases, one_time, revocation_list, secret_ids, service_token_children,
    service_tokens,
};
use crate::state::{Effect, Outcome, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SweepAccess {}

/// Number of deadlines fetched per scan. Batched because each scan has to skip recently removed rows.
const SWEEP_BATCH_SIZE: usize = 256;

impl SweepAccess {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        sweep_batch(SWEPT_ACCESS_MAX, now, rows)
    }
}

pub(super) fn sweep_batch(
    limit: usize,
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<Outcome, StateFault> {
    let mut swept = 0;
    while swept < limit {
        let due = deadlines::due(rows, now, SWEEP_BATCH_SIZE)?;
        if due.is_empty() {
            break;
        }
        for due in due {
            // An earlier entry may already have removed this deadline.
            if swept < limit && deadlines::contains(rows, &due)? {
                swept += 1 + sweep(&due, limit - swept, now, rows)?;
            }
        }
    }
    swept += remove_idle_entities(limit.saturating_sub(swept), now, rows)?;
    Ok(Effect::Swept(swept as u64).outcome())
}

/// Processes a deadline, removing up to `limit` dependent records and returning their count. The deadline is removed
/// once none remain.
fn sweep(due: &Deadline, limit: usize, now: Timestamp, rows: &mut dyn RowsMut) -> Result<usize, StateFault> {
    let count = match &due.item {
        ExpiringItem::ServiceToken(accessor) => {
            expire_token(accessor, now, rows)?;
            0
        }
        ExpiringItem::ChildrenOf(parent) => remove_children(*parent, limit, now, rows)?,
        ExpiringItem::LeasesOf(owner) => leases::release_owned(rows, owner, limit, now)?,
        ExpiringItem::LeasesIn(mount, last) => {
            leases::release_in_mount(rows, (mount, last.as_deref()), limit, now)?
        }
        ExpiringItem::Revocation(fingerprint) => {
            revocation_list::remove(rows, fingerprint)?;
            0
        }
        ExpiringItem::SecretId(role, accessor) => {
            if let Some(secret_id) = secret_ids::get(rows, *role, accessor)? {
                remove_secret_id::end(&secret_id, now, rows)?;
            }
            0
        }
        ExpiringItem::SecretIdsOf(role) => {
            let left = secret_ids::page(rows, *role, None, limit)?;
            left.iter().try_for_each(|secret_id| remove_secret_id::end(secret_id, now, rows))?;
            left.len()
        }
        ExpiringItem::OneTimeResponse(fingerprint) => {
            if let Some(response) = one_time::get(rows, fingerprint)? {
                one_time::remove(rows, &response)?;
            }
            0
        }
    };
    if count < limit {
        deadlines::remove(rows, due)?;
    }
    Ok(count)
}

fn remove_idle_entities(limit: usize, now: Timestamp, rows: &mut dyn RowsMut) -> Result<usize, StateFault> {
    let due = entity_uses::due(rows, now, limit)?;
    for id in &due {
        match identities::get(rows, IdentityKind::Entity, *id)? {
            Some(stored) if stored.identity.expires => identities::remove(rows, &stored.identity)?,
            _ => entity_uses::set_expires(rows, *id, false)?,
        }
    }
    Ok(due.len())
}

fn expire_token(accessor: &Accessor, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let token = service_tokens::get(rows, accessor)?;
    let expired = token.filter(|token| expired(token.grant.expires_at, now));
    expired.map_or(Ok(()), |token| end(&token, now, rows))
}

fn remove_children(
    parent: TokenParent,
    limit: usize,
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<usize, StateFault> {
    let children = service_token_children::of(rows, parent, limit)?;
    for child in &children {
        match service_tokens::get(rows, &child.accessor)? {
            Some(token) => end(&token, now, rows)?,
            None => service_token_children::remove(rows, child)?,
        }
    }
    Ok(children.len())
}
