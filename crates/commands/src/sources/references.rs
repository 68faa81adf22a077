//! Expands references with the caller's token, within the sources that the caller named.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use anyhow::{anyhow, bail};
use hyperion_vault_api::client::Client;
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_formats::Variables;
use hyperion_vault_formats::references::{Part, Reference, is_plain, parse};
use zeroize::Zeroizing;

use super::Sources;
use super::secrets::Secrets;
use super::template;
use super::values::{Value, Values};
use crate::collection::ReadError;
use crate::field::{find_field, primary_value};

/// The longest chain of references.
const DEPTH_MAX: usize = 32;
/// The number of distinct secrets and fields that can be referenced. Each may need a request.
const SECRET_REFERENCES_MAX: usize = 256;
/// The combined size of all values that contain references, after expansion.
const TOTAL_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;

/// Expands all values, reading referenced secrets as they are found. The inner error is an invalid reference.
pub(super) async fn read_and_expand(
    values: Values,
    sources: &Sources,
    secrets: &mut Secrets,
    client: &Client,
) -> Result<anyhow::Result<Values>, ReadError> {
    let mut expander = Expander::new(&values.list, sources);
    loop {
        match expander.resume(secrets) {
            Ok(results) => return Ok(Ok(with_results(values, results))),
            Err(Stop::Invalid(error)) => return Ok(Err(error.context(expander.context()))),
            Err(Stop::Unread(name)) => {
                let read = secrets.read(client, &name).await;
                read.map_err(|ReadError { error, .. }| ReadError { secret: expander.context(), error })?;
            }
        }
    }
}

/// Expands all values with the secrets that [`read_and_expand`] has read.
pub(super) fn expand(values: Values, sources: &Sources, secrets: &Secrets) -> anyhow::Result<Values> {
    let mut expander = Expander::new(&values.list, sources);
    match expander.resume(secrets) {
        Ok(results) => Ok(with_results(values, results)),
        Err(Stop::Invalid(error)) => Err(error.context(expander.context())),
        Err(Stop::Unread(_)) => bail!("{}: the secret was not read", expander.context()),
    }
}

fn with_results(mut values: Values, results: Vec<Arc<Expanded>>) -> Values {
    for (value, expanded) in values.list.iter_mut().zip(results) {
        value.set_expanded(&expanded.bytes, &expanded.references);
    }
    values
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Target {
    /// A position in the merged values.
    Value(usize),
    Secret {
        name: String,
        field: Option<String>,
    },
}

struct Expanded {
    bytes: Zeroizing<Vec<u8>>,
    /// The direct references, without duplicates.
    references: Vec<String>,
    /// The length of the longest chain of references that starts here.
    depth: usize,
    /// See [`Value::is_engine_login`].
    is_engine_login: bool,
}

enum Stop {
    /// This secret must be read before trying again.
    Unread(String),
    Invalid(anyhow::Error),
}

impl From<anyhow::Error> for Stop {
    fn from(error: anyhow::Error) -> Stop {
        Stop::Invalid(error)
    }
}

struct Expander<'a> {
    values: &'a [Value],
    sources: &'a Sources,
    /// The values by variable name. Different keys can map to the same variable.
    variables: HashMap<&'a str, Vec<(usize, &'a Value)>>,
    /// Each target is expanded once, so repeated references cannot take exponential time.
    done: HashMap<Target, Arc<Expanded>>,
    /// The targets being expanded, outermost first. After a failure, this is the path to it.
    chain: Vec<Target>,
    secret_references: HashSet<Target>,
    total_bytes: usize,
}

