//! Moves two more things when a project or environment is renamed: its deleted secrets, so that they can be undeleted
//! under the new name, and the paths that notification destinations subscribe to.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::steps::SecretStep;
use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::notification::Destination;
use hyperion_vault_core::project_rename::moved;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::secrets::{self, Scope};

use crate::folder::{self, SECRETS_MAX};
use crate::plan::Planner;

impl Planner<'_, '_> {
    /// Moves as many deleted secrets as fit into the change beside the `live` ones, and warns about the rest.
    ///
    /// The steps for the live secrets must be added afterwards, because a deleted secret briefly occupies its new name
    /// while it moves.
    pub(super) fn move_deleted_secrets(
        &mut self,
        live: &[Secret],
        from: &SecretName,
        to: &SecretName,
    ) -> Result<(), AppError> {
        let rows = &**self.view;
        let mut deleted = match from == self.permit.folder() {
            true => Vec::new(),
            false => secrets::deleted_by_name(rows, from, None, SECRETS_MAX + 1)?,
        };
        let prefix = format!("{from}/");
        deleted.extend(secrets::deleted_page(
            rows,
            Scope { mount: from.mount(), prefix: &prefix },
            None,
            SECRETS_MAX + 1,
        )?);
        // A deleted environment keeps its secrets when a new one of its name is moved aside.
        if let Some(project) =
            self.projects.find(self.view, self.permit.folder())?.filter(|it| it.folder != *from)
        {
            deleted.retain(|secret| !project.remembers(secret));
        }
        for secret in deleted {
            let name = secret.name.visible();
            let can_move = self.plan.secrets.len() + live.len() < SECRETS_MAX && secret.pending().is_none();
            let (true, Ok(to), Some(hidden)) = (can_move, folder::relocated(&name, from, to), secret.hidden)
            else {
                self.warn(format!(
                    "some deleted secrets stay under {from}, where an admin can undelete them"
                ));
                continue;
            };
            self.add_step("move", format_args!("deleted secret {name} to {to}"));
            self.plan.secrets.push(SecretStep::MoveDeleted { from: secret.name, id: secret.id, to, hidden });
        }
        Ok(())
    }

    pub(super) fn move_subscriptions(&mut self, from: &SecretName, to: &SecretName) -> Result<(), AppError> {
        let [from, to] = [from, to].map(|name| FullPath::of(self.mount().path(), name.as_str()));
        let namespace = Destination::namespace();
        for row in cluster_settings::page(
            &**self.view,
            &namespace,
            SettingKind::Destination,
            None,
            Destination::STORED_MAX,
        )? {
            let Some(StoredSetting { mount, name, mut setting, mac, .. }) =
                self.projects.grants.authentic(row)?
            else {
                continue;
            };
            let ClusterSetting::Destination(destination) = &mut setting else { continue };
            let Some(path) = &mut destination.subscription.changes else { continue };
            let Some(new) = moved(path, from.as_str(), to.as_str()) else { continue };
            self.add_step("move", format_args!("the notifications about {path} to {new}"));
            *path = new;
            let put = self.projects.settings().put_command(&mount, &name, setting, Some(mac))?;
            self.plan.commands.push(put);
        }
        Ok(())
    }
}
