//! Converts a folder or map to environment variables or file entries.

mod engine;
mod outline;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use anyhow::{Context, bail};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::secrets::SecretMetadata;
use hyperion_vault_formats::{Entries, VariableError, Variables, read_map};
use zeroize::Zeroizing;

pub(crate) use self::outline::Outline;
use crate::bulk::{self, BulkError};
use crate::failure::with_hint;
use crate::field::{VALUE, all_fields};
use crate::http_status::{DENIED, NOT_FOUND};

/// Custom metadata that keeps the variable of a secret in a folder from being uppercased.
pub(crate) const KEEP_CASE: (&str, &str) = ("variable_case", "keep");

/// A failed read, with the name of the secret.
pub(crate) struct ReadError {
    pub(crate) secret: String,
    pub(crate) error: ClientError,
}

impl ReadError {
    pub(crate) fn hinted(self) -> anyhow::Error {
        with_hint(self.error).context(self.secret)
    }
}

/// A secret or a folder. `app/staging` is the secret if it exists and otherwise the folder; `app/staging/` is always
/// the folder.
#[derive(Default)]
pub(crate) struct Collection {
    /// Includes the trailing `/`. `None` for a single secret.
    folder: Option<String>,
    pub(crate) secrets: Vec<SecretMaterial>,
    /// The names of the secrets that are marked with [`KEEP_CASE`].
    keep_case: BTreeSet<String>,
    /// The start of the full path, such as `/payroll/`. Empty for a bare name.
    pub(crate) root: String,
    /// Set for the route of an engine, which has no versions and cannot be watched: the longest time between polls.
    pub(crate) poll_within: Option<Duration>,
}

/// One value in a collection, which may be binary.
struct Item {
    /// The value's origin in `run --env` syntax, such as `app/db#password`. Used in errors.
    source: String,
    /// The key in an exported file.
    key: String,
    variable: Naming,
    bytes: Zeroizing<Vec<u8>>,
}

/// The source of a variable's name.
enum Naming {
    Secret(String),
    /// A map key. Valid variable names are preserved, because they may come from a `.env` file.
    Key(String),
}

impl Collection {
    pub(crate) async fn read(client: &Client, name: &str) -> Result<Collection, ReadError> {
        let read_error = |error| ReadError { secret: name.to_owned(), error };
        let at = client.locate(name).await.map_err(read_error)?;
        if at.engine().is_some() {
            return Collection::read_one(client, name).await.map_err(read_error);
        }
        let name = [at.root(), at.name()].concat();
        Ok(Collection { root: at.root().to_owned(), ..Collection::read_kv(client, &name).await? })
    }

    /// Reads a secret or the route of an engine, but never a folder.
    pub(crate) async fn read_one(client: &Client, name: &str) -> Result<Collection, ClientError> {
        let at = client.locate(name).await?;
        let (secret, poll_within) = match at.engine() {
            Some(_) => engine::read(&at).await.map(|(secret, time)| (secret, Some(time)))?,
            None => (client.read_secret(name, None).await?, None),
        };
        Ok(Collection {
            secrets: vec![secret],
            root: at.root().to_owned(),
            poll_within,
            ..Collection::default()
        })
    }

    async fn read_kv(client: &Client, name: &str) -> Result<Collection, ReadError> {
        let read_error = |error| ReadError { secret: name.to_owned(), error };
        if name.ends_with('/') {
            return Collection::read_folder(client, name)
                .await?
                .ok_or_else(|| read_error(not_found("no such folder")));
        }
        let error = match Collection::read_one(client, name).await {
            Ok(secret) => return Ok(secret),
            Err(error) => error,
        };
        // A token may have access to the folder but not to a secret with the same name.
        if !matches!(error.status(), Some(DENIED | NOT_FOUND)) {
            return Err(read_error(error));
        }
        match Collection::read_folder(client, &format!("{name}/")).await {
            Ok(Some(folder)) => Ok(folder),
            // The folder error is more informative than a missing secret.
            Err(folder_error) if error.status() == Some(NOT_FOUND) => Err(folder_error),
            // An outage must not look like a denial.
            Err(folder_error) if crate::watch::is_temporary(&folder_error.error) => Err(folder_error),
            Ok(None) if error.status() == Some(NOT_FOUND) => {
                Err(read_error(not_found("no such secret, and no such folder")))
            }
            _ => Err(read_error(error)),
        }
    }

    /// The resolved name, which ends in `/` for a folder.
    pub(crate) fn name(&self) -> &str {
        let secret = || self.secrets.first().map_or("", |secret| &secret.name);
        self.folder.as_deref().unwrap_or_else(secret)
    }

