//! The verified records of all projects, which are decoded again only after one of them has changed.

use std::sync::Arc;

use hyperion_vault_core::auth::{ClusterSetting, SettingKind};
use hyperion_vault_core::project::{PROJECTS_MAX, Project};
use hyperion_vault_core::state::table::cluster_settings;

use super::GrantVerifier;
use crate::error::AppError;
use crate::ports::View;
use crate::state::derived::Recording;

pub(super) const CACHED_BYTES_MAX: usize = PROJECTS_MAX * 16 * 1024;

impl GrantVerifier {
    /// Returns the projects of all mounts. One whose row was altered is omitted.
    pub fn projects(&self, view: &View) -> Result<Arc<Vec<Project>>, AppError> {
        if let Some(cached) = self.projects.get(&(), view)? {
            return Ok(cached);
        }
        let recording = Recording::of(view);
        let namespace = Project::namespace();
        let rows =
            cluster_settings::page(&*recording.view(), &namespace, SettingKind::Project, None, PROJECTS_MAX)?;
        let stored = rows.len();
        let mut projects = Vec::new();
        for row in rows {
            if let Some(ClusterSetting::Project(project)) = self.authentic(row)?.map(|row| row.setting) {
                projects.push(*project);
            }
        }
        let projects = Arc::new(projects);
        // A row also fails if the view is older than this node's keys.
        if projects.len() == stored {
            self.projects.insert((), Arc::clone(&projects), recording);
        }
        Ok(projects)
    }
}
