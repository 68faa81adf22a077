//! Merges layers and assignments, and records the source of each value.

use std::collections::{BTreeSet, HashMap};
use std::mem;

use anyhow::{Context, bail};
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_formats::{Entries, Variables, read_map};
use serde_json::json;
use zeroize::Zeroizing;

use super::secrets::Secrets;
use super::{Overrides, Selector, Sources, template};
use crate::collection::{Collection, Environment};
use crate::output::{self, Format, or_dash, table};

/// The precedence of values from leases, which neither override others nor are overridden.
const LEASED: usize = usize::MAX;

/// How values are named, which also decides which of them override each other.
#[derive(Clone, Copy)]
pub(crate) enum Naming {
    /// Environment variables, such as `DB_PASSWORD`.
    Variables,
    /// Map keys and relative secret names, such as `db-password`.
    Keys,
}

#[derive(Clone)]
pub(crate) struct Value {
    pub(crate) name: String,
    pub(crate) bytes: Zeroizing<Vec<u8>>,
    /// The secret that the value comes from.
    pub(crate) source: String,
    pub(crate) selector: Selector,
    /// Whether its secret has disappeared since an earlier read.
    pub(crate) is_kept: bool,
    /// Set by [`Snapshot::with_inheritance`](super::Snapshot::with_inheritance).
    pub(crate) is_inherited: bool,
    /// The name in references. `None` for a key that cannot be converted to a variable name.
    pub(super) variable: Option<String>,
    /// The position of the value's layer. Assignments follow the layers.
    pub(super) precedence: usize,
    pub(super) is_template: bool,
    /// Whether this is a username or password from an engine, which nobody can store in escaped form.
    pub(super) is_engine_login: bool,
    /// Whether `Values::entries` already contains this value.
    is_in_entries: bool,
    /// The sources of the values that this one replaced.
    overridden: Vec<String>,
    references: Vec<String>,
}

impl Value {
    fn new(name: String, bytes: Zeroizing<Vec<u8>>, secret: &SecretMaterial, rank: Rank) -> Value {
        Value {
            is_template: template::is_allowed_in(secret),
            ..Value::literal(name, bytes, &secret.name, rank)
        }
    }

    pub(super) fn leased(name: String, text: &str, path: &str, selector: Selector) -> Value {
        let rank = Rank { precedence: LEASED, selector };
        Value { is_engine_login: true, ..Value::literal(name, Zeroizing::new(text.into()), path, rank) }
    }

    /// Makes a value that was not read from the vault.
    pub(crate) fn given(name: &str, bytes: &[u8], source: &str) -> Value {
        let rank = Rank { precedence: 0, selector: Selector::CommandLine };
        Value::literal(name.to_owned(), Zeroizing::new(bytes.to_vec()), source, rank)
    }

    fn literal(name: String, bytes: Zeroizing<Vec<u8>>, source: &str, rank: Rank) -> Value {
        Value {
            variable: Some(name.clone()),
            name,
            bytes,
            source: source.to_owned(),
            selector: rank.selector,
            precedence: rank.precedence,
            is_kept: false,
            is_inherited: false,
            is_template: false,
            is_engine_login: false,
            is_in_entries: false,
            overridden: Vec::new(),
            references: Vec::new(),
        }
    }

    /// Names the value and its source, for use in errors.
    pub(crate) fn describe(&self) -> String {
        format!("{} (from {})", self.name, self.source)
    }

    pub(super) fn set_expanded(&mut self, bytes: &[u8], references: &[String]) {
        if *self.bytes != bytes {
            (self.bytes, self.is_in_entries) = (Zeroizing::new(bytes.to_vec()), false);
        }
        self.references = references.to_vec();
    }
}

#[derive(Clone, Copy)]
struct Rank {
    precedence: usize,
    selector: Selector,
}

/// The merged values, in order of first appearance.
#[derive(Default)]
pub(crate) struct Values {
    pub(crate) list: Vec<Value>,
    positions: HashMap<String, usize>,
    /// With [`Naming::Keys`], the layers' entries, which retain their JSON types.
    entries: Entries,
}

