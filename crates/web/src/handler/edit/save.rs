//! Validates the editor form and creates or updates the secret. Errors are attached to their fields.

use std::collections::BTreeSet;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{
    DescribedSecret, ExpectedVersion, NewSecret, NewSecretValue, SecretChange, SecretMap,
};
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::history::VersionsMax;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::{SecretKind, VersionNumber};
use hyperion_vault_core::state::command::Setting;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::Plaintext as Bytes;
use hyperion_vault_pipeline::query::parse_number;
use hyperion_vault_pipeline::{Call, RequestError};
use zeroize::Zeroizing;

use super::super::secret::read_secret;
use crate::failure::{HandlerError, sentence};
use crate::frontend::WebUi;
use crate::payload::select_value;
use crate::session::User;
use crate::view::{Edit, Entry, Field, Format};

pub(super) enum SaveError {
    /// Validation failed. Holds a form-level message, or `None` if the error is attached to a field.
    Rejected(Option<String>),
    Failed(HandlerError),
}

impl<E: Into<HandlerError>> From<E> for SaveError {
    /// Converts user-correctable errors to form messages.
    fn from(error: E) -> SaveError {
        match error.into() {
            HandlerError::Request(RequestError::App(AppError::OtherVersion { current })) => {
                SaveError::Rejected(Some(conflict_message(current)))
            }
            other => match other.into_form_message() {
                Ok(problem) => SaveError::Rejected(Some(problem)),
                Err(other) => SaveError::Failed(other),
            },
        }
    }
}

pub(super) fn conflict_message(current: impl std::fmt::Display) -> String {
    format!(
        "Version {current} was saved while you were editing. Reopen the secret and apply your changes again."
    )
}

