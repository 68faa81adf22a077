//! A secret's settings in the editor. Settings have no version, so the form carries the values that it was opened with.

use hyperion_vault_app::secrets::DescribedSecret;
use hyperion_vault_core::vendor_expiry::{dates, join};

use crate::form::Form;
use crate::view::{Edit, Field, Settings};

pub(super) fn stored(DescribedSecret { secret, settings, .. }: &DescribedSecret) -> Settings {
    let expires: Vec<_> = dates(&settings.custom_metadata).map(|(key, date)| join(key, date)).collect();
    let description = secret.description.as_ref().map(|text| text.as_str()).unwrap_or_default();
    Settings {
        // A text field cannot hold these characters.
        description: description.replace(['\r', '\n', '\0'], " "),
        interval: secret.rotation_interval.unwrap_or_default(),
        versions_max: settings.versions_max.map(|number| number.get().to_string()).unwrap_or_default(),
        expires: expires.join(", "),
        grace: secret.grace_period,
    }
}

/// Reads the fields whose names start with `prefix`. An absent field keeps its value from `default`.
pub(super) fn from_form(form: &Form, prefix: &str, default: Settings) -> Settings {
    let text = |name: &str| form.button(&format!("{prefix}{name}"));
    let seconds =
        |name: &str| text(name).and_then(|text| hyperion_vault_core::duration::parse_typed(text).ok());
    Settings {
        description: text("description").map_or(default.description, str::to_owned),
        interval: seconds("interval").unwrap_or(default.interval),
        versions_max: text("versions_max").map_or(default.versions_max, |text| text.trim().to_owned()),
        expires: text("expires").map_or(default.expires, str::to_owned),
        grace: seconds("grace").unwrap_or(default.grace),
    }
}

pub(super) fn fill(edit: &mut Edit, settings: Settings) {
    edit.description = Field::new(settings.description);
    edit.interval = settings.interval;
    edit.versions_max = Field::new(settings.versions_max);
    edit.expires = Field::new(settings.expires);
    edit.grace = settings.grace;
}

/// Updates the fields that the user left unchanged to the `stored` settings. Afterwards, a field differs from `stored`
/// only if the user changed it.
///
/// # Errors
/// A message for the user if someone else changed one of the same fields. Saving again overwrites that change.
pub(super) fn rebase(edit: &mut Edit, stored: &Settings) -> Result<(), String> {
    let Some(edited) = &mut edit.edited else { return Ok(()) };
    let base = std::mem::replace(&mut edited.settings, stored.clone());
    let fields = [
        ("description", merge(&mut edit.description.value, &base.description, &stored.description)),
        ("rotation interval", merge(&mut edit.interval, &base.interval, &stored.interval)),
        ("number of versions", merge(&mut edit.versions_max.value, &base.versions_max, &stored.versions_max)),
        ("expiry dates", merge(&mut edit.expires.value, &base.expires, &stored.expires)),
        ("grace period", merge(&mut edit.grace, &base.grace, &stored.grace)),
    ];
    let conflicts: Vec<&str> =
        fields.iter().filter(|(_, is_merged)| !is_merged).map(|(name, _)| *name).collect();
    if conflicts.is_empty() {
        return Ok(());
    }
    let conflicts = conflicts.join(" and the ");
    Err(format!(
        "Not saved: someone changed the {conflicts} while you were editing. Save again to overwrite that."
    ))
}

/// Returns `false` if both sides changed the value differently.
fn merge<T: Clone + PartialEq>(entered: &mut T, base: &T, stored: &T) -> bool {
    if entered == base {
        entered.clone_from(stored);
    }
    stored == base || stored == entered
}
