//! Reconciles service tokens and secret IDs during a full restore, preserving revocations and renewals made since the
//! backup.

use crate::state::slot::{InSlot, OtherSlot};
use crate::state::table::{revocation_list, secret_ids, service_tokens};
use crate::state::{RowsMut, StateFault};
use crate::time::Timestamp;

/// Number of tokens or secret IDs read per page.
const PAGE_ROWS: usize = 256;

/// Drops staged credentials that were revoked since the backup. If `revive` is set, clears their revocations instead.
pub(super) fn settle(revive: bool, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    settle_tokens(revive, now, rows)?;
    settle_secret_ids(revive, rows)
}

/// Tokens that still exist keep their current state, including renewals.
fn settle_tokens(revive: bool, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let mut last = None;
    loop {
        let page = service_tokens::page(&OtherSlot(rows), last.as_ref(), PAGE_ROWS)?;
        let Some(end) = page.last() else { return Ok(()) };
        last = Some(end.grant.accessor);
        for staged in page {
            let fingerprint = &staged.grant.fingerprint;
            if revocation_list::contains(rows, fingerprint)? {
                match revive {
                    true => revocation_list::remove(rows, fingerprint)?,
                    false => service_tokens::remove(&mut InSlot::other(rows), &staged, now)?,
                }
            } else if let Some(present) = service_tokens::by_fingerprint(rows, fingerprint)?
                && present.grant.accessor == staged.grant.accessor
            {
                service_tokens::put(&mut InSlot::other(rows), &present)?;
            }
        }
    }
}

fn settle_secret_ids(revive: bool, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let mut last = None;
    loop {
        let page = secret_ids::page_all(&OtherSlot(rows), last.as_ref(), PAGE_ROWS)?;
        let Some(end) = page.last() else { return Ok(()) };
        last = Some(end.clone());
        for staged in page {
            let Some(entry) = secret_ids::revocation(rows, &staged)? else { continue };
            match revive {
                true => revocation_list::remove(rows, &entry)?,
                false => secret_ids::remove(&mut InSlot::other(rows), &staged)?,
            }
        }
    }
}
