//! Records an admin's decision that two entities are one person, or two.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::identity::{Identity, IdentityId, IdentityKind, StoredIdentity};
use hyperion_vault_core::permissions::{parse_identity_roles, parse_policies};
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::service_token::TokenMetadata;

use super::draft::Draft;
use super::merge::absorb;
use super::{Identities, invalid};
use crate::access::logins::mfa::Factors;
use crate::error::AppError;

impl Identities {
    /// Merges `other` into `kept`. Unlike [`Identities::merge`], it drops no role or policy, since one may deny access.
    pub async fn unite(
        &self,
        admin: AdminPermit,
        (kept, other): (IdentityId, IdentityId),
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.commit_as(Some(admin), audit, &|draft| {
            let kept = entity(draft, kept)?;
            let other = entity(draft, other)?;
            draft.remove(&other)?;
            draft.put(Some(&kept), united(&kept.identity, other.identity)?)
        })
        .await
    }

    pub async fn tell_apart(
        &self,
        admin: AdminPermit,
        (one, other): (IdentityId, IdentityId),
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.commit_as(Some(admin), audit, &|draft| {
            let old = entity(draft, one)?;
            let mut new = old.identity.clone();
            new.distinct_from.get_or_insert_default().insert(other);
            draft.put(Some(&old), new)
        })
        .await
    }
}

fn entity(draft: &Draft<'_>, id: IdentityId) -> Result<StoredIdentity, AppError> {
    draft.reader.get(IdentityKind::Entity, id)?.ok_or(AppError::NotFound("no such person"))
}

fn united(kept: &Identity, other: Identity) -> Result<Identity, AppError> {
    if other.aliases.iter().any(|alias| kept.alias_at(alias.mount_accessor.as_str()).is_some()) {
        return Err(invalid(
            "both have a login at the same auth method, and a person can have only one there; if one account \
             replaces the other, use `user relink`",
        ));
    }
    let roles = Vec::from_iter(kept.roles().iter().chain(other.roles()).map(ToString::to_string));
    let policies = Vec::from_iter(kept.policies.iter().chain(other.policies.iter()).map(ToString::to_string));
    let metadata = TokenMetadata::parse(other.metadata.iter().chain(kept.metadata.iter()));
    let is_disabled = kept.is_disabled || other.is_disabled;
    let mut both = Identity {
        roles: parse_identity_roles(&roles)?,
        policies: parse_policies(&policies)?,
        metadata: metadata.map_err(|error| invalid(format!("metadata: {error}")))?,
        is_disabled,
        is_paused: None,
        expires: false,
        ..kept.clone()
    };
    for id in other.distinct_from.iter().flatten() {
        both.distinct_from.get_or_insert_default().insert(*id);
    }
    Factors::merge(&mut both, &other, true)?;
    absorb(&mut both, other);
    Ok(both)
}
