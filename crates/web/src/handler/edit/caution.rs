//! Stops a save once if it is probably a mistake. Saving again confirms it.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_formats::paste::likely_mistake;

use super::buttons::has_input;
use crate::view::{Edit, Entry, Format};

const REPLACED: &str = "Rotation will replace this value with a random one. If another service issued it, set the \
                        rotation interval to “never”.";
const DISCONNECTED: &str =
    "Turning rotation off also disconnects the database, which keeps the current password.";

/// # Errors
/// A message for the user, unless the form has already shown the same one.
pub(super) fn check(edit: &mut Edit) -> Result<(), String> {
    let mut cautions = pasted(edit);
    cautions.extend(emptied(edit));
    cautions.extend(rotation(edit).map(str::to_owned));
    let text = cautions.join(" ");
    if text.is_empty() || text == edit.cautioned {
        return Ok(());
    }
    edit.cautioned = text;
    Err(format!("Not saved yet. {} If this is intended, submit the form again.", edit.cautioned))
}

/// An empty field leaves a single value or a login as it is, but a key can have an empty value.
fn emptied(edit: &Edit) -> impl Iterator<Item = String> {
    let emptied = edit.pairs.iter().filter(|pair| !has_input(&pair.value));
    emptied.filter_map(|pair| pair.replaces.as_ref()).map(|key| {
        format!(
            "The value of {key} would become empty. To leave it as it is, select “Keep the stored value”."
        )
    })
}

fn rotation(edit: &Edit) -> Option<&'static str> {
    match &edit.edited {
        Some(edited) if edited.has_target => (edit.interval == Seconds::ZERO).then_some(DISCONNECTED),
        _ if edit.interval == Seconds::ZERO || edit.format == Format::Pairs => None,
        Some(edited) if edited.settings.interval == Seconds::ZERO => Some(REPLACED),
        _ if edit.format == Format::Login => has_input(&edit.password).then_some(REPLACED),
        _ => has_input(&edit.value).then_some(REPLACED),
    }
}

fn pasted(edit: &Edit) -> Vec<String> {
    let caution = |label: &str, entry: &Entry| match entry {
        Entry::Input { text, .. } => {
            likely_mistake(text.as_input()).map(|mistake| format!("The {label} {mistake}."))
        }
        Entry::Unchanged { .. } => None,
    };
    match edit.format {
        Format::One => Vec::from_iter(caution("value", &edit.value)),
        Format::Login => caution("username", &edit.username)
            .into_iter()
            .chain(caution("password", &edit.password))
            .collect(),
        Format::Pairs => {
            let rows = edit.pairs.iter().zip(1_usize..).filter(|(pair, _)| !pair.is_json);
            rows.filter_map(|(pair, row)| match &pair.value {
                Entry::Input { .. } if pair.key.value.contains('=') => {
                    Some(format!("The key in row {row} contains “=”. To paste whole lines, import them."))
                }
                entry => caution(&format!("value in row {row}"), entry),
            })
            .collect()
        }
    }
}
