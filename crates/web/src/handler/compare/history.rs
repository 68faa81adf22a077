//! Lists the recent changes to one key or to all, with the means to see and restore the values before them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_pipeline::Call;

use super::draft::Drafts;
use super::stored::{Stored, StoredSecret, audit, end_record};
use crate::display;
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::locate::Location;
use crate::handler::secret::read_secret;
use crate::payload::value_of;
use crate::response::secret_url;
use crate::view::{Draft, History, Intent, KeyEvent, Link, Place, Plaintext};

const KEY_EVENTS_MAX: usize = 10;
const EVENTS_MAX: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Added,
    Changed,
    Removed,
}

impl Change {
    fn verb(self) -> &'static str {
        match self {
            Change::Added => "added to",
            Change::Changed => "changed in",
            Change::Removed => "removed from",
        }
    }

    /// Returns the label of the button that takes the key back to the version `earlier`, and what it does.
    fn undo(self, earlier: u64, is_latest: bool) -> Option<(&'static str, Intent)> {
        match self {
            Change::Added => (is_latest && earlier > 0).then_some(("Undo", Intent::Remove)),
            Change::Changed | Change::Removed => {
                Some((if is_latest { "Undo" } else { "Restore previous value" }, Intent::Restore(earlier)))
            }
        }
    }
}

pub(super) fn is_visible(map: &Location) -> bool {
    map.secret("").is_ok_and(|name| map.user.may(Operation::ReadMetadata, &name))
}

/// Adds the changes to the key of `cell`, or to all keys if that is empty. `drafts` is `None` for a layer that is not
/// shown, whose changes can be undone only in its own editor.
pub(super) async fn add(
    ui: &WebUi,
    secret: &StoredSecret<'_>,
    cell: &Place,
    drafts: Option<&Drafts>,
    history: &mut History,
) -> Result<(), AppError> {
    let StoredSecret { user, name, .. } = secret;
    if secret.opened.is_none() || !user.may(Operation::ReadMetadata, name) {
        return Ok(());
    }
    let permit = user.principal.authorize(Action::Read, name)?;
    let changes = ui.secrets.changed_keys(&permit, VersionNumber::NONE).await?;
    let editor = if drafts.is_none() { ui.variables_address(user, name)? } else { None };
    let limit = if cell.key.is_empty() { EVENTS_MAX } else { KEY_EVENTS_MAX };
    let versions = ui.secrets.versions(name)?;
    let listed =
        versions.iter().rev().filter_map(|it| Some((&it.metadata, changes.get(&it.metadata.number.get())?)));
    let all = listed.flat_map(|(version, keys)| {
        [(Change::Changed, &keys.changed), (Change::Removed, &keys.removed), (Change::Added, &keys.added)]
            .into_iter()
            .flat_map(move |(change, keys)| keys.iter().map(move |key| (version, change, key)))
    });
    // The first version would fill the list of all keys, and has nothing before it to go back to.
    let wanted = all.filter(|(version, _, key)| match cell.key.as_str() {
        "" => version.number > VersionNumber::FIRST,
        only => *key == only,
    });
    let mut changed_since = BTreeSet::new();
    for (version, change, key) in wanted.take(limit) {
        let place = Place::new(cell.side, &cell.name, key);
        let earlier = version.number.get().saturating_sub(1);
        let is_free = drafts.is_some_and(|drafts| !drafts.changes.contains_key(&place));
        let undo = change.undo(earlier, changed_since.insert(key));
        let undo = undo.filter(|_| is_free && secret.check_editable(key).is_ok());
        history.events.push(KeyEvent {
            key: key.clone(),
            verb: change.verb(),
            secret: Link::optional(name.as_str(), editor.clone()),
            at: version.created_at,
            by: version
                .author
                .as_ref()
                .map_or("unknown", |author| display::actor(author.as_str()))
                .to_owned(),
            undo: undo.map(|(label, intent)| {
                (label, Draft::new(intent, &secret.seen(key), String::new().into()).code(&place))
            }),
            before: (drafts.is_some() && change != Change::Added).then_some((place, earlier)),
            previous: None,
        });
    }
    history.events.sort_by_key(|event| Reverse(event.at));
    history.events.truncate(limit);
    if cell.key.is_empty() {
        history
            .versions
            .push(Link::new(name.as_str(), secret_url(secret.mount(), name.as_str()) + "#history"));
    }
    Ok(())
}

/// Parses the value of the button `previous`.
pub(super) fn parse_previous(text: &str) -> Option<(Place, u64)> {
    let (number, place) = text.split_once(',')?;
    Some((Place::parse(place)?, number.parse().ok()?))
}

/// Reveals the value before one of the listed changes, which the audit log records as a read of that version.
pub(super) async fn reveal(
    ui: &WebUi,
    stored: &Stored<'_>,
    wanted: Option<&(Place, u64)>,
    history: &mut History,
    call: &mut Call,
) -> Result<(), HandlerError> {
    let Some((cell, number)) = wanted else { return Ok(()) };
    let Some(event) = history.events.iter_mut().find(|event| event.before.as_ref() == wanted) else {
        return Err(AppError::NotFound("that version is no longer stored").into());
    };
    let StoredSecret { user, name, .. } = stored.get(cell)?;
    audit(AuditAction::SecretRead, 200, user, name, call);
    let opened = read_secret(ui, user, name, Some(VersionNumber::new(*number)), call).await?;
    end_record(call).await?;
    event.previous = Some(Plaintext::new(value_of(&opened.payload, &cell.key)?.bytes));
    Ok(())
}
