//! Validates the editor form and creates or updates the secret. Errors are attached to their fields.

use std::collections::BTreeSet;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{
    DescribedSecret, ExpectedVersion, NewMaterial, NewSecret, SecretChange, SecretMap,
};
use hyperion_vault_audit::Action as Deed;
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

use super::super::secret::opened;
use crate::failure::{Failure, sentence};
use crate::frontend::Page;
use crate::material::taken;
use crate::session::Visitor;
use crate::view::{Edit, Entry, Field, Format};

pub(super) enum Unsaved {
    /// Validation failed. Holds a form-level message, or `None` if the error is attached to a field.
    Refused(Option<String>),
    Failed(Failure),
}

impl<E: Into<Failure>> From<E> for Unsaved {
    /// Converts user-correctable errors to form messages.
    fn from(error: E) -> Unsaved {
        match error.into() {
            Failure::Request(RequestError::App(AppError::OtherVersion { current })) => {
                Unsaved::Refused(Some(changed_meanwhile(current)))
            }
            other => match other.correctable() {
                Ok(problem) => Unsaved::Refused(Some(problem)),
                Err(other) => Unsaved::Failed(other),
            },
        }
    }
}

pub(super) fn changed_meanwhile(current: impl std::fmt::Display) -> String {
    format!(
        "Version {current} was saved while you were typing. Open the secret anew, and take over what is yours."
    )
}

