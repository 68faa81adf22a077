//! Resolves environments before and after a change, to find what would newly stop them from starting.

use std::fmt;
use std::slice;

use hyperion_vault_app::access::previews::map_of;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::secrets::Secrets;
use hyperion_vault_app::secrets::resolved::{OpenedSource, Source, inputs, sources};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::secret::{Secret, SecretId, VersionNumber};
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_formats::resolve::{self, Cause, Inputs, Problem, Resolved, inspect};

use super::Projects;

/// The most findings that one message names.
const LISTED_MAX: usize = 5;

/// An environment or preview that a change would stop from starting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokenEnvironment {
    pub environment: SecretName,
    /// Empty if the author may not know them.
    pub references: Vec<BrokenReference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokenReference {
    /// The variable that holds the reference.
    pub variable: String,
    pub message: String,
}

impl From<&Problem> for BrokenReference {
    fn from(problem: &Problem) -> BrokenReference {
        BrokenReference { variable: problem.variable.clone(), message: problem.to_string() }
    }
}

impl fmt::Display for BrokenEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages = Vec::from_iter(self.references.iter().map(|reference| reference.message.clone()));
        if messages.is_empty() {
            return write!(f, "it would break {}, which you may not read", self.environment);
        }
        write!(f, "it would break {}: {}", self.environment, listed(&messages))
    }
}

pub(crate) fn listed(findings: &[String]) -> String {
    let shown = findings.get(..LISTED_MAX).unwrap_or(findings).join("; ");
    match findings.len().saturating_sub(LISTED_MAX) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

pub(crate) fn refusal(broken: &[BrokenEnvironment]) -> AppError {
    let findings = Vec::from_iter(broken.iter().map(BrokenEnvironment::to_string));
    AppError::Rejected(
        ErrorCode::ForceRequired,
        format!("nothing was changed, because {}", listed(&findings)),
    )
}

/// An environment or preview, and what it is resolved from.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Stack {
    pub(crate) name: SecretName,
    pub(crate) sources: Vec<Source>,
    pub(crate) expands: bool,
}

impl Stack {
    /// A layer may refer to a variable or secret that only the environments which inherit it have, and those are checked
    /// themselves. Losing one that it had `before` remains a problem.
    pub(crate) fn excuse_if_layer(&self, all: &[Stack], before: &Resolved<'_>, problems: &mut Vec<Problem>) {
        let previews = format!("{}/", self.name);
        let mut others =
            all.iter().filter(|it| it.name != self.name && !it.name.as_str().starts_with(&previews));
        if others.any(|other| other.sources.iter().any(|source| source.path == self.name)) {
            problems.retain(|problem| match &problem.cause {
                Cause::Undefined(name) => before.get(name).is_some(),
                Cause::Outside(_) => before.get(&problem.variable).is_some_and(|variable| {
                    problem.reference.as_ref().is_some_and(|it| variable.references.contains(it))
                }),
                _ => true,
            });
        }
    }
}

/// The versions that a decision rests on.
#[derive(Default)]
pub(crate) struct Basis(Vec<(SecretName, SecretId, VersionNumber)>);

impl Basis {
    pub(crate) fn add(&mut self, secret: &Secret) {
        self.0.push((secret.name.clone(), secret.id, secret.current));
    }

