//! Finds what a draft would do to the environments that it affects.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::resolved::{Form, Source};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_formats::resolve::{Cause, Content, Inputs, Problem, Resolved, Variable, inspect};
use zeroize::Zeroizing;

use super::draft::{Draft, DraftMap, variable_of};
use super::{BrokenEnvironment, BrokenReference, ChangeKind};
use crate::references::{OpenedStack, Stack, keep_new};

/// The most secrets in a folder that a project file has as a layer.
const FILE_FOLDER_SECRETS_MAX: usize = 1_000;
/// After this many objections, further ones don't name a variable's layer, which takes decryption.
const EXPLAINED_MAX: usize = 16;

/// The JSON text that each changed map would have.
type Proposed = BTreeMap<SecretName, Zeroizing<String>>;

/// One environment before and after the change.
struct Outcome<'a> {
    stack: &'a Stack,
    before: Resolved<'a>,
    after: Resolved<'a>,
    /// The changed maps among its sources.
    maps: Vec<&'a DraftMap>,
}

impl Draft<'_> {
    /// Completes the plan with its maps, the environments that it would break, and its notes.
    pub(super) async fn check(&mut self) -> Result<(), AppError> {
        let mut proposed = Proposed::new();
        for (name, map) in &self.maps {
            if let Some(plan) = map.plan() {
                self.plan.maps.push(plan);
                proposed.insert(name.clone(), map.after.to_json());
            }
        }
        // An environment may inherit a changed map only through the project file.
        let stacks = self.stacks.iter().map(|stack| self.with_project_file(stack.clone()));
        let mut stacks = stacks.collect::<Result<Vec<_>, _>>()?;
        stacks.retain(|stack| proposed.keys().any(|name| stack.has(name)));
        if self.options.file.expands {
            let outside = proposed.keys().filter(|name| !self.stacks.iter().any(|stack| stack.has(name)));
            stacks.extend(outside.map(alone));
        }
        let mut opened = OpenedStack::default();
        let mut notes = BTreeSet::new();
        for stack in stacks {
            let stack = self.with_project_file(stack)?;
            if opened
                .open(&self.variables.projects.secrets, self.view, &stack.sources, &mut self.basis)
                .await?
            {
                let broken = self.check_stack(&stack, &opened, &proposed, &mut notes)?;
                self.plan.broken.extend(broken);
            }
        }
        self.plan.notes.extend(notes);
        Ok(())
    }

    /// Says that a map lacks a variable, and names the layer from which its environment gets it.
    pub(super) async fn describe_missing(
        &mut self,
        map: &SecretName,
        name: &str,
    ) -> Result<String, AppError> {
        let missing = format!("{map} has no variable {name}");
        if map.mount() != self.first.name.mount() || self.plan.objections.len() >= EXPLAINED_MAX {
            return Ok(missing);
        }
        let own = self.stacks.iter().find(|stack| stack.name == *map).cloned();
        let mut stack = self.with_project_file(own.unwrap_or_else(|| alone(map)))?;
        stack.sources.retain(|source| source.path != *map);
        let mut opened = OpenedStack::default();
        opened.open(&self.variables.projects.secrets, self.view, &stack.sources, &mut self.basis).await?;
        let sources = opened.inputs(&stack)?;
        let (layers, _) = inspect(&Inputs::new(self.first.caller.mount.path(), &sources), &[]);
        Ok(match layers.get(&variable_of(name)).filter(|_| opened.is_readable_by(&self.first.caller)) {
            Some(inherited) => format!("{missing} of its own; it inherits it from {}", inherited.source),
            None => missing,
        })
    }

    /// Adds the project file's layers beneath the environment, as far as the author can read them.
    fn with_project_file(&self, mut stack: Stack) -> Result<Stack, AppError> {
        stack.expands |= self.options.file.expands;
        for text in &self.options.file.layers {
            let Ok(layer) = self.variables.locate(&self.first.caller, text) else { continue };
            if layer.name.mount() == stack.name.mount() && !stack.has(&layer.name) {
                let source =
                    if secrets::exists(&**self.view, &layer.name)? { Form::Map } else { Form::Folder };
                let source = Source { path: layer.name, form: source };
                if self.may_read_all(&source)? {
                    stack.sources.insert(stack.sources.len().saturating_sub(1), source);
                }
            }
        }
        Ok(stack)
    }

    fn may_read_all(&self, source: &Source) -> Result<bool, AppError> {
        let may_read = |name: &SecretName| self.variables.may_read(&self.first.caller, name);
        if source.form == Form::Map {
            return Ok(may_read(&source.path));
        }
        let scope = secrets::Scope { mount: source.path.mount(), prefix: &format!("{}/", source.path) };
        let inside = secrets::page(&**self.view, scope, None, FILE_FOLDER_SECRETS_MAX + 1)?;
        Ok(inside.len() <= FILE_FOLDER_SECRETS_MAX && inside.iter().all(|secret| may_read(&secret.name)))
    }

    fn check_stack(
        &self,
        stack: &Stack,
        opened: &OpenedStack,
        proposed: &Proposed,
        notes: &mut BTreeSet<String>,
    ) -> Result<Option<BrokenEnvironment>, AppError> {
        let caller = &self.first.caller;
        let file = &self.options.file;
        let provided = Vec::from_iter(file.variables.iter().chain(&file.expand_from).map(String::as_str));
        let stored = opened.inputs(stack)?;
        let mut changed = stored.clone();
        for secret in changed.iter_mut().flat_map(|source| &mut source.secrets) {
            if let Some((_, json)) = proposed.iter().find(|(name, _)| name.as_str() == secret.name) {
                secret.content = Content::Map(json);
            }
        }
        let stored = Inputs::new(caller.mount.path(), &stored);
        let changed = Inputs::new(caller.mount.path(), &changed);
        let (before, mut known) = inspect(&stored, &provided);
        let (after, mut problems) = inspect(&changed, &provided);
        let maps = proposed.keys().filter(|name| stack.has(name)).filter_map(|name| self.maps.get(name));
        let outcome = Outcome { stack, before, after, maps: maps.collect() };
        // Otherwise, an author who can't read a map could test what a value of it refers to.
        known.retain(|problem| !outcome.maps.iter().any(|map| !map.is_readable && map.has_written(problem)));
        keep_new(&mut problems, &known);
        stack.excuse_if_layer(&self.stacks, &outcome.before, &mut problems);
        let redirected = outcome.redirected_references();
        let is_redirected = !redirected.is_empty();
        let references = if self.variables.is_read_address_allowed && opened.is_readable_by(caller) {
            outcome.add_notes(notes);
            problems.iter().map(BrokenReference::from).chain(redirected).collect()
        } else {
            let own = outcome.maps.iter().find(|map| map.at.name == stack.name);
            conceal(&mut problems, &outcome.after, |problem| own.is_some_and(|map| map.has_written(problem)))
        };
        Ok((is_redirected || !problems.is_empty())
            .then(|| BrokenEnvironment { environment: stack.name.clone(), references }))
    }
}