/// Creates the secret and returns its name.
pub(super) async fn create(
    page: &Page,
    visitor: &Visitor,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<SecretName, Unsaved> {
    let parsed = SecretName::parse(edit.name.value.trim());
    let name = parsed.map_err(|error| wrong(&mut edit.name, sentence(&format!("a name {error}"))))?;
    call.audit.about(name.as_str());
    let permit = visitor.principal.authorize(Action::Create, &name);
    permit.map_err(|_| {
        wrong(&mut edit.name, "Your roles don’t let you create a secret of this name.".to_owned())
    })?;
    let new = new_secret(edit)?;
    let permit = visitor.principal.authorize_all(new.operations(), &name)?;
    page.secrets.create(permit, new, &mut call.audit).await?;
    Ok(name)
}

fn wrong(field: &mut Field, reason: String) -> Unsaved {
    field.error = Some(reason);
    Unsaved::Refused(None)
}

fn new_secret(edit: &mut Edit) -> Result<NewSecret, Unsaved> {
    let is_automatic = edit.interval > Seconds::ZERO && edit.format != Format::Pairs;
    let kind = if is_automatic { SecretKind::Automatic } else { SecretKind::Manual };
    let material = match edit.format {
        Format::One => {
            let value = value_of(&edit.value);
            if value.is_none() && !is_automatic {
                return Err(refuse(&mut edit.value, "Type a value, or have one generated."));
            }
            NewMaterial::parse(value, None, None)?
        }
        Format::Login => {
            let (username, password) = (value_of(&edit.username), value_of(&edit.password));
            if username.is_none() {
                return Err(refuse(&mut edit.username, "A username can’t be empty."));
            }
            if password.is_none() && !is_automatic {
                return Err(refuse(&mut edit.password, "Type a password, or have one generated."));
            }
            NewMaterial::parse(None, username, password)?
        }
        Format::Pairs => {
            check_keys(edit)?;
            let pairs = edit.pairs.iter().filter(|pair| !pair.key.value.is_empty());
            let pairs: Vec<_> =
                pairs.map(|pair| (pair.key.value.as_str(), Some(text_of(&pair.value)))).collect();
            if pairs.is_empty() {
                return Err(Unsaved::Refused(Some("Add a pair, or paste a .env.".to_owned())));
            }
            Some(NewMaterial::Map(parse_map(&pairs)?))
        }
    };
    let interval = is_automatic.then_some(edit.interval);
    let description = Some(edit.description.value.as_str()).filter(|text| !text.is_empty());
    let new = NewSecret::parse(kind, material, description, interval, Some(edit.grace))?;
    Ok(new.keeping(versions_max(&mut edit.versions_max)?, None))
}

/// Saves all changes of the form in one command. Returns whether there were any.
pub(super) async fn update(
    page: &Page,
    visitor: &Visitor,
    described: &DescribedSecret,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<bool, Unsaved> {
    let name = &described.secret.name;
    let seen = VersionNumber::new(edit.edited.as_ref().map_or(0, |edited| edited.version));
    let expected = ExpectedVersion::OneOf(vec![seen.into()]);
    let patch = match edit.format {
        Format::Pairs => patch(page, visitor, name, edit, call).await?,
        _ => None,
    };
    let (material, patch) = match edit.format {
        Format::One => (NewMaterial::parse(value_of(&edit.value), None, None)?, None),
        Format::Login => {
            (NewMaterial::parse(None, value_of(&edit.username), value_of(&edit.password))?, None)
        }
        // The editor was opened on a deleted version, so there are no keys to keep.
        Format::Pairs
            if !described.is_readable
                && edit.edited.as_ref().is_some_and(|edited| edited.keys.is_empty()) =>
        {
            (patch.map(NewMaterial::Map), None)
        }
        Format::Pairs => (None, patch),
    };
    let mut change = change(described, material, edit, expected)?;
    if let Some(patch) = patch {
        call.audit.asks(Deed::SecretPatch, 303);
        change = change.with_keys(patch);
    }
    if described.is_readable && !visitor.may(Operation::Update, name) {
        change = change.into_patch();
    }
    let operations = change.operations();
    if operations.is_empty() {
        return Ok(false);
    }
    let permit = visitor.principal.authorize_all(&operations, name)?;
    page.secrets.update(permit, change, &mut call.audit).await?;
    Ok(true)
}

/// Combines `material` with the settings that differ from the stored ones.
fn change(
    described: &DescribedSecret,
    material: Option<NewMaterial>,
    edit: &mut Edit,
    expected: ExpectedVersion,
) -> Result<SecretChange, Unsaved> {
    let (secret, keeps) = (&described.secret, described.settings.versions_max);
    let description = secret.description.as_ref().map(|text| text.as_str()).unwrap_or_default();
    let description = Some(edit.description.value.as_str()).filter(|text| *text != description);
    let own_interval = secret.rotation_interval.unwrap_or_default();
    let interval = Some(edit.interval).filter(|interval| *interval != own_interval);
    if interval == Some(Seconds::ZERO) {
        let reason = "A secret that changes by itself goes on doing so. Make a new one for a value of yours.";
        return Err(Unsaved::Refused(Some(reason.to_owned())));
    }
    let grace = Some(edit.grace).filter(|grace| *grace != secret.grace_period);
    let versions_max = versions_max(&mut edit.versions_max)?;
    let keeping = (versions_max != keeps).then(|| versions_max.map_or(Setting::Clear, Setting::Set));
    let change = SecretChange::parse(material, description, interval, grace, Some(expected))?;
    Ok(change.keeping(keeping, None))
}

/// Builds a merge patch from the form's key-value pairs. Returns `None` if nothing changed.
async fn patch(
    page: &Page,
    visitor: &Visitor,
    name: &SecretName,
    edit: &mut Edit,
    call: &mut Call,
) -> Result<Option<SecretMap>, Unsaved> {
    check_keys(edit)?;
    let had = edit.edited.as_ref().map(|edited| edited.keys.clone()).unwrap_or_default();
    let mut left: BTreeSet<&str> = had.iter().map(String::as_str).collect();
    let mut changes: Vec<(&str, Option<Zeroizing<String>>)> = Vec::new();
    for pair in edit.pairs.iter().filter(|pair| !pair.key.value.is_empty()) {
        let key = pair.key.value.as_str();
        left.remove(key);
        match &pair.value {
            Entry::Kept { reference } if reference == key => {}
            // The key was renamed without a new value, so read the stored one.
            Entry::Kept { reference } => {
                let current = opened(page, visitor, name, None, call).await?;
                let text = String::from_utf8_lossy(&taken(&current.material, reference)?).into_owned();
                changes.push((key, Some(Zeroizing::new(text))));
            }
            Entry::Typed { text, .. } => changes.push((key, Some(Zeroizing::new(text.typed().to_owned())))),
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
fn check_keys(edit: &mut Edit) -> Result<(), Unsaved> {
    let mut known = BTreeSet::new();
    let mut is_wrong = false;
    for pair in &mut edit.pairs {
        let is_empty = matches!(&pair.value, Entry::Typed { text, .. } if text.typed().is_empty());
        let error = match pair.key.value.as_str() {
            "" if !is_empty => Some("Give it a key."),
            "" => None,
            key if !known.insert(key.to_owned()) => Some("There are two of this name."),
            _ => None,
        };
        is_wrong |= error.is_some();
        pair.key.error = error.map(str::to_owned);
    }
    if is_wrong { Err(Unsaved::Refused(None)) } else { Ok(()) }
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
    SecretMap::parse(json).map_err(|error| AppError::Invalid(format!("the pairs: {error}")))
}

fn versions_max(field: &mut Field) -> Result<Option<VersionsMax>, Unsaved> {
    if field.value.is_empty() {
        return Ok(None);
    }
    let parsed = parse_number(&field.value).and_then(|number| VersionsMax::parse(number).ok());
    if parsed.is_none() {
        return Err(wrong(field, "A number up to 100.".to_owned()));
    }
    Ok(parsed)
}

/// Returns the entered value, or `None` if the field is empty or unchanged.
fn value_of(entry: &Entry) -> Option<Bytes> {
    Some(text_of(entry)).filter(|text| !text.is_empty()).map(|text| Bytes::from(text.as_bytes()))
}

fn text_of(entry: &Entry) -> &str {
    match entry {
        Entry::Typed { text, .. } => text.typed(),
        Entry::Kept { .. } => "",
    }
}

fn refuse(entry: &mut Entry, reason: &str) -> Unsaved {
    if let Entry::Typed { error, .. } = entry {
        *error = Some(reason.to_owned());
    }
    Unsaved::Refused(None)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_a_map_whatever_is_in_them() {
        let map = parse_map(&[("A", Some("x\"\n\u{1}ü")), ("B", None)]).unwrap();
        assert_eq!(map.json().expose(), "{\"A\":\"x\\\"\\n\\u0001ü\",\"B\":null}".as_bytes());
    }
}