impl Values {
    /// Fails on name conflicts within a layer, invalid names or values, and missing fields.
    pub(super) fn combine(
        sources: &Sources,
        secrets: &mut Secrets,
        naming: Naming,
        leased: Vec<Value>,
    ) -> anyhow::Result<Values> {
        let mut values = Values::from_layers(sources, secrets, naming)?;
        for (assignment, selector) in &sources.assignments {
            let (secret, bytes) = assignment.resolve(secrets)?;
            let rank = Rank { precedence: sources.layers.len(), selector: *selector };
            let value = Value::new(assignment.name.clone(), bytes, secret, rank);
            let is_engine_login = secrets.is_engine_login(&secret.name);
            let is_template = value.is_template && sources.expand;
            values.set(Value { source: assignment.source(), is_engine_login, is_template, ..value });
        }
        if sources.overrides != Overrides::Withheld {
            values.add_personal(sources);
        }
        for (name, text) in &sources.templates {
            let rank = Rank { precedence: sources.layers.len() + 1, selector: Selector::CommandLine };
            let value =
                Value::literal(name.clone(), Zeroizing::new(text.as_str().into()), "--template", rank);
            values.set(Value { is_template: true, ..value });
        }
        leased.into_iter().try_for_each(|value| values.add_leased(value))?;
        Ok(values)
    }

    pub(super) fn from_layers(
        sources: &Sources,
        secrets: &mut Secrets,
        naming: Naming,
    ) -> anyhow::Result<Values> {
        let mut values = Values::default();
        let assigned = sources.assignments.iter().map(|(assignment, _)| assignment.name.clone()).collect();
        let mut collections = secrets.collections.iter_mut();
        for (precedence, layer) in sources.layers.iter().enumerate() {
            let rank = Rank { precedence, selector: layer.selector };
            let layer: Vec<_> = collections.by_ref().take(layer.names.len()).collect();
            match naming {
                Naming::Variables => values.add_variables(layer, &assigned, rank)?,
                Naming::Keys => {
                    layer.into_iter().try_for_each(|collection| values.add_keys(collection, rank))?
                }
            }
        }
        for value in &mut values.list {
            value.is_template &= sources.expands(&secrets.full_path(&value.source));
        }
        values.keep_missing(&sources.previous, secrets);
        Ok(values)
    }

    /// Restores the values whose secrets have disappeared, unless their layer or a later one still sets them. A folder
    /// whose move or deletion was interrupted looks the same as one from which secrets were removed on purpose.
    fn keep_missing(&mut self, previous: &[Value], secrets: &Secrets) {
        let present = secrets.versions();
        for old in previous.iter().filter(|old| !present.contains_key(&old.source)) {
            let new = self.positions.get(&old.name).and_then(|position| self.list.get(*position));
            if new.is_none_or(|new| new.precedence < old.precedence && new.bytes != old.bytes) {
                self.set(Value { is_kept: true, ..old.clone() });
            }
        }
    }