/// Limits `problems` to those that may refuse an author who cannot read the environment. Returns the ones that they may
/// see, which name nothing but what they typed.
pub(super) fn conceal(
    problems: &mut Vec<Problem>,
    after: &Resolved<'_>,
    is_typed: impl Fn(&Problem) -> bool,
) -> Vec<BrokenReference> {
    // Repeating a reference until the result is too large would measure its value. Such a result also has no depth.
    problems.retain(|problem| {
        !matches!(problem.cause, Cause::TooLarge | Cause::TooLargeInTotal | Cause::TooDeep)
    });
    // A problem in a stored value that is reached by its path counts as one of the variable that refers to it.
    let names_only_variables = |name: &str| {
        after.get(name).is_some_and(|variable| variable.references.iter().all(|it| after.get(it).is_some()))
    };
    let shown = problems.iter().filter(|problem| {
        matches!(problem.cause, Cause::Undefined(_) | Cause::Outside(_) | Cause::Syntax(_))
            && is_typed(problem)
            && names_only_variables(&problem.variable)
    });
    // The problem's own text would also name the variables that refer to this one.
    let describe = |Problem { variable, source, cause, .. }: &Problem| BrokenReference {
        variable: variable.clone(),
        message: format!("cannot expand {variable} (from {source}): {cause}"),
    };
    shown.map(describe).collect()
}

/// A map that is no environment, but that the author's project file uses as one.
fn alone(map: &SecretName) -> Stack {
    Stack { name: map.clone(), sources: vec![Source { path: map.clone(), form: Form::Map }], expands: false }
}

impl Stack {
    fn has(&self, name: &SecretName) -> bool {
        self.sources.iter().any(|source| source.contains(name))
    }
}

impl DraftMap {
    fn has_written(&self, problem: &Problem) -> bool {
        let mut set = self.written.iter().filter(|(_, kind)| **kind == ChangeKind::Written);
        problem.source == self.at.name.as_str() && set.any(|(name, _)| variable_of(name) == problem.variable)
    }
}

impl Outcome<'_> {
    /// Returns the references that a rename leaves resolved, but to another source's value. For example, a layer's URL
    /// refers to `DB_HOST`, and production overrides that under its old name.
    fn redirected_references(&self) -> Vec<BrokenReference> {
        let mut found = Vec::new();
        for (to, from) in self.maps.iter().flat_map(|map| &map.renames) {
            let from = variable_of(from);
            let Some(meant) = self.before.get(&from) else { continue };
            let refers_to =
                |variable: &Variable<'_>, name: &str| variable.references.iter().any(|it| it == name);
            for holder in self.before.variables().iter().filter(|variable| refers_to(variable, &from)) {
                let Some(now) = self.after.get(&holder.name) else { continue };
                let name = [to.as_str(), &from].into_iter().find(|name| refers_to(now, name));
                let Some(target) = name.and_then(|name| self.after.get(name)) else { continue };
                if target.source != meant.source {
                    let message = format!(
                        "{} would take {} from {} instead of {from} from {}; rename it in both",
                        holder.name, target.name, target.source, meant.source
                    );
                    found.push(BrokenReference { variable: holder.name.to_string(), message });
                }
            }
        }
        found.dedup();
        found
    }

    fn add_notes(&self, notes: &mut BTreeSet<String>) {
        for map in &self.maps {
            let own = map.at.name.as_str();
            for (to, from) in &map.renames {
                if let Some(kept) = self.after.get(&variable_of(from)).filter(|it| it.source != own) {
                    notes.insert(format!("{} in {} keeps its name", kept.field, kept.source));
                }
                if let Some(other) = self.before.get(to).filter(|it| it.source != own) {
                    notes.insert(format!(
                        "{to} is also set in {}, and one will override the other",
                        other.source
                    ));
                }
            }
            if map.at.name != self.stack.name {
                continue;
            }
            for key in map.after.differences(&map.before).removed {
                if let Some(inherited) = self.after.get(&variable_of(&key)).filter(|it| it.source != own) {
                    notes.insert(format!("{own} will inherit {} from {}", inherited.name, inherited.source));
                }
            }
        }
    }
}