    /// Whether this is a username and password from an engine.
    pub(crate) fn is_engine_login(&self) -> bool {
        self.poll_within.is_some()
            && self.secrets.iter().all(|secret| matches!(secret.material, Material::UserPass { .. }))
    }

    /// Returns `None` for an empty folder. Skips secrets whose current version is deleted.
    async fn read_folder(client: &Client, folder: &str) -> Result<Option<Collection>, ReadError> {
        let listed = client.list_secrets(folder, "").await;
        let listed = listed.map_err(|error| ReadError { secret: folder.to_owned(), error })?;
        let marked = listed.iter().filter(|secret| keeps_case(secret));
        let keep_case = marked.map(|secret| secret.name.clone()).collect();
        let existing = listed.into_iter().filter(SecretMetadata::is_readable);
        let names: Vec<_> = existing.map(|secret| secret.name).collect();
        let read = bulk::run(&names, |name| read_if_exists(client, name)).await;
        let read = read.map_err(|BulkError { item, error, .. }| ReadError { secret: item.clone(), error })?;
        let secrets: Vec<_> = read.into_iter().flatten().collect();
        Ok((!secrets.is_empty()).then(|| Collection {
            folder: Some(folder.to_owned()),
            secrets,
            keep_case,
            ..Collection::default()
        }))
    }

    /// Returns all values, keyed by their relative names.
    pub(crate) fn entries(&self) -> anyhow::Result<Entries> {
        if let (None, [secret]) = (&self.folder, self.secrets.as_slice())
            && let Material::Map(json) = &secret.material
        {
            // Preserve the JSON types of non-string values.
            return read_map(json.expose()).with_context(|| secret.name.clone());
        }
        entries_of(self.items()?)
    }

    /// Returns the values of each secret, under keys that give the variables that `run` sets.
    pub(crate) fn layers(&self) -> anyhow::Result<Vec<(String, Entries)>> {
        let layer = |secret: &SecretMaterial| {
            if let Material::Map(json) = &secret.material {
                return Ok(read_map(json.expose())?);
            }
            let mut items = secret_items(secret, None, self.keep_case.contains(&secret.name))?;
            for item in &mut items {
                if let Naming::Secret(name) = &item.variable
                    && let Ok(variable) = Variables::default().for_secret(name)
                {
                    item.key = variable;
                }
            }
            entries_of(items)
        };
        let layers = self.secrets.iter();
        layers.map(|it| Ok((it.name.clone(), layer(it).with_context(|| it.name.clone())?))).collect()
    }

    fn items(&self) -> anyhow::Result<Vec<Item>> {
        let items = self.secrets.iter().map(|secret| {
            secret_items(secret, self.folder.as_deref(), self.keep_case.contains(&secret.name))
        });
        Ok(items.collect::<anyhow::Result<Vec<_>>>()?.into_iter().flatten().collect())
    }

    /// Returns all fields by relative name, for comparison with another collection.
    pub(crate) fn parts(&self) -> anyhow::Result<Vec<(String, Zeroizing<Vec<u8>>)>> {
        let mut all = Vec::new();
        for secret in &self.secrets {
            let relative_name = self.folder.as_deref().and_then(|folder| secret.name.strip_prefix(folder));
            all.extend(all_fields(secret)?.into_iter().map(|(field, bytes)| match relative_name {
                None => (field, bytes),
                Some(name) if matches!(secret.material, Material::Text(_) | Material::Bytes(_)) => {
                    (name.to_owned(), bytes)
                }
                Some(name) => (format!("{name}#{field}"), bytes),
            }));
        }
        Ok(all)
    }
}

pub(crate) fn keeps_case(secret: &SecretMetadata) -> bool {
    secret.custom_metadata.get(KEEP_CASE.0).is_some_and(|value| value == KEEP_CASE.1)
}

/// Reads the current value of a secret, or the route of an engine.
pub(crate) async fn read_value(client: &Client, name: &str) -> Result<SecretMaterial, ClientError> {
    Collection::read_one(client, name).await?.secrets.pop().ok_or(ClientError::Unreadable)
}

/// Returns `None` if the secret was deleted after the listing.
async fn read_if_exists(client: &Client, secret: &str) -> Result<Option<SecretMaterial>, ClientError> {
    match client.read_secret(secret, None).await {
        Err(error) if error.status() == Some(NOT_FOUND) => Ok(None),
        result => result.map(Some),
    }
}

fn not_found(message: &str) -> ClientError {
    ClientError::refused(NOT_FOUND, message.to_owned())
}

