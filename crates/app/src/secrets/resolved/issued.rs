//! Decides whether a plain read gives the resolved form.
//!
//! That depends on the roles that the token was issued with, and not on what it may do: a service that gained a right
//! would otherwise lose its layers.

use std::collections::HashMap;
use std::sync::Arc;

use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::project::{AccessLevel, Place, Project};
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_core::state::Rows;
use parking_lot::Mutex;

use super::plan::is_resolved_version;
use crate::error::AppError;
use crate::ports::View;
use crate::secrets::Secrets;
use crate::state::derived::DerivedCache;
use crate::state::scan::scan_settings;

/// The environment that a role belongs to.
struct Purpose {
    level: AccessLevel,
    /// Includes its previews.
    place: Place,
    /// Includes its own map, if previews inherit that.
    layers: Vec<SecretName>,
}

type ByRole = HashMap<String, Purpose>;

/// The roles of all environments, so that a read with another role looks up no project.
pub(super) struct EnvironmentRoles {
    cache: DerivedCache<(), ByRole>,
    /// Keeps concurrent reads from all decoding the projects after a change.
    deriving: Mutex<()>,
}

impl Default for EnvironmentRoles {
    fn default() -> EnvironmentRoles {
        EnvironmentRoles { cache: DerivedCache::unbounded(), deriving: Mutex::default() }
    }
}

impl EnvironmentRoles {
    fn in_view(&self, view: &View) -> Result<Arc<ByRole>, AppError> {
        if let Some(cached) = self.cache.get(&(), view)? {
            return Ok(cached);
        }
        let _deriving = self.deriving.lock();
        self.cache.get_or_derive((), view, |view| collect(&**view))
    }
}

/// The rows are not verified, because the result grants nothing. The read of an altered project then fails.
fn collect(rows: &dyn Rows) -> Result<ByRole, AppError> {
    let mut by_role = ByRole::new();
    for row in scan_settings(rows, &Project::namespace(), SettingKind::Project) {
        let ClusterSetting::Project(project) = row?.setting else { continue };
        for environment in &project.environments {
            let Ok(path) = project.path_of(&environment.name) else { continue };
            for level in [AccessLevel::Read, AccessLevel::Write] {
                let place = Place { path: path.clone(), is_folder: environment.previews.is_some() };
                let mut layers = Vec::from_iter(environment.layers().iter().map(|layer| layer.path.clone()));
                if environment.previews.is_some() {
                    layers.push(path.clone());
                }
                by_role.insert(environment.role(level).to_string(), Purpose { level, place, layers });
            }
        }
    }
    Ok(by_role)
}

impl Secrets {
    /// Whether a plain read of `name` by `caller` is to give [`Secrets::read_resolved`]. `version` is what it asks for.
    pub fn resolves_by_default(
        &self,
        caller: &Principal,
        name: &SecretName,
        version: Option<VersionNumber>,
    ) -> Result<bool, AppError> {
        if caller.issued_roles.is_empty()
            || caller.acl.is_admin()
            || version.is_some_and(|number| !is_resolved_version(number))
        {
            return Ok(false);
        }
        let view = self.replica.view();
        let by_role = self.resolved.roles.in_view(&view)?;
        let purposes = caller.issued_roles.iter().filter_map(|role| by_role.get(role.as_str()));
        let has = |level| purposes.clone().any(|it| it.level == level && it.place.contains(name));
        if !has(AccessLevel::Read) || has(AccessLevel::Write) {
            return Ok(false);
        }
        Ok(self.plan(&view, name)?.is_some_and(|plan| version.is_some() || plan.differs_from_stored()))
    }

    /// Whether an environment or preview that `caller` was issued for inherits from `name`.
    pub fn is_layer_for(&self, caller: &Principal, name: &SecretName) -> Result<bool, AppError> {
        let by_role = self.resolved.roles.in_view(&self.replica.view())?;
        let mut purposes = caller.issued_roles.iter().filter_map(|role| by_role.get(role.as_str()));
        Ok(purposes.any(|purpose| purpose.layers.contains(name)))
    }
}
