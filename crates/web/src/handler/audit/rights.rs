//! Puts a record's changes of rights into words.

use hyperion_vault_audit::{Action, Outcome, Record, RightsItem, RightsRecord};
use hyperion_vault_core::state::rights::Kind;

/// The download has the rest.
const CHANGES_MAX: usize = 8;
const RIGHTS_MAX: usize = 8;

/// Returns the lines below a record's row. The action already says that a session began or ended.
pub(super) fn notes(record: &Record) -> Vec<String> {
    let prefix = match record.outcome {
        Outcome::Ok => "",
        Outcome::Unavailable | Outcome::Error => "Not confirmed: ",
        _ => "Not made: ",
    };
    let changes = record.rights.iter().filter(|change| !change.holder.is(Kind::Session));
    let mut notes = shortened(changes.map(|change| format!("{prefix}{}", sentence(change))), CHANGES_MAX);
    let failed_login = record.claimed.iter().filter(|claimed| !claimed.is_token);
    notes.extend(failed_login.map(|claimed| format!("Tried to sign in as {}", claimed.login)));
    if record.access.as_ref().is_some_and(|access| access.applied) {
        notes.push("Confirms that this step was applied".to_owned());
    }
    if record.action == Action::SecretList && record.outcome == Outcome::Ok && !record.secrets.is_empty() {
        notes.push("Saw keys, and which values are equal or empty, but no values".to_owned());
    }
    notes
}

fn sentence(RightsRecord { holder, removed, added }: &RightsRecord) -> String {
    let is_disabled = |right: &&RightsItem| right.is(Kind::Disabled);
    let (changed, gained): (Vec<_>, Vec<_>) = added.iter().partition(|right| removed.contains(right));
    let lost = Vec::from_iter(removed.iter().filter(|right| !added.contains(right)));
    let mut clauses = Vec::new();
    clauses.extend(gained.iter().any(is_disabled).then(|| "was disabled".to_owned()));
    clauses.extend(lost.iter().any(is_disabled).then(|| "is no longer disabled".to_owned()));
    for (verb, rights) in [("lost", lost), ("gained", gained), ("has new", changed)] {
        let labels = shortened(rights.into_iter().filter(|right| !is_disabled(right)).map(label), RIGHTS_MAX);
        if !labels.is_empty() {
            clauses.push(format!("{verb} {}", labels.join(", ")));
        }
    }
    format!("{} {}", label(holder), clauses.join("; "))
}

fn label(item: &RightsItem) -> String {
    let name = if item.name.is_empty() { item.key() } else { &item.name };
    let mut label = match item.logins.first() {
        Some(login) if item.is(Kind::Entity) => login.clone(),
        _ if item.is(Kind::Owner) => format!("ownership of {name}"),
        _ => format!("{} {name}", item.kind.replace('_', " ")).trim_end().to_owned(),
    };
    label.extend(item.until.iter().map(|until| format!(" until {until}")));
    label.extend(item.reason.iter().filter(|reason| !reason.is_empty()).map(|reason| format!(" ({reason})")));
    label
}

fn shortened(mut all: impl Iterator<Item = String>, limit: usize) -> Vec<String> {
    let mut shown = Vec::from_iter(all.by_ref().take(limit));
    let more = all.count();
    shown.extend((more > 0).then(|| format!("and {more} more")));
    shown
}
