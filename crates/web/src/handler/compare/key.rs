//! The panel of one key: its history in the shown environments, and renaming it.

use std::cmp::Reverse;

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_formats::Entries;

use super::draft::Drafts;
use super::outcome;
use super::stored::{Stored, StoredSecret};
use crate::display;
use crate::frontend::WebUi;
use crate::response::secret_url;
use crate::view::{Draft, Intent, KeyEvent, KeyPanel, Link, Place};

const EVENTS_MAX: usize = 10;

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

/// Adds the versions of `secret` that changed `key`, and keeps the newest events.
pub(super) async fn add_history(
    ui: &WebUi,
    secret: &StoredSecret<'_>,
    key: &str,
    panel: &mut KeyPanel,
) -> Result<(), AppError> {
    let StoredSecret { user, name, .. } = secret;
    if secret.opened.is_none() || !user.may(Operation::ReadMetadata, name) {
        return Ok(());
    }
    let permit = user.principal.authorize(Action::Read, name)?;
    let changes = ui.secrets.changed_keys(&permit, VersionNumber::NONE).await?;
    let address = secret_url(user.principal.mount.path(), name.as_str());
    for version in ui.secrets.versions(name)?.into_iter().rev().map(|listed| listed.metadata) {
        let number = version.number.get();
        let Some(keys) = changes.get(&number) else { continue };
        let lists =
            [("Added to", &keys.added), ("Changed in", &keys.changed), ("Removed from", &keys.removed)];
        let Some((verb, _)) = lists.into_iter().find(|(_, keys)| keys.iter().any(|it| it == key)) else {
            continue;
        };
        panel.events.push(KeyEvent {
            verb,
            secret: Link::new(name.as_str(), format!("{address}#history")),
            at: version.created_at,
            by: version
                .author
                .as_ref()
                .map_or("unknown", |author| display::actor(author.as_str()))
                .to_owned(),
            difference: (number > 1).then(|| format!("{address}?compare={}#difference", number - 1)),
        });
    }
    panel.events.sort_by_key(|event| Reverse(event.at));
    panel.events.truncate(EVENTS_MAX);
    Ok(())
}
