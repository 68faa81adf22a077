//! The current values of the secrets that one request of the editor concerns.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{OpenedSecret, VersionTag};
use hyperion_vault_audit::{Action as AuditAction, AuditContext};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::{SecretFormat, SecretKind};
use hyperion_vault_pipeline::Call;

use super::{COMPARISON, DECRYPTED_SECRETS_MAX, NOT_REVEALED};
use crate::escape::printable_text;
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::edit::pairs::editable;
use crate::handler::locate::Location;
use crate::payload::{StoredValue, select_value, values};
use crate::session::User;
use crate::view::{Draft, Intent, Place, Plaintext};

const NO_SUCH_SIDE: AppError = AppError::NotFound("no such environment");

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Compare,
    Reveal,
}

pub(super) struct Stored<'a>(BTreeMap<Place, StoredSecret<'a>>);

pub(super) struct StoredSecret<'a> {
    pub(super) user: &'a User,
    pub(super) name: SecretName,
    /// `None` if the secret has no value, or the user may not read it.
    pub(super) opened: Option<OpenedSecret>,
    pub(super) values: BTreeMap<String, StoredValue>,
}

/// Starts another audit record of the request. The previous one must have been written.
pub(super) fn begin_record(action: AuditAction, status: u16, call: &mut Call) {
    call.audit.restart();
    call.audit.begin_next(action);
    call.audit.set_action(action, status);
    call.audit.set_secrets(&[]);
}

/// Like [`begin_record`], for an action on one secret.
pub(super) fn audit(action: AuditAction, status: u16, user: &User, name: &SecretName, call: &mut Call) {
    begin_record(action, status, call);
    call.audit.set_mount(user.principal.mount.additional_path());
    call.audit.set_name(name.as_str());
}

/// Writes the current audit record, unless it has been written.
pub(super) async fn end_record(call: &mut Call) -> Result<(), AppError> {
    call.audit.continue_change();
    Ok(call.audit.record_before_change().await?)
}

/// Returns the audit context of a dry run, which is no change. The request's own records list the secrets that it compares.
pub(crate) fn unrecorded(call: &Call) -> AuditContext {
    call.audit.for_step(COMPARISON)
}

pub(super) fn side_of<'a>(sides: &'a [Location], place: &Place) -> Result<&'a Location, AppError> {
    sides.get(place.side).ok_or(NO_SUCH_SIDE)
}

/// Returns the full path of a secret in the user's mount.
pub(super) fn path_of(user: &User, name: &SecretName) -> String {
    FullPath::of(user.principal.mount.path(), name.as_str()).to_string()
}

impl<'a> Stored<'a> {
    /// Decrypts the secrets of `places` that the user may read, with one audit record for each batch.
    pub(super) async fn load(
        ui: &WebUi,
        sides: &'a [Location],
        places: &[Place],
        purpose: Purpose,
        call: &mut Call,
    ) -> Result<Stored<'a>, HandlerError> {
        let mut all = BTreeMap::new();
        for place in places.iter().map(Place::secret).collect::<BTreeSet<_>>() {
            let side = side_of(sides, &place)?;
            let name = side.secret(&place.name)?;
            all.insert(place, StoredSecret { user: &side.user, name, opened: None, values: BTreeMap::new() });
        }
        if all.len() > DECRYPTED_SECRETS_MAX {
            return Err(AppError::Invalid("too many secrets at once: use the CLI".to_owned()).into());
        }
        let mut readable: Vec<_> = all.values_mut().collect();
        readable
            .retain(|secret| call.is_read_address_allowed() && secret.user.may(Action::Read, &secret.name));
        for batch in readable.chunks_mut(BATCH_NAMES_MAX) {
            open(ui, batch, purpose, call).await?;
        }
        Ok(Stored(all))
    }

    pub(super) fn get(&self, place: &Place) -> Result<&StoredSecret<'a>, AppError> {
        self.0.get(&place.secret()).ok_or(NO_SUCH_SIDE)
    }
}

