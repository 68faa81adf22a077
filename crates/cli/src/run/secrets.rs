//! Resolves `--env` and `--all` to environment variables.

use std::collections::BTreeMap;

use anyhow::bail;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::SecretMaterial;
use zeroize::Zeroizing;

use crate::change_waiter::Selection;
use crate::collection::{Collection, Environment, ReadError, read_secret};
use crate::field::{find_field, primary_value};

const DENIED: u16 = 403;
const NOT_FOUND: u16 = 404;

/// `NAME=SECRET`, or `NAME=SECRET#PART`.
#[derive(Clone)]
pub(super) struct Variable {
    name: String,
    secret: String,
    field: Option<String>,
}

impl Variable {
    pub(super) fn parse(text: &str) -> Result<Variable, String> {
        let (name, source) =
            text.split_once('=').ok_or("must be NAME=SECRET, such as DB_PASSWORD=shop/db")?;
        let is_name = !name.is_empty()
            && !name.starts_with(|first: char| first.is_ascii_digit())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if !is_name {
            return Err(
                "variable names may contain only letters, digits and _, and must not start with a digit"
                    .to_owned(),
            );
        }
        let (secret, field) = match source.split_once('#') {
            None => (source, None),
            Some((_, "")) => {
                return Err("# must be followed by value, username, password or a map key".to_owned());
            }
            Some((secret, field)) => (secret, Some(field.to_owned())),
        };
        Ok(Variable { name: name.to_owned(), secret: secret.to_owned(), field })
    }

    /// Interprets `SECRET#PART` as a secret name that contains `#`.
    fn literal_name(&self) -> Option<String> {
        Some(format!("{}#{}", self.secret, self.field.as_ref()?))
    }

    /// Resolves the value. A field takes precedence over a secret with `#` in its name.
    fn resolve(&self, secrets: &Secrets) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        let secret = secrets.named.get(&self.secret);
        let found = match (secret, &self.field) {
            (Some(secret), None) => Some(primary_value(secret)),
            (Some(secret), Some(field)) => find_field(secret, field)?,
            (None, _) => None,
        };
        let from_literal = || Some(primary_value(secrets.named.get(&self.literal_name()?)?));
        let Some(value) = found.or_else(from_literal) else { bail!("{} has no such field", self.secret) };
        if value.contains(&0) {
            bail!("{} contains a NUL byte and cannot be assigned to {}", self.secret, self.name);
        }
        Ok(value)
    }
}

/// The secrets to fetch for the child.
#[derive(Clone)]
pub(super) struct Sources {
    /// The `--env` arguments.
    variables: Vec<Variable>,
    /// The `--all` arguments.
    all: Vec<String>,
}

/// The result of one fetch.
pub(super) struct Secrets {
    named: BTreeMap<String, SecretMaterial>,
    all: Vec<Collection>,
}

/// Each secret's version number and creation time in Unix milliseconds. The time is needed because a recreated secret
/// starts at version 1 again.
pub(super) type Versions = BTreeMap<String, (u64, u64)>;

impl Sources {
    pub(super) fn new(variables: &[Variable], all: &[String]) -> Sources {
        Sources { variables: variables.to_vec(), all: all.to_vec() }
    }

    pub(super) async fn read(self, client: Client) -> Result<Secrets, ReadError> {
        let mut secrets = Secrets { named: BTreeMap::new(), all: Vec::new() };
        for variable in &self.variables {
            secrets.read_for(&client, variable).await?;
        }
        for name in &self.all {
            secrets.all.push(Collection::read(&client, name).await?);
        }
        Ok(secrets)
    }

    /// Records which names are folders, to avoid resolving them on every poll.
    pub(super) fn resolved(self, secrets: &Secrets) -> Sources {
        let all = secrets.all.iter().map(|collection| collection.name().to_owned()).collect();
        Sources { all, ..self }
    }

    /// Builds the child's variables.
    ///
    /// # Errors
    /// Fails on name conflicts, invalid names or values, and missing fields.
    pub(super) fn environment(&self, secrets: &Secrets) -> anyhow::Result<Vec<(String, Zeroizing<Vec<u8>>)>> {
        let given = self.variables.iter().map(|variable| variable.name.clone()).collect();
        let mut collected = Environment::with_overrides(given);
        secrets.all.iter().try_for_each(|collection| collected.add(collection))?;
        let bytes = |text: Zeroizing<String>| Zeroizing::new(text.as_bytes().to_vec());
        let mut all: Vec<_> =
            collected.finish()?.into_iter().map(|(name, text)| (name, bytes(text))).collect();
        for variable in &self.variables {
            all.push((variable.name.clone(), variable.resolve(secrets)?));
        }
        Ok(all)
    }
}

impl Secrets {
    /// Reads a variable's secret, falling back to treating `#` as part of the name.
    async fn read_for(&mut self, client: &Client, variable: &Variable) -> Result<(), ReadError> {
        let read_error = match self.read(client, &variable.secret).await {
            Ok(()) => None,
            Err(read_error) if matches!(read_error.error.status(), Some(DENIED | NOT_FOUND)) => {
                Some(read_error)
            }
            Err(read_error) => return Err(read_error),
        };
        let known = self.named.get(&variable.secret);
        let has_field =
            |field: &String| known.is_some_and(|known| !matches!(find_field(known, field), Ok(None)));
        let literal = match &variable.field {
            Some(field) if !has_field(field) => variable.literal_name(),
            _ => None,
        };
        let found_literal = match &literal {
            Some(literal) => self.read(client, literal).await.is_ok(),
            None => false,
        };
        read_error.filter(|_| !found_literal).map_or(Ok(()), Err)
    }

    async fn read(&mut self, client: &Client, name: &str) -> Result<(), ReadError> {
        if !self.named.contains_key(name) {
            let secret = read_secret(client.clone(), name.to_owned()).await?;
            self.named.insert(name.to_owned(), secret);
        }
        Ok(())
    }

    /// Returns the secrets and folders to watch. Only the name of a folder ends in a slash.
    pub(super) fn selection(&self) -> Selection {
        let all = self.named.keys().cloned().chain(self.all.iter().map(|source| source.name().to_owned()));
        let (prefixes, names) = all.partition(|name| name.ends_with('/'));
        Selection { names, prefixes }
    }

    pub(super) fn versions(&self) -> Versions {
        let all = self.named.values().chain(self.all.iter().flat_map(|collection| &collection.secrets));
        all.map(|secret| (secret.name.clone(), (secret.version, secret.created_at.as_unix_ms()))).collect()
    }
}
