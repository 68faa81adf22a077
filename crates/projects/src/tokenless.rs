//! Adds to a plan how it affects the clients that read without a token.

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{ProjectPermit, ReviewPermit};

use super::{Change, Projects};

/// Asks the access record, which is in a higher layer.
pub trait TokenlessReaders: Send + Sync {
    /// Returns the warnings for a plan.
    fn warnings(&self, permit: ReviewPermit, change: FolderChange) -> BoxFuture<'_, Vec<String>>;
}

/// What happens to a folder of the built-in mount.
pub enum FolderChange {
    /// It becomes a project.
    Adopted(SecretName),
    /// It stops being a project, and keeps its secrets.
    Released(SecretName),
}

impl Projects {
    /// Call this before the change. The warnings are not part of the plan's digest, because any read can alter them.
    pub(super) async fn tokenless_warnings(
        &self,
        permit: &ProjectPermit,
        change: &Change,
    ) -> Result<Vec<String>, AppError> {
        let Ok(reviewer) = permit.caller().authorize_review() else { return Ok(Vec::new()) };
        let folder = permit.folder().clone();
        if folder.mount().is_some() {
            return Ok(Vec::new());
        }
        let change = match change {
            Change::Put(_) if self.find(&self.replica.view(), &folder)?.is_none() => {
                FolderChange::Adopted(folder)
            }
            Change::Rename { environment: None, to } => match self.locate(permit.caller(), to) {
                Ok(Some((_, to))) if to.mount().is_none() => FolderChange::Adopted(to),
                // The planner refuses this name.
                _ => return Ok(Vec::new()),
            },
            Change::Delete { environment: None, keep_secrets: true, .. } => FolderChange::Released(folder),
            _ => return Ok(Vec::new()),
        };
        Ok(self.tokenless_readers.warnings(reviewer, change).await)
    }
}
