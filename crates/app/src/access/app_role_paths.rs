//! Names the login roles of secret IDs, which refer to them only by ID.

use std::collections::BTreeMap;

use hyperion_vault_core::auth::{AppRoleId, AppRoleSecretId, ClusterSetting};
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::time::Timestamp;

use crate::access::review::scan;
use crate::error::AppError;

pub(crate) struct AppRolePaths(BTreeMap<AppRoleId, String>);

impl AppRolePaths {
    /// Scans all cluster settings.
    pub(crate) fn read(rows: &dyn Rows) -> Result<AppRolePaths, AppError> {
        let mut paths = BTreeMap::new();
        scan(
            usize::MAX,
            |last, limit| cluster_settings::page_all(rows, last, limit),
            |stored| {
                if let ClusterSetting::AppRole(role) = &stored.setting {
                    paths.insert(role.id, format!("{}/{}", stored.mount, stored.name));
                }
                Ok(())
            },
        )?;
        Ok(AppRolePaths(paths))
    }

    /// Returns `METHOD/ROLE`, or `None` if nobody can log in with the secret ID.
    pub(crate) fn of_usable(&self, id: &AppRoleSecretId, now: Timestamp) -> Option<&str> {
        self.0.get(&id.grant.role).filter(|_| id.is_live(now)).map(String::as_str)
    }
}
