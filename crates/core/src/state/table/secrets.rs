//! Secrets by name. Hidden secrets have a separate table so that listings don't have to skip them.

use super::{Keyed, Tag, after, key, record, records};
use crate::name::SecretName;
use crate::secret::Secret;
use crate::state::{Rows, RowsMut, StateFault, row};

impl Keyed for Secret {
    fn key(&self) -> Vec<u8> {
        key_of(&self.name)
    }
}

fn key_of(name: &SecretName) -> Vec<u8> {
    let table = if name.is_hidden() { Tag::HiddenSecrets } else { Tag::Secrets };
    key(table, &[name.as_stored().as_bytes()])
}

/// Looks up a secret. Hidden secrets are found only by their hidden name.
pub fn get(rows: &dyn Rows, name: &SecretName) -> Result<Option<Secret>, StateFault> {
    record(rows, &key_of(name))
}

/// Returns up to `limit` visible secrets under `prefix` that sort after `after_name`, ordered by name.
pub fn page(
    rows: &dyn Rows,
    prefix: &str,
    after_name: Option<&str>,
    limit: usize,
) -> Result<Vec<Secret>, StateFault> {
    let from = after_name.map_or(Vec::new(), |name| after(key(Tag::Secrets, &[name.as_bytes()])));
    records(rows, &key(Tag::Secrets, &[prefix.as_bytes()]), &from, limit)
}

/// Returns up to `limit` visible secrets under `prefix`, ordered by name and starting at `first` (inclusive).
pub fn page_from(
    rows: &dyn Rows,
    prefix: &str,
    first: &str,
    limit: usize,
) -> Result<Vec<Secret>, StateFault> {
    records(rows, &key(Tag::Secrets, &[prefix.as_bytes()]), &key(Tag::Secrets, &[first.as_bytes()]), limit)
}

/// Returns up to `limit` soft-deleted secrets under `prefix` that sort after `last`, ordered by hidden name.
pub fn deleted_page(
    rows: &dyn Rows,
    prefix: &str,
    last: Option<&SecretName>,
    limit: usize,
) -> Result<Vec<Secret>, StateFault> {
    let mut from = last.map_or(Vec::new(), |last| after_in(Tag::HiddenSecrets, last));
    let mut found = Vec::new();
    // Skip unfinished copies, which share this table but are rare.
    while found.len() < limit {
        let prefix = key(Tag::HiddenSecrets, &[prefix.as_bytes()]);
        let page: Vec<Secret> = records(rows, &prefix, &from, limit - found.len())?;
        let Some(end) = page.last() else { break };
        from = after_in(Tag::HiddenSecrets, &end.name);
        found.extend(page.into_iter().filter(Secret::is_deleted));
    }
    Ok(found)
}

/// Returns up to `limit` soft-deleted secrets with exactly this name, starting after the hidden name `last`.
pub fn deleted_by_name(
    rows: &dyn Rows,
    name: &SecretName,
    last: Option<&SecretName>,
    limit: usize,
) -> Result<Vec<Secret>, StateFault> {
    deleted_page(rows, &name.hidden_prefix(), last, limit)
}

/// Returns up to `limit` visible and hidden secrets under `prefix` that sort after `last`, ordered by name.
pub fn page_all(
    rows: &dyn Rows,
    prefix: &str,
    last: Option<&SecretName>,
    limit: usize,
) -> Result<Vec<Secret>, StateFault> {
    let mut found: Vec<Secret> = Vec::new();
    for table in [Tag::Secrets, Tag::HiddenSecrets] {
        let from = last.map_or(Vec::new(), |last| after_in(table, last));
        found.extend(records::<Secret>(rows, &key(table, &[prefix.as_bytes()]), &from, limit)?);
    }
    found.sort_by(|one, other| one.name.cmp(&other.name));
    found.truncate(limit);
    Ok(found)
}

/// Returns the smallest key in `table` that sorts after `last`.
fn after_in(table: Tag, last: &SecretName) -> Vec<u8> {
    after(key(table, &[last.as_stored().as_bytes()]))
}

pub(crate) fn put(rows: &mut dyn RowsMut, secret: &Secret) -> Result<(), StateFault> {
    row::put(rows, &key_of(&secret.name), secret)
}

pub(crate) fn remove(rows: &mut dyn RowsMut, name: &SecretName) -> Result<(), StateFault> {
    Ok(rows.remove(&key_of(name))?)
}
