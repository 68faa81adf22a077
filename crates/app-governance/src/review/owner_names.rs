//! Asks the directories whom the names in a change of owners mean.

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use hyperion_vault_core::policy::AdminPermit;

use super::{AccessReview, Scope, SubjectKind, only};
use crate::projects::{OwnerNames, OwnersChange};

impl OwnerNames for AccessReview {
    fn replace_with_ids<'a>(
        &'a self,
        permit: AdminPermit,
        change: &'a mut OwnersChange,
    ) -> BoxFuture<'a, Result<(), AppError>> {
        Box::pin(self.replace_directory_names(permit, change))
    }
}

impl AccessReview {
    async fn replace_directory_names(
        &self,
        permit: AdminPermit,
        change: &mut OwnersChange,
    ) -> Result<(), AppError> {
        if self.questions.logins.directories()?.is_empty() {
            return Ok(());
        }
        let listed = self.directory(permit, Scope::People).await?;
        for (kind, name) in change.add.iter_mut().chain(&mut change.remove) {
            let who = name.as_str();
            if *kind != IdentityKind::Entity || IdentityId::parse(who).is_some() {
                continue;
            }
            let found = self.named(&listed, who, |subject| subject.kind == SubjectKind::Person).await?;
            // An account that has never logged in cannot own anything, so it matters only if its name was reused.
            let is_from_directory = found
                .subjects
                .iter()
                .any(|each| each.exact.is_some() || (each.account.is_some() && each.id.is_some()));
            if is_from_directory {
                let person =
                    only(found.subjects, who).map_err(|error| AppError::Conflict(error.to_string()))?;
                let id = person.and_then(|person| person.id).ok_or_else(|| {
                    AppError::Conflict(format!("{who} must log in once before they can be an owner"))
                })?;
                *name = id.to_string();
            }
        }
        Ok(())
    }
}
