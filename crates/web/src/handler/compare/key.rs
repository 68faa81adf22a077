//! Renames a key in the shown environments.

use hyperion_vault_app::error::AppError;
use hyperion_vault_formats::Entries;

use super::draft::Drafts;
use super::outcome;
use super::stored::Stored;
use crate::view::{Draft, Intent, Place};

/// Returns those of the `cells` that have a value of their own, which the user may edit.
pub(super) fn renamable<'a>(stored: &Stored<'_>, cells: &'a [Place]) -> Vec<&'a Place> {
    let is_renamable = |cell: &&Place| {
        stored
            .get(cell)
            .is_ok_and(|it| it.values.contains_key(&cell.key) && it.check_editable(&cell.key).is_ok())
    };
    cells.iter().filter(|cell| !cell.key.is_empty()).filter(is_renamable).collect()
}

/// Adds a draft for each renamable cell, or for none.
pub(super) fn rename(
    stored: &Stored<'_>,
    cells: &[Place],
    to: &str,
    drafts: &mut Drafts,
) -> Result<(), AppError> {
    let mut added = Vec::new();
    for cell in renamable(stored, cells) {
        if drafts.changes.get(cell).is_some_and(|draft| draft.intent != Intent::Rename) {
            return Err(AppError::Invalid(format!(
                "you already changed {}: save or undo that first",
                cell.key
            )));
        }
        let secret = stored.get(cell)?;
        let mut kept = Entries::default();
        for (key, entry) in secret.entries()?.iter() {
            let staged = drafts.changes.get(&Place::new(cell.side, &cell.name, key));
            if staged.is_none_or(|draft| draft.intent != Intent::Remove) {
                kept.insert_copy(key, entry).map_err(AppError::internal)?;
            }
        }
        outcome::rename(secret, &kept, &cell.key, to)?;
        added.push((cell.clone(), Draft::new(Intent::Rename, &secret.seen(&cell.key), to.to_owned().into())));
    }
    if added.is_empty() {
        return Err(AppError::Invalid("no environment that you can edit has this key".to_owned()));
    }
    drafts.changes.extend(added);
    Ok(())
}
