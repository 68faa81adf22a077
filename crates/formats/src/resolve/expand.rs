//! Expands references, within the sources that the caller named.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::rc::Rc;

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use zeroize::Zeroizing;

use super::problem::PROBLEMS_MAX;
use super::{Allowed, Bytes, Cause, Inputs, Merged, Problem, Resolved, Secret, Treatment, escape};
use crate::references::{Part, Reference, is_plain, parse_leniently};
use crate::variable::variable_for_key;

/// The longest chain of references.
pub(super) const DEPTH_MAX: usize = 32;
/// The number of distinct secrets and fields that can be referenced. Each may cost the CLI a request.
pub(super) const SECRET_REFERENCES_MAX: usize = 256;
/// The combined size of all values that contain references, after expansion and as JSON text.
pub(super) const TOTAL_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;

/// Expands what can be expanded, and adds the problems of the rest to `problems`.
pub(super) fn with_problems<'a>(
    mut merged: Merged<'a>,
    provided: &[&str],
    problems: Vec<Problem>,
) -> (Resolved<'a>, Vec<Problem>) {
    let spellings = merged.apply_spellings();
    let mut expander = Expander {
        spellings,
        inputs: &merged.inputs,
        values: &merged.values,
        provided: provided.iter().copied().collect(),
        provided_trees: provided
            .iter()
            .filter(|it| is_tree(it))
            .map(|it| merged.inputs.full_path(it))
            .collect(),
        secrets: None,
        done: HashMap::new(),
        chain: Vec::new(),
        secret_references: HashSet::new(),
        total_bytes: 0,
        problems,
    };
    let mut results = Vec::new();
    for (position, variable) in merged.values.variables.iter().enumerate() {
        if template(&variable.bytes, variable.treatment).is_some() {
            let expanded = expander.resolve(&Target::Value(position));
            let bytes = expanded.value.as_ref().map(|value| Zeroizing::new(value.bytes.to_vec()));
            results.push((position, bytes, expanded.references.clone()));
        }
    }
    let bytes_left = TOTAL_BYTES_MAX.saturating_sub(expander.total_bytes);
    let mut problems = expander.into_problems();
    for (position, bytes, references) in results {
        let Some(variable) = merged.values.variables.get_mut(position) else { continue };
        variable.references = references;
        match bytes {
            Some(bytes) => {
                // A reference can span the end of a string, because a secret's name may contain a quote.
                variable.is_json = variable.is_json && std::str::from_utf8(&bytes).is_ok_and(escape::is_json);
                (variable.bytes, variable.quoted) = (Bytes::Owned(bytes), None);
            }
            None => variable.is_broken = true,
        }
    }
    (merged.into_values(bytes_left, &mut problems), problems)
}

/// Returns the text if there is anything to expand in it.
pub(super) fn template(bytes: &[u8], treatment: Treatment) -> Option<&str> {
    if treatment != Treatment::Template || !bytes.contains(&b'$') {
        return None;
    }
    std::str::from_utf8(bytes).ok().filter(|text| text.contains("${"))
}

/// The most bytes that a text takes in a response, where a control character can take six.
pub(super) fn json_bytes(text: &[u8]) -> usize {
    let bytes_of = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' => 2,
        0..0x20 => 6,
        _ => 1,
    };
    text.iter().map(bytes_of).sum()
}

/// An unset shell variable must not allow a whole mount, or all of them.
fn is_tree(name: &str) -> bool {
    !matches!(name, "" | "/")
}

/// Returns each name for which [`is_in_tree`] holds.
fn trees_of(path: &str) -> impl Iterator<Item = &str> {
    let folders = path.match_indices('/').flat_map(|(end, _)| [path.get(..end), path.get(..=end)]);
    folders.flatten().chain([path])
}

/// Whether `path` is `tree`, or is in the folder of that name.
fn is_in_tree(path: &str, tree: &str) -> bool {
    path.strip_prefix(tree)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || tree.ends_with('/'))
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