impl<'a> Expander<'a> {
    fn new(values: &'a [Value], sources: &'a Sources) -> Expander<'a> {
        let mut variables = HashMap::<_, Vec<_>>::new();
        for (position, value) in values.iter().enumerate() {
            if let Some(variable) = &value.variable {
                variables.entry(variable.as_str()).or_default().push((position, value));
            }
        }
        let (done, chain, secret_references) = Default::default();
        Expander { values, sources, variables, done, chain, secret_references, total_bytes: 0 }
    }

    /// Expands the values that are not done yet, and returns all of them.
    fn resume(&mut self, secrets: &Secrets) -> Result<Vec<Arc<Expanded>>, Stop> {
        self.chain.clear();
        (0..self.values.len()).map(|position| self.resolve(&Target::Value(position), secrets)).collect()
    }

    fn resolve(&mut self, target: &Target, secrets: &Secrets) -> Result<Arc<Expanded>, Stop> {
        let known = self.done.get(target).cloned();
        let is_cycle = self.chain.contains(target);
        let depth = self.chain.len() + known.as_ref().map_or(0, |known| known.depth);
        self.chain.push(target.clone());
        if is_cycle {
            return Err(anyhow!("the references form a cycle").into());
        }
        if depth > DEPTH_MAX {
            return Err(anyhow!("references are nested more than {DEPTH_MAX} levels deep").into());
        }
        let expanded = match known {
            Some(known) => known,
            None => {
                let (bytes, is_template) = self.stored(target, secrets)?;
                let expanded = Arc::new(match std::str::from_utf8(&bytes) {
                    Ok(text) if is_template && text.contains("${") => self.substitute(text, secrets)?,
                    _ => Expanded {
                        bytes,
                        references: Vec::new(),
                        depth: 0,
                        is_engine_login: self.is_engine_login(target, secrets),
                    },
                });
                self.done.insert(target.clone(), Arc::clone(&expanded));
                expanded
            }
        };
        self.chain.pop();
        Ok(expanded)
    }

    fn is_engine_login(&self, target: &Target, secrets: &Secrets) -> bool {
        match target {
            Target::Value(position) => self.values.get(*position).is_some_and(|value| value.is_engine_login),
            Target::Secret { name, .. } => secrets.is_engine_login(name),
        }
    }

    /// Returns the secret whose value is being expanded.
    fn holder(&self) -> &str {
        match self.chain.last() {
            Some(Target::Value(position)) => self.values.get(*position).map_or("", |value| &value.source),
            Some(Target::Secret { name, .. }) => name,
            None => "",
        }
    }

    /// Returns the unexpanded value, and whether it may contain references.
    fn stored(&self, target: &Target, secrets: &Secrets) -> Result<(Zeroizing<Vec<u8>>, bool), Stop> {
        let found = match target {
            Target::Value(position) => {
                self.values.get(*position).map(|value| (value.bytes.clone(), value.is_template))
            }
            Target::Secret { name, field } => {
                let secret = secrets.get(name).ok_or_else(|| Stop::Unread(name.clone()))?;
                let bytes = match field {
                    Some(field) => find_field(secret, field)?,
                    None => Some(primary_value(secret)),
                };
                let is_expanded = self.sources.expands(&secrets.full_path(name));
                bytes.map(|bytes| (bytes, is_expanded && template::is_allowed_in(secret)))
            }
        };
        Ok(found.ok_or_else(|| anyhow!("no such field"))?)
    }

    fn substitute(&mut self, text: &str, secrets: &Secrets) -> Result<Expanded, Stop> {
        let is_json = template::is_json(text);
        let mut pieces = Vec::new();
        let mut length = 0;
        let mut depth = 0;
        let mut seen = HashSet::new();
        let mut references = Vec::new();
        let parts = parse(text).map_err(anyhow::Error::from)?;
        let is_alias = matches!(
            parts.as_slice(),
            [Part::Text(""), Part::Reference { is_url_encoded: false, .. }, Part::Text("")]
        );
        let mut is_engine_login = false;
        for (is_in_url, part) in template::url_positions(&parts).into_iter().zip(parts) {
            let piece = match part {
                Part::Text(text) => Zeroizing::new(text.to_owned()),
                Part::Reference { target, is_url_encoded } => {
                    let target = self.find(&target, secrets)?;
                    let expanded = self.resolve(&target, secrets)?;
                    depth = depth.max(expanded.depth + 1);
                    is_engine_login = is_alias && expanded.is_engine_login;
                    if seen.insert(target.clone()) {
                        references.push(self.label(&target));
                    }
                    match std::str::from_utf8(&expanded.bytes) {
                        _ if is_url_encoded || (is_in_url && expanded.is_engine_login) => {
                            template::url_encoded(&expanded.bytes)
                        }
                        Ok(text) if is_json => template::json_escaped(text)?,
                        Ok(text) => Zeroizing::new(text.to_owned()),
                        Err(_) => return Err(anyhow!("{} contains binary data", self.label(&target)).into()),
                    }
                }
            };
            length += piece.len();
            if length > VALUE_BYTES_MAX {
                return Err(anyhow!("the result is larger than {VALUE_BYTES_MAX} bytes").into());
            }
            pieces.push(piece);
        }
        self.total_bytes += length;
        if self.total_bytes > TOTAL_BYTES_MAX {
            return Err(
                anyhow!("the expanded values are larger than {TOTAL_BYTES_MAX} bytes in total").into()
            );
        }
        let pieces: Vec<_> = pieces.iter().map(|piece| piece.as_bytes()).collect();
        Ok(Expanded { bytes: Zeroizing::new(pieces.concat()), references, depth, is_engine_login })
    }

    fn find(&mut self, reference: &Reference<'_>, secrets: &Secrets) -> anyhow::Result<Target> {
        let (name, field) = match *reference {
            Reference::Variable(name) => return self.find_variable(name),
            Reference::Secret { name, field } => (secrets.referenced_by(self.holder(), name), field),
        };
        let name = name.as_str();
        let target = Target::Secret { name: name.to_owned(), field: field.map(str::to_owned) };
        if !self.is_in_sources(name, field, secrets) {
            let name = if is_plain(name) { name } else { "a referenced secret" };
            bail!("{name} is not among the sources; to allow the reference, name it in --expand-from");
        }
        self.secret_references.insert(target.clone());
        if self.secret_references.len() > SECRET_REFERENCES_MAX {
            bail!("more than {SECRET_REFERENCES_MAX} secrets and fields are referenced");
        }
        Ok(target)
    }

    /// Finds the value that `run` would assign to the variable, so that a reference means the same in every format.
    fn find_variable(&self, name: &str) -> anyhow::Result<Target> {
        let variable = Variables::default().for_key(name).ok();
        let candidates = variable.and_then(|variable| self.variables.get(variable.as_str()));
        let candidates = candidates.map(Vec::as_slice).unwrap_or_default();
        let highest = candidates.iter().map(|(_, value)| value.precedence).max();
        let mut winners = candidates.iter().filter(|(_, value)| Some(value.precedence) == highest);
        match (winners.next(), winners.next()) {
            (Some((position, _)), None) => Ok(Target::Value(*position)),
            (Some((_, one)), Some((_, other))) => {
                Err(anyhow!("{name} is ambiguous: it matches both {} and {}", one.name, other.name))
            }
            (None, _) => Err(anyhow!("no source defines {name}; write $${{ for a literal ${{")),
        }
    }

    /// Without this check, anyone who can write one value could make the caller disclose any secret that it can read.
    fn is_in_sources(&self, name: &str, field: Option<&str>, secrets: &Secrets) -> bool {
        let name = secrets.full_path(name);
        let is_inside = |folder: &str| {
            name.strip_prefix(folder).is_some_and(|rest| folder.ends_with('/') || rest.starts_with('/'))
        };
        let mut layers = secrets.collections.iter().map(|collection| secrets.full_path(collection.name()));
        // An unset shell variable must not allow a whole mount, or all of them.
        let allowed = self.sources.expand_from.iter().filter(|source| !matches!(source.as_str(), "" | "/"));
        let mut allowed = allowed.map(|source| secrets.full_path(source));
        let mut assignments = self.sources.assignments.iter().map(|(assignment, _)| assignment);
        layers.any(|source| source == name || (source.ends_with('/') && is_inside(&source)))
            || allowed.any(|source| source == name || is_inside(&source))
            || assignments.any(|given| {
                secrets.full_path(&given.secret) == name
                    && (given.field.is_none() || given.field.as_deref() == field)
            })
    }

    fn label(&self, target: &Target) -> String {
        match target {
            Target::Value(position) => {
                self.values.get(*position).map(|value| value.name.clone()).unwrap_or_default()
            }
            Target::Secret { name, field: Some(field) } if is_plain(field) => {
                format!("{name}#{field}")
            }
            Target::Secret { name, .. } => name.clone(),
        }
    }

    /// Describes the chain of references that led to a failure.
    fn context(&self) -> String {
        let describe = |target: &Target| match target {
            Target::Value(position) => self.values.get(*position).map(Value::describe).unwrap_or_default(),
            Target::Secret { .. } => self.label(target),
        };
        format!("cannot expand {}", self.chain.iter().map(describe).collect::<Vec<_>>().join(" -> "))
    }
}