async fn open(
    ui: &WebUi,
    batch: &mut [&mut StoredSecret<'_>],
    purpose: Purpose,
    call: &mut Call,
) -> Result<(), HandlerError> {
    let Some(first) = batch.first() else { return Ok(()) };
    let action = match purpose {
        Purpose::Compare => COMPARISON,
        Purpose::Reveal => AuditAction::SecretBatchRead,
    };
    begin_record(action, 200, call);
    first.user.is_read_address_allowed(call)?;
    call.audit.set_secrets_in(batch.iter().map(|secret| (&secret.user.principal.mount, &secret.name)));
    let permits = batch
        .iter()
        .map(|it| it.user.principal.authorize(Action::Read, &it.name))
        .collect::<Result<_, _>>()?;
    let opened = ui.secrets.read_batch(permits).await?;
    match purpose {
        Purpose::Compare => call.audit.detail(NOT_REVEALED),
        Purpose::Reveal => call.audit.versions_of(opened.iter().map(|it| Some(it.as_ref()?.seen()))),
    }
    for (secret, opened) in batch.iter_mut().zip(opened) {
        secret.values = opened.iter().flat_map(|opened| values(&opened.payload)).collect();
        secret.opened = opened;
    }
    Ok(end_record(call).await?)
}

/// Returns the draft that sets a cell to `text`.
pub(super) fn typed(text: &str, is_json: bool, seen: &str) -> Draft {
    let (text, is_json) = editable(text, is_json);
    Draft::new(if is_json { Intent::Json } else { Intent::Text }, seen, text)
}

impl StoredSecret<'_> {
    pub(super) fn path(&self) -> String {
        path_of(self.user, &self.name)
    }

    pub(super) fn may_read(&self) -> bool {
        self.user.may(Action::Read, &self.name)
    }

    /// Whether the cell has a value of its own.
    pub(super) fn has(&self, key: &str) -> bool {
        self.opened.is_some() && (key.is_empty() || self.values.contains_key(key))
    }

    pub(super) fn tag(&self) -> Option<VersionTag> {
        self.opened.as_ref().map(|opened| VersionTag::of(&opened.secret.id, opened.version))
    }

    /// Returns the [`Draft::seen`] of a change that starts now.
    pub(super) fn seen(&self) -> String {
        self.tag().map(|tag| tag.to_string()).unwrap_or_default()
    }

    /// The editor changes the keys of maps, and secrets with a single value that no rotation would replace.
    pub(super) fn check_editable(&self, key: &str) -> Result<(), AppError> {
        let is_manual = self.opened.as_ref().is_some_and(|opened| opened.secret.kind == SecretKind::Manual);
        let operation = match (self.opened.as_ref().map(|opened| opened.secret.format), key.is_empty()) {
            (None, true) => Operation::Create,
            (Some(SecretFormat::Opaque), true) if is_manual => Operation::Update,
            (Some(SecretFormat::Map), false) if !self.values.contains_key("") => Operation::Edit,
            (Some(_), _) => return Err(AppError::Invalid("edit this secret on its own page".to_owned())),
            (None, false) => return Err(self.unreadable()),
        };
        self.user.principal.authorize(operation, &self.name)?;
        Ok(())
    }

    pub(super) fn unreadable(&self) -> AppError {
        match self.user.principal.authorize(Action::Read, &self.name) {
            Ok(_) => {
                AppError::Conflict(format!("the value in {} no longer exists or cannot be read", self.name))
            }
            Err(denied) => denied.into(),
        }
    }

    /// Returns the cell's value for editing, or only for display. `None` if there is nothing to show or enter.
    pub(super) fn reveal(&self, key: &str) -> Option<Draft> {
        let may_edit = self.check_editable(key).is_ok();
        if !self.has(key) {
            return may_edit.then(|| typed("", false, &self.seen()).unchanged());
        }
        self.values.get(key).map(|value| self.offer(key, value)).or_else(|| self.show(key))
    }

    /// Returns the cell's value only for display.
    pub(super) fn show(&self, key: &str) -> Option<Draft> {
        let bytes = select_value(&self.opened.as_ref()?.payload, key).ok()?;
        Some(Draft::new(Intent::Show, "", Plaintext::new(bytes)))
    }

    /// Shows a cell's own or inherited value. Editing an inherited one overrides it.
    pub(super) fn offer(&self, key: &str, value: &StoredValue) -> Draft {
        // A textarea cannot preserve CR, and only a key's value can be edited as JSON instead.
        let text = printable_text(&value.bytes).filter(|text| !key.is_empty() || !text.contains('\r'));
        match text.filter(|_| self.check_editable(key).is_ok()) {
            Some(text) => typed(text, value.is_json && !key.is_empty(), &self.seen()).unchanged(),
            None => Draft::new(Intent::Show, "", Plaintext::new(value.bytes.clone())),
        }
    }
}