#[derive(Default)]
struct Expanded<'e> {
    /// `None` if it, or something that it refers to, has a problem.
    value: Option<Value<'e>>,
    /// The direct references, without duplicates.
    references: Vec<String>,
}

struct Value<'e> {
    bytes: Bytes<'e>,
    /// The length of the longest chain of references that starts here.
    depth: usize,
    is_credential: bool,
}

struct Expander<'e> {
    inputs: &'e Inputs<'e>,
    values: &'e Resolved<'e>,
    /// See [`Merged::apply_spellings`].
    spellings: Option<HashMap<Cow<'e, str>, Vec<usize>>>,
    provided: HashSet<&'e str>,
    /// The same names, as full paths.
    provided_trees: BTreeSet<String>,
    /// All secrets by full path, once a reference has named one.
    secrets: Option<HashMap<String, Secret<'e>>>,
    /// Each target is expanded once, even if that fails, so repeated references cannot take exponential time.
    done: HashMap<Target, Rc<Expanded<'e>>>,
    /// The targets being expanded, outermost first.
    chain: Vec<Target>,
    secret_references: HashSet<Target>,
    /// Includes the values that failed, so that it bounds the work.
    total_bytes: usize,
    problems: Vec<Problem>,
}

impl<'e> Expander<'e> {
    fn into_problems(self) -> Vec<Problem> {
        self.problems
    }

