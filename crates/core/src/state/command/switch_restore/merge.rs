//! Activates a partial restore, which stages only the secrets that it changes.
//!
//! A staged secret takes the place of the live one with its ID, and may have another name because it is being deleted or
//! undeleted. It keeps the live versions that its history lists, so only new ones are staged.

use sha2::{Digest, Sha256};

use super::{SwitchRestore, copy};
use crate::limits::PREFIX_RESTORE_SECRETS_MAX;
use crate::name::SecretName;
use crate::secret::Secret;
use crate::state::command::secret_rows;
use crate::state::command::version_editor::{self, VersionEditor};
use crate::state::slot::OtherSlot;
use crate::state::table::restore::RestoreId;
use crate::state::table::{credential_checks, engine_state, histories, secrets, versions};
use crate::state::{Refusal, Rows, RowsMut, StateFault, encode_after};
use crate::time::Timestamp;

impl SwitchRestore {
    /// Hashes the live secrets that the `staged` ones replace, and those that have their names.
    pub fn digest<'a>(
        live: &dyn Rows,
        staged: impl IntoIterator<Item = &'a Secret>,
    ) -> Result<[u8; 32], StateFault> {
        let mut names: Vec<_> = staged.into_iter().flat_map(possible_names).collect();
        names.sort();
        let mut digest = Sha256::new();
        for name in names {
            if let Some(secret) = secrets::get(live, &name)? {
                // The proposer sees the target decrypted. A change of it also changes `updated_at`.
                let secret = Secret { target: None, ..secret };
                digest.update(encode_after(&[], &(secret, histories::get(live, &name)?))?);
            }
        }
        Ok(digest.finalize().into())
    }
}

fn possible_names(secret: &Secret) -> [SecretName; 2] {
    [secret.name.visible(), secret.name.hidden(secret.id.as_bytes())]
}

/// Refuses with [`Refusal::CopyIncomplete`] if the live secrets have changed since the restore was planned.
pub(super) fn merge(
    id: RestoreId,
    prefix: &str,
    digest: &[u8; 32],
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<Result<(), Refusal>, StateFault> {
    let limit = PREFIX_RESTORE_SECRETS_MAX.saturating_add(1);
    let mut staged = secrets::page_all(&OtherSlot(rows), prefix, None, limit)?;
    if staged.len() > PREFIX_RESTORE_SECRETS_MAX {
        return Ok(Err(Refusal::RestorePrefixTooLarge));
    }
    if SwitchRestore::digest(rows, &staged)? != *digest {
        return Ok(Err(Refusal::CopyIncomplete));
    }
    credential_checks::cover_folder(rows, id, &staged, now)?;
    // A deletion frees the name for the secret that takes it.
    staged.sort_by_key(|secret| secret.hidden.is_none());
    for secret in &staged {
        take_over_versions(secret, now, rows)?;
        copy(secret, rows)?;
    }
    if engine_state::paused_since(rows)?.is_none() {
        let staged_pause = engine_state::paused_since(&OtherSlot(rows))?;
        engine_state::set_paused(rows, staged_pause)?;
    }
    Ok(Ok(()))
}

/// Moves the live secret with the staged one's ID to its name, without the versions that the staged history lacks.
fn take_over_versions(staged: &Secret, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let Some(kept) = histories::get(&OtherSlot(rows), &staged.name)? else { return Ok(()) };
    for name in possible_names(staged) {
        let Ok(live) = version_editor::same(rows, &name, staged.id)? else { continue };
        let stored = match histories::get(rows, &name)? {
            Some(history) => history,
            None => versions::derive_history(rows, &name)?,
        };
        let mut editor = VersionEditor::open(rows, live, now)?;
        for dropped in stored.versions.iter().filter(|version| kept.version(version.number).is_none()) {
            editor.forget(dropped.number)?;
        }
        let live = editor.save()?;
        if name != staged.name {
            secret_rows::rename(rows, &live, staged)?;
        }
        break;
    }
    Ok(())
}
