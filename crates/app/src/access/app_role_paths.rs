//! Names the login roles of secret IDs, which refer to them only by ID.

use std::collections::BTreeMap;

use hyperion_vault_core::auth::{AppRoleId, AppRoleSecretId, ClusterSetting};
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::time::Timestamp;

use crate::error::AppError;
use crate::state::scan::scan_table;

pub struct AppRolePaths(BTreeMap<AppRoleId, String>);

impl AppRolePaths {
    /// Scans all cluster settings.
    pub fn read(rows: &dyn Rows) -> Result<AppRolePaths, AppError> {
        let mut paths = BTreeMap::new();
        for stored in scan_table::<StoredSetting>(rows) {
            let stored = stored?;
            if let ClusterSetting::AppRole(role) = &stored.setting {
                paths.insert(role.id, format!("{}/{}", stored.mount, stored.name));
            }
        }
        Ok(AppRolePaths(paths))
    }

    /// Returns `METHOD/ROLE`, or `None` if nobody can log in with the secret ID.
    pub fn of_usable(&self, id: &AppRoleSecretId, now: Timestamp) -> Option<&str> {
        self.0.get(&id.grant.role).filter(|_| id.is_live(now)).map(String::as_str)
    }
}