    fn resolve(&mut self, target: &Target) -> Rc<Expanded<'e>> {
        let known = self.done.get(target).cloned();
        let depth = match known.as_ref().map(|known| &known.value) {
            Some(Some(value)) => self.chain.len() + value.depth,
            Some(None) => 0,
            None => self.chain.len(),
        };
        if self.chain.contains(target) {
            self.report_target(target, Cause::Cycle);
            return Rc::default();
        }
        if depth > DEPTH_MAX {
            self.report_target(target, Cause::TooDeep);
            return Rc::default();
        }
        if let Some(known) = known {
            return known;
        }
        let (bytes, treatment) = match self.stored(target) {
            Ok(stored) => stored,
            Err(cause) => {
                self.report_target(target, cause);
                return Rc::default();
            }
        };
        let expanded = Rc::new(match template(&bytes, treatment) {
            Some(text) => {
                self.chain.push(target.clone());
                let expanded = self.substitute(text);
                self.chain.pop();
                expanded
            }
            None => {
                let is_credential = treatment == Treatment::Credential;
                Expanded { value: Some(Value { bytes, depth: 0, is_credential }), references: Vec::new() }
            }
        });
        self.done.insert(target.clone(), Rc::clone(&expanded));
        expanded
    }

    /// Returns the unexpanded value.
    fn stored(&mut self, target: &Target) -> Result<(Bytes<'e>, Treatment), Cause> {
        let (name, field) = match target {
            Target::Value(position) => {
                let value = self.values.variables.get(*position).ok_or(Cause::MissingField)?;
                return Ok((Bytes::Borrowed(&value.bytes), value.treatment));
            }
            Target::Secret { name, field } => (name, field),
        };
        let inputs = self.inputs;
        let secrets = self.secrets.get_or_insert_with(|| {
            // A source wins over a separate read of the same secret, which may have got another version.
            let all = inputs.referenced.iter().chain(inputs.sources).flat_map(|source| &source.secrets);
            let (credentials, others): (Vec<_>, Vec<_>) =
                all.partition(|secret| secret.treatment == Treatment::Credential);
            let all = others.into_iter().chain(credentials);
            all.map(|secret: &Secret<'e>| (inputs.full_path(secret.name), *secret)).collect()
        });
        let secret =
            secrets.get(&inputs.full_path(name)).ok_or_else(|| Cause::MissingSecret(name.clone()))?;
        let bytes = match field {
            Some(field) => secret.content.field(field),
            None => Ok(Some(Bytes::Borrowed(secret.content.primary()))),
        };
        let bytes = bytes.map_err(|error| Cause::Unreadable(format!("{}: {error}", secret.name)))?;
        Ok((bytes.ok_or(Cause::MissingField)?, secret.treatment))
    }

    fn substitute(&mut self, text: &str) -> Expanded<'e> {
        let (parts, syntax_error) = parse_leniently(text);
        if let Some(error) = syntax_error {
            self.report(None, None, Cause::Syntax(error));
        }
        let mut targets = HashMap::new();
        let mut references = Vec::new();
        let mut seen = HashSet::new();
        for part in &parts {
            let Part::Reference { target: reference, .. } = *part else { continue };
            targets.entry(reference).or_insert_with(|| {
                let target = self.find(reference)?;
                if seen.insert(target.clone()) {
                    references.push(self.label(&target));
                }
                Some((self.resolve(&target), target))
            });
        }
        let value = if syntax_error.is_some() { None } else { self.join(text, &parts, &targets) };
        Expanded { value, references }
    }

    /// Puts the expanded `targets` in the place of their references.
    fn join(
        &mut self,
        text: &str,
        parts: &[Part<'_>],
        targets: &HashMap<Reference<'_>, Option<(Rc<Expanded<'e>>, Target)>>,
    ) -> Option<Value<'e>> {
        // The value that passed the limit has been reported.
        if self.total_bytes > TOTAL_BYTES_MAX {
            return None;
        }
        let is_json = escape::is_json(text);
        let is_alias =
            matches!(parts, [Part::Text(""), Part::Reference { is_url_encoded: false, .. }, Part::Text("")]);
        let mut pieces = Vec::with_capacity(parts.len());
        let (mut length, mut depth, mut is_credential) = (0, 0, false);
        for (is_in_url, part) in escape::url_positions(parts).into_iter().zip(parts) {
            let piece = match *part {
                Part::Text(text) => Bytes::Borrowed(text.as_bytes()),
                Part::Reference { target, is_url_encoded } => {
                    let (expanded, target) = targets.get(&target)?.as_ref()?;
                    let value = expanded.value.as_ref()?;
                    depth = depth.max(value.depth + 1);
                    is_credential = is_alias && value.is_credential;
                    match std::str::from_utf8(&value.bytes) {
                        _ if is_url_encoded || (is_in_url && value.is_credential) => {
                            Bytes::Owned(escape::url_encoded(&value.bytes))
                        }
                        Ok(text) if is_json => Bytes::Owned(escape::json_escaped(text)),
                        Ok(_) => Bytes::Borrowed(&value.bytes),
                        Err(_) => return self.fail(Some(target), Cause::Binary(self.label(target))),
                    }
                }
            };
            length += piece.len();
            self.total_bytes += json_bytes(&piece);
            if length > VALUE_BYTES_MAX {
                return self.fail(None, Cause::TooLarge);
            }
            if self.total_bytes > TOTAL_BYTES_MAX {
                return self.fail(None, Cause::TooLargeInTotal);
            }
            pieces.push(piece);
        }
        let mut bytes = Zeroizing::new(Vec::with_capacity(length));
        pieces.iter().for_each(|piece| bytes.extend_from_slice(piece));
        Some(Value { bytes: Bytes::Owned(bytes), depth, is_credential })
    }

    /// Returns `None` if the reference has a problem or is provided.
    fn find(&mut self, reference: Reference<'_>) -> Option<Target> {
        let (name, field) = match reference {
            Reference::Variable(name) => return self.find_variable(name),
            Reference::Secret { name, field } => (self.in_mount_of_holder(name), field),
        };
        let path = self.inputs.full_path(&name);
        let target = Target::Secret { name: name.clone(), field: field.map(str::to_owned) };
        if !self.is_reachable(&path, field) {
            let is_provided = trees_of(&path).any(|tree| self.provided_trees.contains(tree));
            return if is_provided { None } else { self.fail(Some(&target), Cause::Outside(name)) };
        }
        if self.secret_references.len() >= SECRET_REFERENCES_MAX && !self.secret_references.contains(&target)
        {
            return self.fail(Some(&target), Cause::TooManySecrets);
        }
        self.secret_references.insert(target.clone());
        Some(target)
    }

    /// Finds the value that `run` would assign to the variable, so that a reference means the same in every format.
    fn find_variable(&mut self, name: &str) -> Option<Target> {
        let variable = variable_for_key(name).unwrap_or_default();
        let candidates = match &self.spellings {
            None => self.values.positions.get(&*variable).map(std::slice::from_ref),
            Some(spellings) => spellings.get(&*variable).map(Vec::as_slice),
        };
        let cause = match *candidates.unwrap_or_default() {
            [position] => return Some(Target::Value(position)),
            [one, other, ..] => {
                let [one, other] = [one, other].map(|position| self.label(&Target::Value(position)));
                Cause::Ambiguous { name: name.to_owned(), one, other }
            }
            [] if self.provided.contains(&&*variable) => return None,
            [] => Cause::Undefined(name.to_owned()),
        };
        self.report(Some(name.to_owned()), None, cause);
        None
    }

    /// A bare name is in the mount of the secret that holds the reference.
    fn in_mount_of_holder(&self, name: &str) -> String {
        let holder = self.chain.last().map_or("", |holder| self.secret_of(holder));
        let mut roots = self.inputs.referenced.iter().chain(self.inputs.sources).map(|source| source.root);
        let root = roots.find(|root| !root.is_empty() && holder.starts_with(root));
        [root.filter(|_| !FullPath::is_full(name)).unwrap_or_default(), name].concat()
    }

    /// Without this check, anyone who can write one value could make the caller disclose any secret that it can read.
    fn is_reachable(&self, path: &str, field: Option<&str>) -> bool {
        let mut sources = self.inputs.sources.iter().map(|source| self.inputs.full_path(source.name));
        sources.any(|source| source == path || (source.ends_with('/') && path.starts_with(&source)))
            || self.inputs.allowed.iter().any(|allowed| match *allowed {
                Allowed::Tree(tree) => self.is_in_allowed_tree(path, tree),
                Allowed::Secret { name, field: only } => {
                    self.inputs.full_path(name) == path && (only.is_none() || only == field)
                }
            })
    }

    fn is_in_allowed_tree(&self, path: &str, tree: &str) -> bool {
        is_tree(tree) && is_in_tree(path, &self.inputs.full_path(tree))
    }

    fn secret_of<'t>(&'t self, target: &'t Target) -> &'t str {
        match target {
            Target::Value(position) => self.values.variables.get(*position).map_or("", |value| value.source),
            Target::Secret { name, .. } => name,
        }
    }

    fn label(&self, target: &Target) -> String {
        match target {
            Target::Value(position) => {
                self.values.variables.get(*position).map(|value| value.name.to_string()).unwrap_or_default()
            }
            Target::Secret { name, field: Some(field) } if is_plain(field) => format!("{name}#{field}"),
            Target::Secret { name, .. } => name.clone(),
        }
    }

    /// Reports a problem of the value being expanded.
    fn fail<T>(&mut self, reference: Option<&Target>, cause: Cause) -> Option<T> {
        self.report(reference.map(|target| self.label(target)), None, cause);
        None
    }

    /// Reports a problem of a target, which then ends the chain in the message.
    fn report_target(&mut self, target: &Target, cause: Cause) {
        self.report(Some(self.label(target)), Some(target), cause);
    }

    fn report(&mut self, reference: Option<String>, last: Option<&Target>, cause: Cause) {
        if self.problems.len() >= PROBLEMS_MAX {
            return;
        }
        let describe = |target: &Target| match target {
            Target::Value(_) => format!("{} (from {})", self.label(target), self.secret_of(target)),
            Target::Secret { .. } => self.label(target),
        };
        let variable = self.chain.iter().rfind(|target| matches!(target, Target::Value(_)));
        let problem = Problem {
            variable: variable.map(|target| self.label(target)).unwrap_or_default(),
            source: self.chain.last().map_or("", |holder| self.secret_of(holder)).to_owned(),
            reference: reference.filter(|reference| is_plain(reference)),
            cause,
            chain: self.chain.iter().chain(last).map(describe).collect::<Vec<_>>().join(" -> "),
        };
        self.problems.push(problem);
    }
}
