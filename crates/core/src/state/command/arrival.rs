//! Lists the secrets that a command changes or makes visible under a name, for checks that `apply` cannot make because they
//! need sealed records.

use super::Command;
use crate::name::SecretName;

pub enum Arrival<'c> {
    /// A secret with a new ID is created, copied, moved or imported to this name.
    New(&'c SecretName),
    /// The deleted secret with this hidden name comes back.
    Undeleted(&'c SecretName),
}

impl Command {
    /// The names whose current value a client's command can replace, remove or give another variable. Leaves out rotations,
    /// which change only a literal value, and restores and changes of projects or variables, which are checked when
    /// they are planned.
    #[must_use]
    pub fn written_names(&self) -> Vec<SecretName> {
        match self.inner() {
            Command::CreateSecret(create) => vec![create.name.clone()],
            Command::UpdateSecret(update) => vec![update.name.clone()],
            Command::SetHistory(set) => vec![set.name.clone()],
            Command::ChangeVersions(change) => vec![change.name.clone()],
            Command::DeleteSecret(delete) => vec![delete.name.clone()],
            Command::HideSecret(hide) => vec![hide.name.clone()],
            Command::UndeleteSecret(undelete) => vec![undelete.hidden.visible()],
            Command::FinishCopy(finish) => vec![finish.source.clone(), finish.to.clone()],
            // A move that takes along the rotations which log in with the secret.
            Command::Batch(batch) => match batch.steps.split_first() {
                Some((moving @ Command::FinishCopy(_), rest))
                    if rest.iter().all(|it| matches!(it, Command::UpdateSecret(_))) =>
                {
                    moving.written_names()
                }
                _ => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Leaves out restores, which stage their secrets.
    pub fn arrivals(&self) -> impl Iterator<Item = Arrival<'_>> {
        let command = self.inner();
        let steps =
            if let Command::Batch(batch) = command { &batch.steps } else { std::slice::from_ref(command) };
        steps.iter().filter_map(|step| {
            if let Command::CreateSecret(create) = step {
                Some(Arrival::New(&create.name))
            } else if let Command::FinishCopy(finish) = step {
                Some(Arrival::New(&finish.to))
            } else if let Command::SetHistory(set) = step {
                set.creates.then_some(Arrival::New(&set.name))
            } else if let Command::UndeleteSecret(undelete) = step {
                Some(Arrival::Undeleted(&undelete.hidden))
            } else {
                None
            }
        })
    }
}
