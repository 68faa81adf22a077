//! Checks the editor's changes against the stored values, and writes one new version of each secret.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{ExpectedVersion, KeyChanges, NewSecret, NewSecretValue, SecretChange};
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::SecretKind;
use hyperion_vault_core::vendor_expiry::{self, ExpiryChange};
use hyperion_vault_formats::merge::{Resolution, Revision, last_author, resolve};
use hyperion_vault_pipeline::Call;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::caution;
use super::outcome::Outcome;
use super::stored::{self, Stored, StoredSecret, end_record};
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::edit::merge::{Base, Compared, revisions};
use crate::handler::edit::pairs::key_changes;
use crate::payload::StoredValue;
use crate::view::{Draft, Intent, Place, Reviewed};

pub(super) type Changes = BTreeMap<Place, Draft>;

/// Drops the changes that have no effect, and checks the others. Also returns the status with which to refuse a save.
pub(super) async fn review(
    ui: &WebUi,
    stored: &Stored<'_>,
    changes: &mut Changes,
) -> Result<(BTreeMap<Place, Reviewed>, Option<StatusCode>), HandlerError> {
    let mut all = BTreeMap::new();
    let mut refusal = None;
    let mut concurrent = Concurrent::default();
    let mut variables = BTreeMap::new();
    for (place, draft) in changes.iter() {
        let secret = stored.get(place)?;
        let current = secret.seen(&place.key);
        let mut reviewed = Reviewed::default();
        match has_effect(stored, place, draft) {
            Ok(false) => continue,
            // A rename takes whatever value the key has by then.
            Ok(true) if current == draft.seen || draft.intent == Intent::Rename => {}
            Ok(true) => {
                if let Some(author) = concurrent.conflict(ui, stored, place, draft).await? {
                    reviewed.conflict = Some(current);
                    reviewed.conflict_author = author;
                    refusal.get_or_insert(StatusCode::CONFLICT);
                }
            }
            Err(error) => {
                let problem = HandlerError::from(error).into_problem()?;
                reviewed.error = Some(problem.message);
                refusal.get_or_insert(problem.status);
            }
        }
        if reviewed.error.is_none() {
            reviewed.cautions.extend(caution::of_value(draft));
            reviewed.cautions.extend(caution::of_restriction(place, draft));
            if draft.intent == Intent::Rename
                && !secret.user.may(Operation::UpdateMetadata, &secret.name)
                && expiry_dates(ui, secret)?.contains_key(&place.key)
            {
                reviewed
                    .cautions
                    .push("You may not set expiry dates, so the new name will have none.".to_owned());
            }
            if !secret.values.contains_key(&place.key) {
                let kept = variables
                    .entry(place.secret())
                    .or_insert_with(|| caution::kept_variables(secret, place, changes));
                reviewed.cautions.extend(caution::of_name(place, kept));
            }
        }
        all.insert(place.clone(), reviewed);
    }
    changes.retain(|place, _| all.contains_key(place));
    Ok((all, refusal))
}

/// Fails if the change is invalid or not allowed.
fn has_effect(stored: &Stored<'_>, place: &Place, draft: &Draft) -> Result<bool, AppError> {
    let secret = stored.get(place)?;
    secret.check_editable(&place.key)?;
    let invalid = |reason: &str| Err(AppError::Invalid(reason.to_owned()));
    match (draft.intent, place.key.is_empty()) {
        (Intent::Copy(_), true) if secret.opened.is_some() => {
            invalid("the secret was created in the meantime")
        }
        (Intent::Copy(side), true) => {
            let source = stored.get(&place.on(side))?;
            source.opened.as_ref().map(|_| true).ok_or_else(|| source.unreadable())
        }
        (intent, true) if intent != Intent::Text || draft.text.as_input().is_empty() => {
            invalid("enter a value")
        }
        (Intent::Rename, _) if !secret.values.contains_key(&place.key) => {
            invalid("the key was removed or renamed in the meantime")
        }
        (Intent::Rename, _) => Ok(true),
        (Intent::Json, _) if serde_json::from_str::<&RawValue>(draft.text.as_input()).is_err() => {
            invalid("this key holds JSON: enter a value such as 5432 or true, or put text in double quotes")
        }
        _ => Ok(new_value(stored, place, draft)?.as_ref() != secret.values.get(&place.key)),
    }
}

