//! Checks a write of whole secrets, such as the single values of a folder environment, which is no change of a map's keys.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::secret::SecretKind;
use hyperion_vault_formats::resolve::{self, Content, Inputs, Problem, inspect};

use super::check::conceal;
use super::{BrokenEnvironment, BrokenReference, Located, Variables};
use crate::references::{Basis, OpenedStack, Stack, keep_new};

/// A secret without content is removed.
type Proposed<'a> = (Located, Option<Content<'a>>);

impl Variables<'_> {
    /// Returns the environments that would fail to start if each of the named secrets, which need not exist, had the
    /// content beside it. It writes and records nothing.
    pub async fn check_secrets(
        &self,
        caller: &Principal,
        secrets: &[(String, Content<'_>)],
    ) -> Result<Vec<BrokenEnvironment>, AppError> {
        let mut proposed = Vec::new();
        for (name, content) in secrets {
            let at = self.locate(caller, name)?;
            if !at.caller.may(Operation::Create, &at.name) {
                at.authorize_edit()?;
            }
            proposed.push((at, Some(*content)));
        }
        self.check_all(&proposed).await
    }

    /// Like [`Variables::check_secrets`], for a deletion or move of the secrets `names` in the caller's mount.
    pub async fn check_removal(
        &self,
        caller: &Principal,
        names: &[&SecretName],
    ) -> Result<Vec<BrokenEnvironment>, AppError> {
        let mut proposed = Vec::new();
        for name in names.iter().copied() {
            if !caller.may(Operation::Delete, name) {
                caller.authorize(Operation::DeleteRecoverably, name)?;
            }
            proposed.push((Located { caller: caller.clone(), name: name.clone() }, None));
        }
        self.check_all(&proposed).await
    }

    async fn check_all(&self, proposed: &[Proposed<'_>]) -> Result<Vec<BrokenEnvironment>, AppError> {
        let view = self.projects.replica.view();
        let mut projects = Vec::<Project>::new();
        for (at, _) in proposed {
            if !projects.iter().any(|project| project.contains(&at.name)) {
                projects.extend(self.project_of(&view, &at.name)?);
            }
        }
        let mut broken = Vec::new();
        let mut opened = OpenedStack::default();
        for project in &projects {
            let stacks = self.projects.stacks(&view, project)?;
            for stack in &stacks {
                let is_inside =
                    |(at, _): &&Proposed<'_>| stack.sources.iter().any(|it| it.contains(&at.name));
                let inside = Vec::from_iter(proposed.iter().filter(is_inside));
                if !inside.is_empty()
                    && opened
                        .open(&self.projects.secrets, &view, &stack.sources, &mut Basis::default())
                        .await?
                {
                    broken.extend(self.check_proposed(stack, &stacks, &opened, &inside)?);
                }
            }
        }
        Ok(broken)
    }

    fn check_proposed(
        &self,
        stack: &Stack,
        all: &[Stack],
        opened: &OpenedStack,
        proposed: &[&Proposed<'_>],
    ) -> Result<Option<BrokenEnvironment>, AppError> {
        let Some((Located { caller, .. }, _)) = proposed.first() else { return Ok(None) };
        let stored = opened.inputs(stack)?;
        let mut changed = stored.clone();
        for (at, content) in proposed {
            let name = at.name.as_str();
            match content {
                Some(content) => {
                    put(
                        &mut changed,
                        resolve::Secret::new(name, SecretKind::Manual, *content, stack.expands),
                    );
                }
                None => remove(&mut changed, name),
            }
        }
        let (before, mut known) = inspect(&Inputs::new(caller.mount.path(), &stored), &[]);
        let (after, mut new) = inspect(&Inputs::new(caller.mount.path(), &changed), &[]);
        let is_readable = self.is_read_address_allowed && opened.is_readable_by(caller);
        let is_typed = |problem: &Problem| proposed.iter().any(|(at, _)| at.name.as_str() == problem.source);
        // Otherwise, an author who can't read a secret could test what it refers to.
        known.retain(|problem| is_readable || !is_typed(problem));
        keep_new(&mut new, &known);
        stack.excuse_if_layer(all, &before, &mut new);
        let references = if is_readable {
            new.iter().map(BrokenReference::from).collect()
        } else {
            conceal(&mut new, &after, is_typed)
        };
        Ok((!new.is_empty()).then(|| BrokenEnvironment { environment: stack.name.clone(), references }))
    }
}

/// Replaces the content of the secret of that name, or adds the secret to its folder.
fn put<'a>(sources: &mut [resolve::Source<'a>], secret: resolve::Secret<'a>) {
    for source in sources {
        if let Some(stored) = source.secrets.iter_mut().find(|stored| stored.name == secret.name) {
            stored.content = secret.content;
        } else if source.name.ends_with('/') && secret.name.starts_with(source.name) {
            let at = source.secrets.partition_point(|stored| stored.name < secret.name);
            source.secrets.insert(at, secret);
        }
    }
}

fn remove(sources: &mut [resolve::Source<'_>], name: &str) {
    for source in sources {
        source.secrets.retain(|stored| stored.name != name);
    }
}
