//! Resolves the entity of an engine's caller.

use hyperion_vault_core::identity::{IdentityId, ResolvedEntity};
use hyperion_vault_core::policy::{Denied, Placeholder};
use hyperion_vault_engine::Host;

use super::host::MountHost;
use crate::access::authentication::placeholder_value;
use crate::access::identity::{IdentityReader, ResolveError};
use crate::error::AppError;

impl MountHost<'_> {
    /// Returns `None` if the caller has no entity. Fails if it was disabled or deleted since the request began.
    pub(super) fn caller_entity(&self) -> Result<Option<ResolvedEntity>, AppError> {
        let Some(entity) = self.caller().and_then(|caller| caller.entity.as_ref()) else { return Ok(None) };
        self.enabled_entity(entity.id)?.map(Some).ok_or_else(|| Denied::OTHER.into())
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
