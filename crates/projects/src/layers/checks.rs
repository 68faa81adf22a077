//! Checks the variables that a change of layers or settings leads to. That needs the KMS, so it is no part of the plan.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_app::secrets::resolved::Form;
use hyperion_vault_core::policy::{Principal, ProjectPermit};
use hyperion_vault_core::project::Project;
use hyperion_vault_formats::resolve::{Inputs, inspect};

use crate::references::{Basis, OpenedStack, RecordCheck};
use crate::{Change, Projects};

#[derive(Default)]
pub(crate) struct VariablesCheck {
    pub warnings: Vec<String>,
    /// What a refusal would have rested on, and the record that passed.
    passed: Option<(RecordCheck, Project)>,
}

impl VariablesCheck {
    /// Whether the result also holds for a later plan, which leads to `proposed`.
    pub(crate) fn holds(&self, view: &View, proposed: Option<&Project>) -> Result<bool, AppError> {
        let Some((check, checked)) = &self.passed else { return Ok(true) };
        // Each plan of a deletion has its own time in the record of deleted environments.
        let is_same =
            proposed.is_some_and(|it| it.environments == checked.environments && it.expand == checked.expand);
        Ok(is_same && check.is_current(view)?)
    }
}

impl Projects {
    /// Refuses a change after which an environment of the project could not start, unless its author allows that.
    pub(crate) async fn check_variables(
        &self,
        permit: &ProjectPermit,
        change: &Change,
        proposed: Option<&Project>,
    ) -> Result<VariablesCheck, AppError> {
        let Some((proposed, allows_broken)) = proposed.and_then(|it| Some((it, allows_broken(change, it)?)))
        else {
            return Ok(VariablesCheck::default());
        };
        let view = self.replica.view();
        let findings = async {
            let check = self.check_record(&view, permit.caller(), proposed).await?;
            Ok::<_, AppError>((
                check,
                self.overridden_logins(&view, permit.caller(), change, proposed).await?,
            ))
        };
        match findings.await {
            Ok((check, mut warnings)) if allows_broken => {
                warnings.extend(check.broken.iter().map(ToString::to_string));
                Ok(VariablesCheck { warnings, passed: None })
            }
            Ok((check, warnings)) => match check.refusal() {
                Some(refusal) => Err(refusal),
                None => Ok(VariablesCheck { warnings, passed: Some((check, proposed.clone())) }),
            },
            // An owner must be able to end access to a layer while the KMS is down.
            Err(error) if allows_broken => {
                let warnings = vec![format!("cannot tell whether the environments can still start: {error}")];
                Ok(VariablesCheck { warnings, passed: None })
            }
            Err(error) => Err(error),
        }
    }

    /// Warns if a stored variable overrides one of a login that is being added. That is no refusal, because a service
    /// keeps starting only if the login is added before the stored password is removed.
    async fn overridden_logins(
        &self,
        view: &View,
        caller: &Principal,
        change: &Change,
        proposed: &Project,
    ) -> Result<Vec<String>, AppError> {
        let mut warnings = Vec::new();
        let Change::Layers(change) = change else { return Ok(warnings) };
        if change.prefixes.is_empty() {
            return Ok(warnings);
        }
        let mut opened = OpenedStack::default();
        for stack in self.stacks(view, proposed)? {
            let is_named = |name: &String| stack.name.as_str() == format!("{}/{name}", proposed.folder);
            if !change.environments.iter().any(is_named)
                || !opened.open(&self.secrets, view, &stack.sources, &mut Basis::default()).await?
            {
                continue;
            }
            let sources = opened.inputs(&stack)?;
            let (resolved, _) = inspect(&Inputs::new(caller.mount.path(), &sources), &[]);
            for login in &stack.sources {
                let Form::Login { prefix } = &login.form else { continue };
                let variables =
                    ["USERNAME", "PASSWORD"].map(|field| resolved.get(&format!("{prefix}_{field}")));
                for variable in variables.into_iter().flatten().filter(|it| it.source != login.path.as_str())
                {
                    warnings.push(format!(
                        "{} in {} overrides that of {}, so it does not follow rotations; remove it with `env unset`",
                        variable.name, variable.source, login.path
                    ));
                }
            }
        }
        Ok(warnings)
    }
}

/// Returns `None` unless the change can stop an environment from starting, and otherwise whether its author accepts that.
/// Without references, only a new layer can. A withdrawal is never checked, because other projects have no veto.
fn allows_broken(change: &Change, proposed: &Project) -> Option<bool> {
    let expands = proposed.expand.is_some();
    match change {
        Change::Layers(change) => {
            (!change.add.is_empty() || (expands && !change.remove.is_empty())).then_some(change.allow_broken)
        }
        Change::Settings(change) => (change.expand == Some(true)).then_some(change.allow_broken),
        Change::Delete { allow_broken, .. } => expands.then_some(*allow_broken),
        Change::Put(_)
        | Change::Rename { .. }
        | Change::Undelete { .. }
        | Change::Owners(_)
        | Change::RequestRule(_) => None,
    }
}