/// Returns `None` for a removal.
fn new_value(stored: &Stored<'_>, place: &Place, draft: &Draft) -> Result<Option<StoredValue>, AppError> {
    Ok(match draft.intent {
        Intent::Copy(side) => {
            let source = stored.get(&place.on(side))?;
            let value = source.values.get(&place.key).ok_or_else(|| source.unreadable())?;
            Some(StoredValue { bytes: value.bytes.clone(), is_json: value.is_json })
        }
        Intent::Restore(number) => {
            let gone = || AppError::Conflict(format!("the value of version {number} is no longer stored"));
            let value = stored.get(place)?.past.get(&(number, place.key.clone())).ok_or_else(gone)?;
            Some(StoredValue { bytes: value.bytes.clone(), is_json: value.is_json })
        }
        intent => draft.is_typed().then(|| StoredValue {
            bytes: Zeroizing::new(draft.text.as_input().into()),
            is_json: intent == Intent::Json,
        }),
    })
}

/// What others saved meanwhile, by secret and by the tag of the version that a draft started from.
#[derive(Default)]
struct Concurrent(BTreeMap<(Place, String), (Base, Vec<Revision>)>);

impl Concurrent {
    /// Names who else changed the draft's cell, or returns `None` if nobody did.
    async fn conflict(
        &mut self,
        ui: &WebUi,
        stored: &Stored<'_>,
        place: &Place,
        draft: &Draft,
    ) -> Result<Option<String>, AppError> {
        let secret = stored.get(place)?;
        let Some(opened) = &secret.opened else { return Ok(Some(last_author(&[], ""))) };
        let (base, saved) = match self.0.entry((place.secret(), draft.seen.clone())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(slot) => {
                let base = Base::load(ui, secret.user, &opened.secret, &draft.seen).await?;
                let saved = revisions(ui, secret.user, &secret.name, base.number).await?;
                slot.insert((base, saved))
            }
        };
        let before = (!draft.seen.is_empty()).then(|| base.value(&place.key));
        let mine = new_value(stored, place, draft)?;
        let theirs = secret.values.get(&place.key).map(Compared::of);
        // A draft is always meant to be written, so one that restores the old value conflicts too.
        let is_mine = resolve(before, mine.as_ref().map(Compared::of), theirs) == Resolution::Mine;
        Ok((!is_mine).then(|| last_author(saved, &place.key)))
    }
}

/// The changes to one secret.
enum Write {
    Value(Option<NewSecretValue>),
    Copy(usize),
    /// With the sides from which keys are copied, and the old and new names of renamed keys.
    Keys(KeyChanges, BTreeSet<usize>, Vec<(String, String)>),
}

/// Saves reviewed changes, and removes each from `changes` once it is saved.
pub(super) async fn write(
    ui: &WebUi,
    stored: &Stored<'_>,
    changes: &mut Changes,
    call: &mut Call,
) -> Result<(), HandlerError> {
    let mut writes = Vec::new();
    for secret in changes.keys().map(Place::secret).collect::<BTreeSet<_>>() {
        writes.push((prepare(stored, &secret, changes)?, secret));
    }
    // A copy takes the value that was stored during the review, even if its source changes too.
    writes.sort_by_key(|(write, _)| !matches!(write, Write::Copy(_)));
    for (write, secret) in writes {
        apply(ui, stored, &secret, write, call).await?;
        changes.retain(|place, _| place.side != secret.side || place.name != secret.name);
        end_record(call).await?;
    }
    Ok(())
}

fn prepare(stored: &Stored<'_>, secret: &Place, changes: &Changes) -> Result<Write, AppError> {
    if let Some(whole) = changes.get(secret) {
        return Ok(match whole.intent {
            Intent::Copy(side) => Write::Copy(side),
            _ => Write::Value(NewSecretValue::parse(
                Some(whole.text.as_input().as_bytes().into()),
                None,
                None,
            )?),
        });
    }
    let intents = || changes_of(secret, changes).map(|(_, draft)| draft.intent);
    let sources =
        intents().filter_map(|it| if let Intent::Copy(side) = it { Some(side) } else { None }).collect();
    if intents().any(|intent| intent == Intent::Rename) {
        let outcome = Outcome::of(stored, secret, changes)?;
        return Ok(Write::Keys(outcome.patch()?, sources, outcome.renames));
    }
    Ok(Write::Keys(value_changes(stored, secret, changes)?, sources, Vec::new()))
}

pub(super) fn changes_of<'a>(
    secret: &'a Place,
    changes: &'a Changes,
) -> impl Iterator<Item = (&'a Place, &'a Draft)> {
    changes.range(secret.clone()..).take_while(move |(place, _)| place.secret() == *secret)
}

