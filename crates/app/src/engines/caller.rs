//! Resolves the entity of an engine's caller, and checks that the caller is still valid.

use hyperion_vault_core::identity::{IdentityId, ResolvedEntity};
use hyperion_vault_core::policy::{Denied, Placeholder};
use hyperion_vault_core::state::table::leases;
use hyperion_vault_engine::Host;

use super::host::MountHost;
use crate::access::authentication::placeholder_value;
use crate::access::identity::{IdentityReader, ResolveError};
use crate::error::AppError;
use crate::ports::View;

impl MountHost<'_> {
    /// Returns `None` if the caller has no entity. Fails if it was disabled or deleted since the request began.
    pub(super) fn caller_entity(&self) -> Result<Option<ResolvedEntity>, AppError> {
        let Some(entity) = self.caller().and_then(|caller| caller.entity.as_ref()) else { return Ok(None) };
        self.enabled_entity(entity.id)?.map(Some).ok_or_else(|| Denied::OTHER.into())
    }

    /// Fails if the caller's token was revoked after `before`, or if its entity is disabled. A token that had no row then,
    /// such as one whose last use is this request, still counts.
    pub(super) fn check_caller_since(&self, before: &View) -> Result<(), AppError> {
        let Some(permit) = self.request.and_then(|request| request.permit.as_ref()) else { return Ok(()) };
        let is_valid =
            |view: &View| leases::is_valid_owner(&**view, &permit.caller().fingerprint, self.now());
        if is_valid(before)? && !is_valid(&self.view())? {
            return Err(Denied::OTHER.into());
        }
        self.caller_entity().map(drop)
    }

    pub(super) fn enabled_entity(&self, id: IdentityId) -> Result<Option<ResolvedEntity>, AppError> {
        match IdentityReader::caching(&self.view(), &self.engines.cluster_settings.grants).resolve(id) {
            Ok(resolved) if !resolved.entity.is_disabled => Ok(Some(resolved)),
            Err(ResolveError::Failed(error)) => Err(error),
            _ => Ok(None),
        }
    }

    pub(super) fn caller_value(&self, placeholder: &Placeholder) -> Result<Option<String>, AppError> {
        let Some(entity) = self.caller_entity()? else { return Ok(None) };
        placeholder_value(placeholder, &entity, &self.view(), &self.engines.cluster_settings.grants)
    }
}