/// Creates the secret and returns its name.
pub(super) async fn create(
    ui: &WebUi,
    user: &User,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<SecretName, SaveError> {
    let parsed = call.mount().name(edit.name.value.trim());
    let name = parsed.map_err(|error| field_error(&mut edit.name, sentence(&format!("name {error}"))))?;
    call.audit.set_name(name.as_str());
    let permit = user.principal.authorize(Action::Create, &name);
    permit.map_err(|_| {
        field_error(
            &mut edit.name,
            "You do not have permission to create a secret with this name.".to_owned(),
        )
    })?;
    let new = new_secret(edit)?;
    let permit = user.principal.authorize_all(new.operations(), &name)?;
    ui.secrets.create(permit, new, &mut call.audit).await?;
    Ok(name)
}

fn field_error(field: &mut Field, reason: String) -> SaveError {
    field.error = Some(reason);
    SaveError::Rejected(None)
}

fn new_secret(edit: &mut Edit) -> Result<NewSecret, SaveError> {
    let is_automatic = edit.interval > Seconds::ZERO && edit.format != Format::Pairs;
    let kind = if is_automatic { SecretKind::Automatic } else { SecretKind::Manual };
    let payload = match edit.format {
        Format::One => {
            let value = input_bytes(&edit.value);
            if value.is_none() && !is_automatic {
                return Err(entry_error(&mut edit.value, "Enter or generate a value."));
            }
            NewSecretValue::parse(value, None, None)?
        }
        Format::Login => {
            let (username, password) = (input_bytes(&edit.username), input_bytes(&edit.password));
            if username.is_none() {
                return Err(entry_error(&mut edit.username, "Enter a username."));
            }
            if password.is_none() && !is_automatic {
                return Err(entry_error(&mut edit.password, "Enter or generate a password."));
            }
            NewSecretValue::parse(None, username, password)?
        }
        Format::Pairs => {
            check_keys(edit)?;
            let pairs = edit.pairs.iter().filter(|pair| !pair.key.value.is_empty());
            let pairs: Vec<_> =
                pairs.map(|pair| (pair.key.value.as_str(), Some(input_text(&pair.value)))).collect();
            if pairs.is_empty() {
                return Err(SaveError::Rejected(Some(
                    "Add a key-value pair or import a .env file.".to_owned(),
                )));
            }
            Some(NewSecretValue::Map(parse_map(&pairs)?))
        }
    };
    let interval = is_automatic.then_some(edit.interval);
    let description = Some(edit.description.value.as_str()).filter(|text| !text.is_empty());
    let new = NewSecret::parse(kind, payload, description, interval, Some(edit.grace))?;
    Ok(new.keeping(versions_max(&mut edit.versions_max)?, None))
}

/// Saves all changes of the form in one command. Returns whether there were any.
pub(super) async fn update(
    ui: &WebUi,
    user: &User,
    described: &DescribedSecret,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<bool, SaveError> {
    let name = &described.secret.name;
    let seen = VersionNumber::new(edit.edited.as_ref().map_or(0, |edited| edited.version));
    let expected = ExpectedVersion::OneOf(vec![seen.into()]);
    let patch = match edit.format {
        Format::Pairs => patch(ui, user, name, edit, call).await?,
        _ => None,
    };
    let (payload, patch) = match edit.format {
        Format::One => (NewSecretValue::parse(input_bytes(&edit.value), None, None)?, None),
        Format::Login => {
            (NewSecretValue::parse(None, input_bytes(&edit.username), input_bytes(&edit.password))?, None)
        }
        // The editor was opened on a deleted version, so there are no keys to keep.
        Format::Pairs
            if !described.is_readable
                && edit.edited.as_ref().is_some_and(|edited| edited.keys.is_empty()) =>
        {
            (patch.map(NewSecretValue::Map), None)
        }
        Format::Pairs => (None, patch),
    };
    let mut change = change(described, payload, edit, expected)?;
    if let Some(patch) = patch {
        call.audit.set_action(AuditAction::SecretPatch, 303);
        change = change.with_keys(patch);
    }
    if described.is_readable && !user.may(Operation::Update, name) {
        change = change.into_patch();
    }
    let operations = change.operations();
    if operations.is_empty() {
        return Ok(false);
    }
    let permit = user.principal.authorize_all(&operations, name)?;
    ui.secrets.update(permit, change, &mut call.audit).await?;
    Ok(true)
}

/// Combines `payload` with the settings that differ from the stored ones.
fn change(
    described: &DescribedSecret,
    payload: Option<NewSecretValue>,
    edit: &mut Edit,
    expected: ExpectedVersion,
) -> Result<SecretChange, SaveError> {
    let (secret, keeps) = (&described.secret, described.settings.versions_max);
    let description = secret.description.as_ref().map(|text| text.as_str()).unwrap_or_default();
    let description = Some(edit.description.value.as_str()).filter(|text| *text != description);
    let stored_interval = secret.rotation_interval.unwrap_or_default();
    let interval = Some(edit.interval).filter(|interval| *interval != stored_interval);
    if interval == Some(Seconds::ZERO) {
        let reason =
            "Automatic rotation cannot be disabled. Create a new secret to manage the value manually.";
        return Err(SaveError::Rejected(Some(reason.to_owned())));
    }
    let grace = Some(edit.grace).filter(|grace| *grace != secret.grace_period);
    let versions_max = versions_max(&mut edit.versions_max)?;
    let keeping = (versions_max != keeps).then(|| versions_max.map_or(Setting::Clear, Setting::Set));
    let change = SecretChange::parse(payload, description, interval, grace, Some(expected))?;
    Ok(change.keeping(keeping, None))
}

/// Builds a merge patch from the form's key-value pairs. Returns `None` if nothing changed.
async fn patch(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<Option<SecretMap>, SaveError> {
    check_keys(edit)?;
    let original_keys = edit.edited.as_ref().map(|edited| edited.keys.clone()).unwrap_or_default();
    let mut left: BTreeSet<&str> = original_keys.iter().map(String::as_str).collect();
    let mut changes: Vec<(&str, Option<Zeroizing<String>>)> = Vec::new();
    for pair in edit.pairs.iter().filter(|pair| !pair.key.value.is_empty()) {
        let key = pair.key.value.as_str();
        left.remove(key);
        match &pair.value {
            Entry::Unchanged { reference } if reference == key => {}
            // The key was renamed without a new value, so read the stored one.
            Entry::Unchanged { reference } => {
                let current = read_secret(ui, user, name, None, call).await?;
                let text = String::from_utf8_lossy(&select_value(&current.payload, reference)?).into_owned();
                changes.push((key, Some(Zeroizing::new(text))));
            }
            Entry::Input { text, .. } => {
                changes.push((key, Some(Zeroizing::new(text.as_input().to_owned()))))
            }
        }
    }
    changes.extend(left.into_iter().map(|key| (key, None)));
    if changes.is_empty() {
        return Ok(None);
    }
    let changes: Vec<_> =
        changes.iter().map(|(key, text)| (*key, text.as_ref().map(|text| text.as_str()))).collect();
    Ok(Some(parse_map(&changes)?))
}

/// Checks that keys are unique and that every value has a key.
fn check_keys(edit: &mut Edit) -> Result<(), SaveError> {
    let mut known = BTreeSet::new();
    let mut has_errors = false;
    for pair in &mut edit.pairs {
        let is_empty = matches!(&pair.value, Entry::Input { text, .. } if text.as_input().is_empty());
        let error = match pair.key.value.as_str() {
            "" if !is_empty => Some("Enter a key."),
            "" => None,
            key if !known.insert(key.to_owned()) => Some("Duplicate key."),
            _ => None,
        };
        has_errors |= error.is_some();
        pair.key.error = error.map(str::to_owned);
    }
    if has_errors { Err(SaveError::Rejected(None)) } else { Ok(()) }
}

/// Builds a JSON map of strings. `None` becomes `null`, which removes the key in a patch.
fn parse_map(pairs: &[(&str, Option<&str>)]) -> Result<SecretMap, AppError> {
    // Reserve the worst case of six bytes per escaped byte: reallocating would leave plaintext in freed memory.
    let length: usize = pairs.iter().map(|(key, text)| 6 * (key.len() + text.map_or(0, str::len)) + 12).sum();
    let mut json = Zeroizing::new(Vec::with_capacity(length + 2));
    json.push(b'{');
    for (key, text) in pairs {
        if json.len() > 1 {
            json.push(b',');
        }
        serde_json::to_writer(&mut *json, key).map_err(AppError::internal)?;
        json.push(b':');
        serde_json::to_writer(&mut *json, text).map_err(AppError::internal)?;
    }
    json.push(b'}');
    let json = std::str::from_utf8(&json).map_err(AppError::internal)?;
    SecretMap::parse(json).map_err(|error| AppError::Invalid(format!("invalid key-value pairs: {error}")))
}

fn versions_max(field: &mut Field) -> Result<Option<VersionsMax>, SaveError> {
    if field.value.is_empty() {
        return Ok(None);
    }
    let parsed = parse_number(&field.value).and_then(|number| VersionsMax::parse(number).ok());
    if parsed.is_none() {
        return Err(field_error(field, "Enter a number from 0 to 100.".to_owned()));
    }
    Ok(parsed)
}

/// Returns the entered value, or `None` if the field is empty or unchanged.
fn input_bytes(entry: &Entry) -> Option<Bytes> {
    Some(input_text(entry)).filter(|text| !text.is_empty()).map(|text| Bytes::from(text.as_bytes()))
}

fn input_text(entry: &Entry) -> &str {
    match entry {
        Entry::Input { text, .. } => text.as_input(),
        Entry::Unchanged { .. } => "",
    }
}

fn entry_error(entry: &mut Entry, reason: &str) -> SaveError {
    if let Entry::Input { error, .. } = entry {
        *error = Some(reason.to_owned());
    }
    SaveError::Rejected(None)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn escapes_pairs_as_json() {
        let map = parse_map(&[("A", Some("x\"\n\u{1}ü")), ("B", None)]).unwrap();
        assert_eq!(map.json().expose(), "{\"A\":\"x\\\"\\n\\u0001ü\",\"B\":null}".as_bytes());
    }
}