/// Returns the keys of a map that are set or removed.
pub(super) fn value_changes(
    stored: &Stored<'_>,
    map: &Place,
    changes: &Changes,
) -> Result<KeyChanges, AppError> {
    let mut keys = Vec::new();
    for (place, draft) in changes_of(map, changes).filter(|(_, draft)| draft.intent != Intent::Rename) {
        keys.push((place.key.as_str(), new_value(stored, place, draft)?));
    }
    key_changes(&keys)
}

fn expiry_dates(ui: &WebUi, secret: &StoredSecret<'_>) -> Result<BTreeMap<String, String>, AppError> {
    let opened = secret.opened.as_ref().ok_or_else(|| secret.unreadable())?;
    let metadata = ui.secrets.describe(opened.secret.clone())?.settings.custom_metadata;
    Ok(vendor_expiry::dates(&metadata).map(|(key, date)| (key.to_owned(), date.to_owned())).collect())
}

/// Moves the expiry dates of renamed keys, if the user may.
fn moved_dates(
    ui: &WebUi,
    secret: &StoredSecret<'_>,
    renames: &[(String, String)],
) -> Result<Option<ExpiryChange>, AppError> {
    let dates = expiry_dates(ui, secret)?;
    let mut moves = Vec::new();
    for (from, to) in renames {
        match dates.get(from) {
            Some(date) => moves.extend([(from.as_str(), None), (to.as_str(), Some(date.as_str()))]),
            // The date belongs to the removed key that had the name.
            None if dates.contains_key(to) => moves.push((to.as_str(), None)),
            None => {}
        }
    }
    if moves.is_empty() || !secret.user.may(Operation::UpdateMetadata, &secret.name) {
        return Ok(None);
    }
    ExpiryChange::parse(moves).map(Some).map_err(|error| AppError::Invalid(error.to_string()))
}

async fn apply(
    ui: &WebUi,
    stored: &Stored<'_>,
    place: &Place,
    write: Write,
    call: &mut Call,
) -> Result<(), HandlerError> {
    let secret = stored.get(place)?;
    let StoredSecret { user, name, .. } = secret;
    let expected = Some(ExpectedVersion::OneOf(Vec::from_iter(secret.tag())));
    match write {
        Write::Copy(side) => {
            let source = stored.get(&place.on(side))?;
            audit(AuditAction::SecretCopy, source, call);
            ui.copy_current((source.user, &source.name), (user, name), call).await?;
        }
        Write::Value(value) if secret.opened.is_none() => {
            audit(AuditAction::SecretCreate, secret, call);
            let new = NewSecret::parse(SecretKind::Manual, value, None, None, None)?;
            let permit = user.principal.authorize_all(new.operations(), name)?;
            ui.secrets.create(permit, new, &mut call.audit).await?;
        }
        Write::Value(value) => {
            audit(AuditAction::SecretUpdate, secret, call);
            update(ui, secret, SecretChange::parse(value, None, None, None, expected)?, call).await?;
        }
        Write::Keys(keys, sources, renames) => {
            audit(AuditAction::SecretPatch, secret, call);
            let change = SecretChange::parse(None, None, None, None, expected)?
                .with_keys(keys)
                .with_expiry(moved_dates(ui, secret, &renames)?);
            let change = if user.may(Operation::Update, name) { change } else { change.into_patch() };
            let version = update(ui, secret, change, call).await?;
            // Offboarding follows the restored and the copied values by these records, and typed ones by the patch's.
            if !secret.past.is_empty() {
                end_record(call).await?;
                audit(AuditAction::SecretRollBack, secret, call);
                call.audit.version(version);
            }
            for side in sources {
                let source = stored.get(&place.on(side))?;
                end_record(call).await?;
                audit(AuditAction::SecretCopy, source, call);
                call.audit.set_secrets_in([source, secret].map(|it| (&it.user.principal.mount, &it.name)));
                call.audit.set_key_copy();
            }
        }
    }
    Ok(())
}

/// Returns the new version.
async fn update(
    ui: &WebUi,
    secret: &StoredSecret<'_>,
    change: SecretChange,
    call: &mut Call,
) -> Result<u64, AppError> {
    let permit = secret.user.principal.authorize_all(&change.operations(), &secret.name)?;
    Ok(ui.secrets.update(permit, change, &mut call.audit).await?.current.get())
}

fn audit(action: AuditAction, secret: &StoredSecret<'_>, call: &mut Call) {
    stored::audit(action, 303, secret.user, &secret.name, call);
}
