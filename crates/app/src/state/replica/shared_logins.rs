//! Keeps the path of a login that is shared with a project for that login alone.
//!
//! The project's roles read the login by its path, so they could read any secret that took its place. The state machine
//! cannot refuse that, because it does not see the records of projects.

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::project::SharedLogin;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::Arrival;
use hyperion_vault_core::state::table::{kv_mounts, secrets};

use super::Replica;
use crate::error::AppError;
use crate::ports::View;

impl Replica {
    pub(super) fn check_arrivals(&self, command: &Command, view: &View) -> Result<(), AppError> {
        command.arrivals().try_for_each(|arrival| match arrival {
            Arrival::New(name) => self.check_path_is_unshared(view, name, None),
            Arrival::Undeleted(hidden) => {
                self.check_path_is_unshared(view, &hidden.visible(), secrets::get(&**view, hidden)?.as_ref())
            }
        })
    }

    /// Refuses to put a secret at `name` if another one was shared under that name. `secret` is `None` for a new one.
    pub fn check_path_is_unshared(
        &self,
        view: &View,
        name: &SecretName,
        secret: Option<&Secret>,
    ) -> Result<(), AppError> {
        let is_other = |login: &SharedLogin| secret.is_none_or(|it| !login.is(it));
        let Some((receivers, command)) = self.receivers(view, name, is_other)? else { return Ok(()) };
        // Clients take a conflict to mean that the secret exists.
        Err(AppError::Invalid(format!(
            "the login that was at {name} is shared with the project {receivers}, which could read any other secret at that \
             path; undelete the login, or have an admin end the sharing with `{command}`"
        )))
    }

    /// Refuses to move a shared login. It would get a new ID, so it could not be moved back.
    pub(crate) fn check_is_unshared(&self, view: &View, name: &SecretName) -> Result<(), AppError> {
        let Some((receivers, command)) = self.receivers(view, name, |_| true)? else { return Ok(()) };
        Err(AppError::Invalid(format!(
            "{name} is shared with the project {receivers}, whose layers would not follow it; have an admin end the sharing \
             with `{command}`, then move the login and replace the layers"
        )))
    }

    /// Names the projects with which a matching login at `name` is shared, and the command that withdraws it from them.
    fn receivers(
        &self,
        view: &View,
        name: &SecretName,
        matches: impl Fn(&SharedLogin) -> bool,
    ) -> Result<Option<(String, ShellCommand)>, AppError> {
        let Some(grants) = self.grants.get() else { return Ok(None) };
        let projects = grants.projects(view)?;
        let receivers = projects.iter().filter(|project| project.login_at(name).is_some_and(&matches));
        let receivers = Vec::from_iter(receivers.map(|project| project.folder.as_str())).join(",");
        if receivers.is_empty() {
            return Ok(None);
        }
        let command =
            ShellCommand::new("project share").arg(argument(view, name)?).option("--withdraw", &receivers);
        Ok(Some((receivers, command)))
    }
}

/// Names a secret in a printed command.
fn argument(view: &View, name: &SecretName) -> Result<String, AppError> {
    let Some(MountId::Kv(id)) = name.mount() else { return Ok(name.to_string()) };
    let mount = kv_mounts::get(&**view, &id)?.and_then(|row| Some(row.kv_mount()?.mount()));
    Ok(mount.map_or_else(|| name.to_string(), |mount| FullPath::of(mount.path(), name.as_str()).to_string()))
}
