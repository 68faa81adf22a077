//! Shares: values passed to another person through a one-time code.

use std::sync::Arc;

use hyperion_vault_audit::{AccessEffect, AuditContext};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use hyperion_vault_core::limits::CREDENTIAL_BYTES_MAX;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::table::identities;
use hyperion_vault_core::state::table::one_time::SharedSecret;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::{OneTimeCode, Plaintext};
use zeroize::Zeroizing;

pub use crate::secrets::one_time::{FoundOneTime, OneTimeInfo, parse_code};

use crate::error::AppError;
use crate::secrets::one_time::{Creator, IssuedOneTime, Kind, NewOneTime, OneTimeStore, SHARE_PATH};
use crate::state::replica::{Replica, request};

const LIFETIME_MAX: Seconds = Seconds::new(7 * 86_400);
const LIFETIME_DEFAULT: Seconds = Seconds::new(86_400);

/// A value to be shared.
pub struct NewShare {
    value: Plaintext,
    lifetime: Seconds,
    secret: Option<SharedSecret>,
}

impl NewShare {
    pub fn parse(value: Plaintext, lifetime: Option<Seconds>) -> Result<NewShare, AppError> {
        if value.is_empty() || value.len() > CREDENTIAL_BYTES_MAX {
            return Err(AppError::Invalid(format!("value must have from 1 to {CREDENTIAL_BYTES_MAX} bytes")));
        }
        let lifetime = lifetime.unwrap_or(LIFETIME_DEFAULT);
        if lifetime == Seconds::ZERO || lifetime > LIFETIME_MAX {
            let max = LIFETIME_MAX.get();
            return Err(AppError::Invalid(format!("expires_in_secs must be from 1 to {max}")));
        }
        Ok(NewShare { value, lifetime, secret: None })
    }

    /// Names the secret that the value was read from, for the list of shares and the audit log. The value `has_keys` if
    /// it is a JSON object with the keys of a map or login.
    #[must_use]
    pub fn of_secret(self, path: &FullPath, has_keys: bool) -> NewShare {
        NewShare { secret: Some(SharedSecret { path: path.to_string(), has_keys }), ..self }
    }
}

impl FoundOneTime {
    /// See [`NewShare::of_secret`].
    #[must_use]
    pub fn has_keys(&self) -> bool {
        self.row.secret.as_ref().is_some_and(|secret| secret.has_keys)
    }
}

/// The code to send to the recipient, and its expiry time.
pub struct Share {
    pub code: Zeroizing<String>,
    pub expires_at: Timestamp,
}

pub struct Shares(OneTimeStore);

impl Shares {
    #[must_use]
    pub fn new(replica: Arc<Replica>, entropy: Arc<dyn Entropy>) -> Shares {
        Shares(OneTimeStore { replica, entropy, kind: Kind::Share })
    }

    /// Encrypts a value and returns the only copy of its code. Any valid token may create a share. `used_token`
    /// is that token if it has a use limit.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the storage limit for unopened values is reached.
    pub async fn create(
        &self,
        maker: &Principal,
        used_token: Option<ServiceToken>,
        new: NewShare,
        audit: &mut AuditContext,
    ) -> Result<Share, AppError> {
        let secret = new.secret;
        audit.set_supplied(secret.iter().map(|secret| (secret.audited_name(), None)));
        let new = NewOneTime {
            content: &new.value,
            ttl: new.lifetime,
            path: SHARE_PATH,
            created_by: creator_name(maker),
            creator: used_token.as_ref().map_or(Creator::Token(Some(maker.fingerprint)), Creator::UsedToken),
            wrapped_accessor: None,
        };
        let IssuedOneTime { code, info } = self.0.put_of(secret, new, None, Some(audit)).await?;
        Ok(Share { code, expires_at: info.created_at.plus(info.ttl) })
    }

    /// Returns the command that creates the link of an invitation, for use in a batch. The accessor of its auth `method`
    /// tells it from other shares.
    pub(crate) fn prepare_link(
        &self,
        maker: &Principal,
        new: &NewShare,
        method: Accessor,
    ) -> Result<(Command, Share), AppError> {
        let owner = request::owner_for(&*self.0.replica.view(), maker)?;
        let (command, IssuedOneTime { code, info }) = self.0.prepare(&NewOneTime {
            content: &new.value,
            ttl: new.lifetime,
            path: SHARE_PATH,
            created_by: creator_name(maker),
            creator: Creator::Unchanged(Some(&owner)),
            wrapped_accessor: Some(method),
        })?;
        Ok((command, Share { code, expires_at: info.created_at.plus(info.ttl) }))
    }

