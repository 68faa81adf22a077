//! The changes that login MFA makes to entities.

use std::collections::BTreeSet;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::AuthMount;
use hyperion_vault_core::identity::{Identity, IdentityId, IdentityKind, StoredIdentity};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::TokenMetadata;
use hyperion_vault_core::state::table::restore;
use hyperion_vault_core::time::Timestamp;

use super::{EntityLogin, Identities, IdentityReader, LoginAlias, invalid};
use crate::access::logins::mfa::{Config, Factors};
use crate::error::AppError;
use crate::state::scan::scan_table;

impl Identities {
    /// Returns the result of `change` once what it did to the entity is committed. `operator` is `None` if the entity
    /// acts for itself.
    pub(crate) async fn change_entity<T>(
        &self,
        id: IdentityId,
        operator: Option<&Principal>,
        audit: &mut AuditContext,
        change: impl Fn(&mut Identity, Timestamp) -> Result<T, AppError> + Sync,
    ) -> Result<T, AppError> {
        self.commit_as(None, audit, &|draft| {
            // The restore may have copied the entity's factors already, and would undo this change.
            if restore::get(draft.reader.rows)?.staging.is_some_and(|staging| staging.prefix.is_none()) {
                return Err(AppError::unavailable(
                    "second factors cannot be used or changed during a restore; try again",
                    "restore running",
                ));
            }
            draft.is_delegated = operator.is_some_and(|operator| operator.authorize_admin().is_err());
            let old =
                draft.reader.get(IdentityKind::Entity, id)?.ok_or_else(|| invalid("invalid entity ID"))?;
            let mut new = old.identity.clone();
            let result = change(&mut new, draft.now)?;
            if new != old.identity {
                draft.put(Some(&old), new)?;
            }
            Ok(result)
        })
        .await
    }

    /// Creates the entity of a login that has no token yet. An existing one stays as it is.
    pub(crate) async fn create_for_login(
        &self,
        alias: &LoginAlias<'_>,
        mount: &AuthMount,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let login = EntityLogin::new(alias, mount, &TokenMetadata::default(), &[])?;
        self.commit_as(None, audit, &|draft| {
            draft.is_delegated = false;
            match login.find(draft)? {
                (None, entity) => draft.put(None, entity),
                (Some(_), _) => Ok(()),
            }
        })
        .await
    }

    /// Keeps entities from expiring.
    pub(crate) async fn make_permanent(
        &self,
        ids: &BTreeSet<IdentityId>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        for id in ids {
            let found =
                IdentityReader::new(&self.replica.view(), &self.grants).get(IdentityKind::Entity, *id)?;
            if found.is_some_and(|found| found.identity.expires) {
                self.change_entity(*id, None, audit, |entity, _| {
                    entity.expires = false;
                    Ok(())
                })
                .await?;
                audit.continue_change();
            }
        }
        Ok(())
    }

    /// Returns the other entities that still use a key which one of `operators` generated, and when that was.
    pub async fn factors_generated_by(
        &self,
        operators: Vec<IdentityId>,
        tokens: Vec<String>,
    ) -> Result<Vec<(Identity, Timestamp)>, AppError> {
        let view = self.replica.view();
        let config = Config::load(&view, &self.grants)?;
        if config == Config::default() {
            return Ok(Vec::new());
        }
        let find = move || {
            let mut found = Vec::new();
            for stored in scan_table::<StoredIdentity>(&*view) {
                let identity = stored?.identity;
                let at = Factors::of(&identity)?.generated_by(&operators, &tokens, &config);
                found.extend(at.filter(|_| !operators.contains(&identity.id)).map(|at| (identity, at)));
            }
            Ok(found)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }
}
