//! Carries engine rows over a full restore. Otherwise it would orphan the accounts of newer leases, and lose the keys of
//! newer ciphertexts.
//!
//! In a mount that the backup has, each row follows its [`RestoreRule`]. A newer mount stays with all its rows if any of
//! them must, because those can depend on the others.

use super::PurgeMount;
use crate::auth::KvMount;
use crate::engine_row::RestoreRule;
use crate::limits::KV_MOUNTS_MAX;
use crate::name::SecretName;
use crate::state::slot::{InSlot, OtherSlot};
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::{engine_rows, engine_state, kv_mounts, leases, meta, secrets};
use crate::state::{Refusal, Rows, RowsMut, StateFault, content};
use crate::time::Timestamp;

/// Whether an engine mount stays when a backup without it is restored. One that can no longer be recovered may still hold
/// revocations, and its purge continues afterwards.
pub fn outlives_restore(rows: &dyn Rows, mount: &KvMount, now: Timestamp) -> Result<bool, StateFault> {
    match mount.is_expired(now) && meta::feature_level(rows)? < PurgeMount::KEEPS_SINCE {
        true => Ok(leases::count_in(rows, &mount.id)? > 0),
        false => engine_rows::has_lasting_rows(rows, &mount.id),
    }
}

/// Returns the mounts that outlive the staged restore, but whose path it uses. The state machine can't sign a changed
/// record, so the proposer must stage them as disabled.
pub fn displaced_mounts(rows: &dyn Rows, now: Timestamp) -> Result<Vec<StoredSetting>, StateFault> {
    let mut displaced = Vec::new();
    for stored in newer_mounts(rows, now)? {
        if let Some(mount) = stored.kv_mount().filter(|mount| mount.is_enabled())
            && kv_mounts::overlapping(&OtherSlot(rows), mount)?.is_some()
        {
            displaced.push(stored);
        }
    }
    Ok(displaced)
}

/// Returns the mounts that outlive the restore, and that the backup lacks or would have purged at once.
fn newer_mounts(rows: &dyn Rows, now: Timestamp) -> Result<Vec<StoredSetting>, StateFault> {
    let mut newer = Vec::new();
    for stored in kv_mounts::all(rows)? {
        let Some(mount) = stored.engine_mount() else { continue };
        let staged = kv_mounts::get(&OtherSlot(rows), &mount.id)?;
        if staged.as_ref().and_then(StoredSetting::kv_mount).is_none_or(|staged| staged.is_expired(now))
            && outlives_restore(rows, mount, now)?
        {
            newer.push(stored);
        }
    }
    Ok(newer)
}

pub(super) fn refusal(rows: &dyn Rows, now: Timestamp) -> Result<Option<Refusal>, StateFault> {
    if let Some(mount) = displaced_mounts(rows, now)?.iter().find_map(StoredSetting::kv_mount) {
        return Ok(Some(Refusal::MountPathTaken(mount.path.to_string())));
    }
    let newer = newer_mounts(rows, now)?.len();
    let is_full = newer > 0 && kv_mounts::all(&OtherSlot(rows))?.len() + newer > KV_MOUNTS_MAX;
    Ok(is_full.then_some(Refusal::TooManyMounts))
}

/// Copies the mounts and rows that stay, and any pause, into the staging slot.
pub(super) fn settle(now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    for stored in newer_mounts(rows, now)? {
        cluster_settings::put(&mut InSlot::other(rows), &stored)?;
    }
    for mount in kv_mounts::all(rows)?.iter().filter_map(StoredSetting::engine_mount) {
        if kv_mounts::get(&OtherSlot(rows), &mount.id)?.is_some() {
            keep_rows(&mount.id, rows)?;
        }
    }
    let paused = engine_state::paused_since(rows)?;
    paused.map_or(Ok(()), |since| engine_state::set_paused(&mut InSlot::other(rows), Some(since)))
}

fn keep_rows(mount: &[u8; 16], rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let name = SecretName::engine_key(mount);
    let is_newer = secrets::get(&OtherSlot(rows), &name)?.is_none();
    if let Some(key) = secrets::get(rows, &name)?.filter(|_| is_newer) {
        let records = content::records_of_secret(rows, &key)?;
        records.into_iter().try_for_each(|record| content::put(&mut InSlot::other(rows), record))?;
    }
    let mut last = None;
    loop {
        let page = engine_rows::page(rows, Some(mount), last.as_ref(), engine_rows::PAGE_ROWS)?;
        let Some(end) = page.last() else { return Ok(()) };
        last = Some(end.id.clone());
        for row in page {
            if is_newer || row.public.on_restore == RestoreRule::Keep {
                engine_rows::put(&mut InSlot::other(rows), &row)?;
            }
        }
    }
}