    /// Returns the unopened shares that the caller created, or all of them for an admin. The newest comes first.
    pub async fn list(&self, caller: &Principal) -> Result<Vec<OneTimeInfo>, AppError> {
        let mut shares = self.0.list().await?;
        let entities = self.entities_of(caller)?;
        shares.retain(|share| may_manage(caller, &entities, share));
        shares.sort_by_key(|share| std::cmp::Reverse(share.created_at));
        Ok(shares)
    }

    /// Deletes an unopened share.
    ///
    /// # Errors
    /// [`AppError::NotFound`] unless [`Shares::list`] would return it.
    pub async fn revoke(
        &self,
        caller: &Principal,
        id: &str,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        const MISSING: AppError = AppError::NotFound("no such share");
        audit.set_name(id);
        let row = self.0.find_by_accessor(Accessor::parse(id).ok_or(MISSING)?).await?;
        let entities = self.entities_of(caller)?;
        let row = row.filter(|row| may_manage(caller, &entities, &OneTimeInfo::of(row))).ok_or(MISSING)?;
        self.0.remove(&row, audit).await?.then_some(()).ok_or(MISSING)
    }

    /// Returns the entities under which the caller's shares may be stored.
    fn entities_of(&self, caller: &Principal) -> Result<Vec<IdentityId>, AppError> {
        let view = self.0.replica.view();
        let mut ids = Vec::from_iter(request::owner_for(&*view, caller)?.as_entity());
        if let Some(entity) = &caller.entity {
            let stored = identities::get(&*view, IdentityKind::Entity, entity.id)?;
            ids.extend(stored.into_iter().flat_map(|stored| stored.identity.merged).chain([entity.id]));
        }
        Ok(ids)
    }

    /// Looks up a share by code. People return to dead links, and 256 random bits cannot be guessed, so `None` does not
    /// count towards a lockout.
    pub async fn find(&self, code: &OneTimeCode) -> Result<Option<FoundOneTime>, AppError> {
        self.0.find(code).await
    }

    /// Like [`open`](Self::open), and adds the share to what the access record has about the caller.
    pub async fn receive(
        &self,
        found: FoundOneTime,
        audit: &mut AuditContext,
    ) -> Result<Plaintext, AppError> {
        audit.set_effect(AccessEffect::Unwrapped(format!("{SHARE_PATH}/{}", found.row.accessor)));
        self.open(found, audit).await
    }

    /// Removes the share from the replicated state and then returns its value.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if another request opened it first.
    pub async fn open(&self, found: FoundOneTime, audit: &mut AuditContext) -> Result<Plaintext, AppError> {
        self.0.remove(&found.row, audit).await?.then_some(found.content).ok_or_else(invalid_error)
    }
}

/// Prefers the login's name, which stays the same across a person's tokens.
fn creator_name(caller: &Principal) -> &str {
    let login = caller.entity.as_ref().map(|entity| entity.login.as_str());
    login.filter(|login| !login.is_empty()).unwrap_or(caller.token.as_str())
}

/// The name alone would admit the next account that an identity provider gives it to.
fn may_manage(caller: &Principal, entities: &[IdentityId], share: &OneTimeInfo) -> bool {
    let is_own = share.created_by == creator_name(caller)
        && share.creator_entity.is_none_or(|id| entities.contains(&id));
    is_own || caller.authorize_admin().is_ok()
}

/// The error for an unknown, expired or used code. It does not reveal which.
#[must_use]
pub fn invalid_error() -> AppError {
    AppError::NotFound("the code is invalid or has already been used")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn validates_size_and_lifetime() {
        let parse = |bytes: usize, secs: Option<u64>| {
            NewShare::parse(Plaintext::from(vec![7; bytes]), secs.map(Seconds::new))
                .map(|new| new.lifetime.get())
        };
        assert_eq!(parse(1, None), Ok(86_400));
        assert_eq!(parse(65_536, Some(604_800)), Ok(604_800));
        for (bytes, secs) in [(0, None), (65_537, None), (1, Some(0)), (1, Some(604_801))] {
            assert!(matches!(parse(bytes, secs), Err(AppError::Invalid(_))), "{bytes} {secs:?}");
        }
    }
}
