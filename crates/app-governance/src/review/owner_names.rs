//! Tells a change of owners whom its names mean.

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::policy::AdminPermit;

use super::{AccessReview, Scope, Sought, Subject, SubjectKind};
use crate::projects::{NamedOwner, OwnerNames};

impl OwnerNames for AccessReview {
    fn find_owner<'a>(
        &'a self,
        _: &'a AdminPermit,
        kind: IdentityKind,
        name: &'a str,
    ) -> BoxFuture<'a, Result<NamedOwner, AppError>> {
        Box::pin(async move {
            let found = match kind {
                IdentityKind::Entity => self.person_named(name, Sought::Entity).await,
                IdentityKind::Group => self.group_named(name).await,
            };
            let owner = found.map_err(|error| match error {
                AppError::Invalid(choices) => AppError::Conflict(choices),
                other => other,
            })?;
            Ok(NamedOwner {
                kind,
                id: owner.id,
                mount: owner.method.as_ref().map(|(path, _)| path.clone()),
                alias: owner.short_name().to_owned(),
                full_name: owner.full_name().to_owned(),
                given: name.to_owned(),
            })
        })
    }
}

impl AccessReview {
    async fn group_named(&self, name: &str) -> Result<Subject, AppError> {
        let who = name.to_owned();
        let listed = self.blocking(move |review| review.load_named(Scope::People, &who)).await?;
        self.resolve(&listed, SubjectKind::Group, name).await.map_err(|error| match error {
            AppError::NotFound(_) => AppError::missing(format!("there is no group {name:?}")),
            other => other,
        })
    }
}