    fn add_variables(
        &mut self,
        layer: Vec<&mut Collection>,
        assigned: &BTreeSet<String>,
        rank: Rank,
    ) -> anyhow::Result<()> {
        // Check the whole layer first, to report all clashes between its secrets at once.
        variables(&layer.iter().map(|collection| &**collection).collect::<Vec<_>>(), assigned.clone())?;
        for collection in layer {
            for_each_secret(collection, |single, secret| {
                // An assignment may resolve a clash between two keys of one map.
                let found = variables(&[single], BTreeSet::new());
                for (name, text) in found.or_else(|_| variables(&[single], assigned.clone()))? {
                    let value = Value::new(name, Zeroizing::new(text.as_bytes().to_vec()), secret, rank);
                    self.set(Value { is_engine_login: single.is_engine_login(), ..value });
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn add_keys(&mut self, collection: &mut Collection, rank: Rank) -> anyhow::Result<()> {
        let entries = collection.entries()?;
        match self.entries.is_empty() {
            true => self.entries = entries,
            false => self.entries.overlay(entries).with_context(|| collection.name().to_owned())?,
        }
        for_each_secret(collection, |single, secret| {
            // A secret that is not a map has the same variables as in `run`, in the same order as its entries.
            let mut names = variables(&[single], BTreeSet::new()).unwrap_or_default().into_iter();
            for (key, entry) in single.entries()?.iter() {
                let bytes = match &secret.material {
                    Material::Bytes(bytes) => bytes.clone(),
                    _ => Zeroizing::new(entry.text().as_bytes().to_vec()),
                };
                let variable = match &secret.material {
                    Material::Map(_) => {
                        Variables::default().for_key(key.rsplit('/').next().unwrap_or(key)).ok()
                    }
                    Material::Bytes(_) => Variables::default().for_secret(key).ok(),
                    _ => names.next().map(|(name, _)| name),
                };
                let value = Value::new(key.to_owned(), bytes, secret, rank);
                self.set(Value {
                    variable,
                    is_in_entries: true,
                    is_engine_login: single.is_engine_login(),
                    ..value
                });
            }
            Ok(())
        })
    }

    fn add_personal(&mut self, sources: &Sources) {
        // The user chose these values, so the restrictions on a project file do not apply.
        let rank = Rank { precedence: sources.layers.len(), selector: Selector::CommandLine };
        for (name, entry) in sources.personal.iter() {
            let current = self.positions.get(name).and_then(|position| self.list.get(*position));
            if current.is_none_or(|current| current.selector == Selector::ProjectFile) {
                let value =
                    Value::literal(name.to_owned(), Zeroizing::new(entry.text().into()), "(personal)", rank);
                self.set(Value { is_template: sources.expand, ..value });
            }
        }
    }

    fn add_leased(&mut self, value: Value) -> anyhow::Result<()> {
        if let Some(other) = self.positions.get(&value.name).and_then(|position| self.list.get(*position))
            && (other.precedence != LEASED || other.source != value.source)
        {
            let kind = if value.is_engine_login { "lease" } else { "certificate" };
            bail!("{} clashes with {}; give the {kind} another name", value.describe(), other.describe());
        }
        self.set(value);
        Ok(())
    }

    fn set(&mut self, value: Value) {
        let position = *self.positions.entry(value.name.clone()).or_insert(self.list.len());
        let Some(current) = self.list.get_mut(position) else { return self.list.push(value) };
        let replaced = mem::replace(current, value);
        current.overridden = replaced.overridden;
        current.overridden.push(replaced.source);
    }

    pub(crate) fn into_entries(self) -> anyhow::Result<Entries> {
        let mut entries = self.entries;
        for Value { name, bytes, .. } in self.list.iter().filter(|value| !value.is_in_entries) {
            let is_nested = entries.get(name).is_some_and(|entry| entry.json().is_some());
            let mut changed = Entries::default();
            match std::str::from_utf8(bytes) {
                Ok(json) if is_nested && template::is_json(json) => {
                    let object =
                        Zeroizing::new(["{", &serde_json::to_string(name)?, ":", json, "}"].concat());
                    changed = read_map(&object).with_context(|| name.clone())?;
                }
                Ok(text) => {
                    changed.insert(name, Zeroizing::new(text.to_owned())).with_context(|| name.clone())?
                }
                Err(_) => changed.insert_bytes(name, bytes).with_context(|| name.clone())?,
            }
            entries.overlay(changed).with_context(|| name.clone())?;
        }
        Ok(entries)
    }

    /// Returns the values that a later layer would override in `run`, but that remain because their keys differ. Each is
    /// paired with the value that would replace it.
    pub(crate) fn shadowed(&self) -> Vec<(&Value, &Value)> {
        let mut by_precedence: Vec<_> = self.list.iter().collect();
        by_precedence.sort_by_key(|value| value.precedence);
        let named = || by_precedence.iter().filter_map(|value| Some((value.variable.as_ref()?, *value)));
        let winners: HashMap<_, _> = named().collect();
        let pairs = named().filter_map(|(variable, value)| Some((value, *winners.get(variable)?)));
        pairs.filter(|(value, winner)| value.precedence < winner.precedence).collect()
    }

    /// Prints where each value comes from.
    pub(crate) fn print_sources(&self, format: &Format) -> anyhow::Result<()> {
        let rows = self.list.iter().map(|value| match value.is_inherited {
            true => json!({"name": value.name, "source": value.source, "inherited": true}),
            false => json!({"name": value.name, "source": value.source}),
        });
        output::print(format, &Vec::from_iter(rows), |_| self.sources_table())
    }

    fn sources_table(&self) -> String {
        let list = |names: &[String]| or_dash((!names.is_empty()).then(|| names.join(", ")));
        let rows = self.list.iter().map(|value| {
            let source = format!("{}{}", value.source, if value.is_inherited { " (inherited)" } else { "" });
            [value.name.clone(), source, list(&value.overridden), list(&value.references)]
        });
        table(["NAME", "SOURCE", "OVERRIDES", "REFERENCES"], rows)
    }
}

fn variables(
    collections: &[&Collection],
    overrides: BTreeSet<String>,
) -> anyhow::Result<Vec<(String, Zeroizing<String>)>> {
    let mut environment = Environment::with_overrides(overrides);
    collections.iter().try_for_each(|collection| environment.add(collection))?;
    environment.finish()
}

/// Narrows the collection to each of its secrets in turn, so that every name can be attributed to one secret.
fn for_each_secret(
    collection: &mut Collection,
    mut visit: impl FnMut(&Collection, &SecretMaterial) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut visited = Vec::new();
    let mut result = Ok(());
    for secret in mem::take(&mut collection.secrets) {
        collection.secrets.push(secret);
        result =
            result.and_then(|()| collection.secrets.iter().try_for_each(|secret| visit(collection, secret)));
        visited.append(&mut collection.secrets);
    }
    collection.secrets = visited;
    result
}