    pub(crate) fn is_current(&self, view: &View) -> Result<bool, AppError> {
        for (name, id, number) in &self.0 {
            if secrets::get(&**view, name)?.is_none_or(|now| now.id != *id || now.current != *number) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The decrypted sources of one stack at a time. Layers are kept for the next one, which probably has them too.
#[derive(Default)]
pub(crate) struct OpenedStack(Vec<(Source, OpenedSource)>);

impl OpenedStack {
    /// Returns `false` for sources that are too large to be resolved, which must not block a change that shrinks them.
    pub(crate) async fn open(
        &mut self,
        secrets: &Secrets,
        view: &View,
        sources: &[Source],
        basis: &mut Basis,
    ) -> Result<bool, AppError> {
        self.0.retain(|(source, _)| sources.contains(source));
        let is_missing = |source: &&Source| self.0.iter().all(|(opened, _)| opened != *source);
        let missing = Vec::from_iter(sources.iter().filter(is_missing).cloned());
        let opened = match Box::pin(secrets.open_sources(view, &missing)).await {
            Err(AppError::Rejected(ErrorCode::Unresolved, _)) => return Ok(false),
            opened => opened?,
        };
        opened.iter().flat_map(|source| &source.secrets).for_each(|opened| basis.add(&opened.secret));
        self.0.extend(missing.into_iter().zip(opened));
        Ok(true)
    }

    pub(crate) fn inputs(&self, stack: &Stack) -> Result<Vec<resolve::Source<'_>>, AppError> {
        let mut all = Vec::new();
        for source in &stack.sources {
            if let Some((_, opened)) = self.0.iter().find(|(known, _)| known == source) {
                all.extend(inputs(slice::from_ref(opened), stack.expands)?);
            }
        }
        Ok(all)
    }

    pub(crate) fn is_readable_by(&self, caller: &Principal) -> bool {
        let mut all = self.0.iter().flat_map(|(_, source)| &source.secrets);
        all.all(|opened| caller.may(Operation::Read, &opened.secret.name))
    }
}

/// Removes the problems that an environment had before.
pub(crate) fn keep_new(after: &mut Vec<Problem>, before: &[Problem]) {
    after.retain(|problem| !before.iter().any(|known| known.is_same(problem)));
}

/// What a proposed record of a project would break.
#[derive(Default)]
pub(crate) struct RecordCheck {
    pub(crate) broken: Vec<BrokenEnvironment>,
    basis: Basis,
}

impl RecordCheck {
    pub(crate) fn refusal(&self) -> Option<AppError> {
        (!self.broken.is_empty()).then(|| refusal(&self.broken))
    }

    /// Whether the variables that were checked are still the current ones.
    pub(crate) fn is_current(&self, view: &View) -> Result<bool, AppError> {
        self.basis.is_current(view)
    }
}

impl Projects {
    /// Returns the environments of a project, each followed by its previews.
    pub(crate) fn stacks(&self, view: &View, project: &Project) -> Result<Vec<Stack>, AppError> {
        let expands = project.expand.is_some();
        let mut stacks = Vec::new();
        for environment in &project.environments {
            let name = project.path_of(&environment.name).map_err(AppError::internal)?;
            let own = sources(view, &self.grants, project, environment, None)?;
            stacks.push(Stack { name, sources: own, expands });
            for preview in environment.previews() {
                let Some(Secret { name, .. }) = map_of(view, project, environment, preview)? else {
                    continue;
                };
                let sources = sources(view, &self.grants, project, environment, Some(&name))?;
                stacks.push(Stack { name, sources, expands });
            }
        }
        Ok(stacks)
    }

    /// Compares each environment and preview of `proposed` with what the stored record makes of it.
    pub(crate) async fn check_record(
        &self,
        view: &View,
        caller: &Principal,
        proposed: &Project,
    ) -> Result<RecordCheck, AppError> {
        let mut check = RecordCheck::default();
        let Some(stored) = self.find(view, &proposed.folder)? else { return Ok(check) };
        let stored = self.stacks(view, &stored)?;
        let mut opened = OpenedStack::default();
        let all = self.stacks(view, proposed)?;
        for after in &all {
            let Some(before) = stored.iter().find(|it| it.name == after.name && *it != after) else {
                continue;
            };
            let mut sources = before.sources.clone();
            sources.extend(after.sources.iter().filter(|source| !before.sources.contains(source)).cloned());
            if !opened.open(&self.secrets, view, &sources, &mut check.basis).await? {
                continue;
            }
            let earlier = opened.inputs(before)?;
            let (resolved, known) = inspect(&Inputs::new(caller.mount.path(), &earlier), &[]);
            let (_, mut new) = inspect(&Inputs::new(caller.mount.path(), &opened.inputs(after)?), &[]);
            keep_new(&mut new, &known);
            after.excuse_if_layer(&all, &resolved, &mut new);
            if !new.is_empty() {
                let is_readable = opened.is_readable_by(caller);
                let references = new.iter().filter(|_| is_readable).map(BrokenReference::from).collect();
                check.broken.push(BrokenEnvironment { environment: after.name.clone(), references });
            }
        }
        Ok(check)
    }
}