fn secret_items(secret: &SecretMaterial, folder: Option<&str>, keep_case: bool) -> anyhow::Result<Vec<Item>> {
    let name = &secret.name;
    let last = name.rsplit('/').next().unwrap_or(name);
    let relative_name = folder.map_or(last, |folder| name.strip_prefix(folder).unwrap_or(name));
    let items = all_fields(secret)?.into_iter().map(|(field, bytes)| {
        let source = if field == VALUE { name.clone() } else { format!("{name}#{field}") };
        let (key, variable) = match (&secret.material, folder) {
            (Material::Map(_), None) => (field.clone(), Naming::Key(field)),
            (Material::Map(_), Some(_)) => (format!("{relative_name}/{field}"), Naming::Key(field)),
            (Material::UserPass { .. }, _) => {
                (format!("{relative_name}_{field}"), Naming::Secret(format!("{name}_{field}")))
            }
            _ if keep_case => (relative_name.to_owned(), Naming::Key(last.to_owned())),
            _ => (relative_name.to_owned(), Naming::Secret(name.clone())),
        };
        Item { source, key, variable, bytes }
    });
    Ok(items.collect())
}

fn entries_of(items: Vec<Item>) -> anyhow::Result<Entries> {
    let mut entries = Entries::default();
    for item in items {
        let inserted = match decode_utf8(&item.bytes) {
            Some(text) => entries.insert(&item.key, text),
            None => entries.insert_bytes(&item.key, &item.bytes),
        };
        inserted.with_context(|| format!("{}: {}", item.source, item.key))?;
    }
    Ok(entries)
}

fn decode_utf8(bytes: &[u8]) -> Option<Zeroizing<String>> {
    std::str::from_utf8(bytes).ok().map(|text| Zeroizing::new(text.to_owned()))
}

/// Builds environment variables from collections and detects name conflicts.
#[derive(Default)]
pub(crate) struct Environment {
    variables: Variables,
    /// The secret or field that each variable comes from.
    sources: HashMap<String, String>,
    /// Variables that are set explicitly and must be skipped.
    overrides: BTreeSet<String>,
    texts: Vec<(String, Zeroizing<String>)>,
    /// All sources of each variable that has more than one.
    conflicts: BTreeMap<String, Vec<String>>,
    problems: Vec<String>,
}

impl Environment {
    /// The given variables take precedence and never cause a conflict.
    pub(crate) fn with_overrides(overrides: BTreeSet<String>) -> Environment {
        Environment { overrides, ..Environment::default() }
    }

    pub(crate) fn add(&mut self, collection: &Collection) -> anyhow::Result<()> {
        collection.items()?.into_iter().for_each(|item| self.add_item(item));
        Ok(())
    }

    fn add_item(&mut self, item: Item) {
        let source = item.source;
        let Some(text) = decode_utf8(&item.bytes) else {
            self.problems.push(format!("{source} contains binary data"));
            return;
        };
        let variable = match &item.variable {
            Naming::Secret(name) => self.variables.for_secret(name),
            Naming::Key(key) => self.variables.for_key(key),
        };
        match variable {
            Ok(variable) if self.overrides.contains(&variable) => {}
            Ok(variable) if text.contains('\0') => {
                self.problems.push(format!("cannot set {variable}: {source} contains a NUL byte"));
            }
            Ok(variable) => {
                self.sources.insert(variable.clone(), source);
                self.texts.push((variable, text));
            }
            Err(VariableError::Collision { variable, .. }) if self.overrides.contains(&variable) => {}
            Err(VariableError::Collision { variable, other, .. }) => {
                let first = self.sources.get(&variable).cloned().unwrap_or(other);
                self.conflicts.entry(variable).or_insert_with(|| vec![first]).push(source);
            }
            Err(VariableError::InvalidName { .. }) => self.problems.push(format!(
                "{source} does not map to a valid variable name (ASCII letters, digits and _, not starting with a digit)"
            )),
        }
    }

    /// Returns the variables, or one error that lists every conflict and invalid name or value.
    pub(crate) fn finish(self) -> anyhow::Result<Vec<(String, Zeroizing<String>)>> {
        let conflicts = self.conflicts.iter().map(|(variable, sources)| match sources.as_slice() {
            [one, other] => format!("{one} and {other} both map to {variable}"),
            all => format!("{} all map to {variable}", all.join(", ")),
        });
        let problems: Vec<_> = conflicts.chain(self.problems).collect();
        if problems.is_empty() { Ok(self.texts) } else { bail!("{}", problems.join("\n")) }
    }
}

#[cfg(test)]
#[path = "collection_tests.rs"]
mod tests;
