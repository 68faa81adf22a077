//! The commands that manage quotas and what counts towards them. They all need feature level
//! `OWNERS_SINCE`.

use minicbor::{Decode, Encode};

use super::service_token_end::{end, revoke};
use super::{queue_revocations, remove_secret_id, secret_rows, sweep_access};
use crate::engine_row::LEASE_TABLE;
use crate::mount::MountId;
use crate::service_token::ServiceToken;
use crate::state::held::{self, Item};
use crate::state::table::one_time::{self, OneTimeResponse};
use crate::state::table::{cubbyhole_charges, holdings, secret_ids, secrets, service_tokens, versions};
use crate::state::{Effect, Outcome, RowsMut, StateFault, owners};
use crate::time::Timestamp;
use crate::usage::{Owner, Quotas};

/// Each list has at most `COMMAND_ITEMS_MAX` items. Variant numbers must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum UsageCommand {
    #[n(0)]
    SetQuotas(#[n(0)] Quotas),
    /// Gives an owner to the items that were stored without one, even beyond its quota.
    #[n(1)]
    Assign(#[n(0)] Vec<Item>),
    /// Removes those of the tokens that can never be used again.
    #[n(2)]
    Reclaim(#[n(0)] Vec<Item>),
    /// Revokes or deletes the items. Leases are queued for revocation, and certificates are left to their engine.
    #[n(3)]
    Free(#[n(0)] Vec<Item>),
    /// A [`SweepAccess`](super::SweepAccess) of this many records, for a disk that has no room for a whole batch.
    #[n(4)]
    Sweep(#[n(0)] u8),
}

impl UsageCommand {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        match self {
            UsageCommand::SetQuotas(quotas) => {
                holdings::put_quotas(rows, *quotas).map(|()| Effect::Done.outcome())
            }
            UsageCommand::Assign(items) => {
                items.iter().try_for_each(|item| assign(item, rows)).map(|()| Effect::Done.outcome())
            }
            UsageCommand::Reclaim(items) => count_removed(items, |item| {
                held::dead_token(rows, item, now)?.map(|token| end(&token, now, rows)).transpose()
            }),
            UsageCommand::Free(items) => count_removed(items, |item| free(item, now, rows)),
            UsageCommand::Sweep(limit) => sweep_access::sweep_batch(usize::from(*limit), now, rows),
        }
    }
}

fn count_removed(
    items: &[Item],
    remove: impl FnMut(&Item) -> Result<Option<()>, StateFault>,
) -> Result<Outcome, StateFault> {
    let counts = items.iter().map(remove).map(|removed| removed.map(|removed| u64::from(removed.is_some())));
    Ok(Effect::Swept(counts.sum::<Result<_, _>>()?).outcome())
}

/// Returns `None` if the item does not exist.
fn free(item: &Item, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Option<()>, StateFault> {
    let removed = match item {
        Item::Token(accessor) => service_tokens::get(rows, accessor)?.map(|token| revoke(&token, now, rows)),
        Item::OneTime(code) => one_time::get(rows, code)?.map(|response| one_time::remove(rows, &response)),
        Item::CubbyholeSecret(name) => secrets::get(rows, name)?
            .filter(|_| matches!(name.mount(), Some(MountId::Cubbyhole(_))))
            .map(|secret| secret_rows::remove(rows, &secret)),
        Item::EngineRow(id) if id.table == LEASE_TABLE => {
            queue_revocations::queue(&id.mount, &id.key, now, rows)?.then_some(Ok(()))
        }
        Item::EngineRow(_) => None,
        Item::SecretId(role, accessor) => {
            secret_ids::get(rows, *role, accessor)?.map(|found| remove_secret_id::end(&found, now, rows))
        }
    };
    removed.transpose()
}

fn assign(item: &Item, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    match item {
        Item::Token(accessor) => {
            let Some(token) = service_tokens::get(rows, accessor)? else { return Ok(()) };
            let ownership = Some(owners::of_stored(rows, &token)?);
            service_tokens::put(rows, &ServiceToken { ownership, ..token })
        }
        Item::OneTime(code) => {
            let found = one_time::get(rows, code)?.filter(|response| response.owner.is_none());
            let Some(response) = found else { return Ok(()) };
            one_time::remove(rows, &response)?;
            one_time::add(rows, &OneTimeResponse { owner: Some(Owner::unknown()), ..response })
        }
        Item::CubbyholeSecret(name) => versions::for_secret(rows, name)?
            .iter()
            .try_for_each(|(number, version)| cubbyhole_charges::put(rows, name, *number, &version.sealed)),
        // Nothing tells who created these.
        Item::EngineRow(_) | Item::SecretId(..) => Ok(()),
    }
}
