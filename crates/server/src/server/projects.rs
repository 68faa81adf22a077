//! Assembles the use cases of projects.

use std::sync::Arc;

use hyperion_vault_app_governance::projects::{PreviewExpiry, Projects};
use hyperion_vault_app_governance::review::AccessReview;

use super::Components;

impl Components {
    pub(super) fn preview_expiry(&self, review: &AccessReview) -> PreviewExpiry {
        PreviewExpiry {
            projects: self.projects(review),
            audit_log: Arc::clone(&self.audit_log),
            request_ids: self.request_ids.clone(),
        }
    }

    pub(super) fn projects(&self, review: &AccessReview) -> Projects {
        Projects {
            replica: Arc::clone(&self.replica),
            grants: Arc::clone(&self.grants),
            secrets: Arc::clone(&self.secrets),
            mounts: Arc::clone(&self.secret_mounts),
            entropy: Arc::clone(&self.entropy),
            owner_names: Arc::new(review.clone()),
        }
    }
}
