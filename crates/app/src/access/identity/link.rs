//! Records an admin's decision that two entities are one person, or two.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::SettingKind;
use hyperion_vault_core::identity::{Identity, IdentityId, IdentityKind, StoredIdentity, UNCONFIRMED_MAX};
use hyperion_vault_core::permissions::{parse_identity_roles, parse_policies};
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::service_token::TokenMetadata;

use super::draft::Draft;
use super::merge::absorb;
use super::{Identities, IdentityReader, RightsReader, invalid};
use crate::access::logins::mfa::Factors;
use crate::error::AppError;
use crate::state::replica::request;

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
        .await?;
        self.announce_shared_groups(kept)
    }

    /// Tells the caller how long the groups of each of an entity's logins count for the others.
    pub(super) fn announce_shared_groups(&self, id: IdentityId) -> Result<(), AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::new(&view, &self.grants);
        let stored = reader.get(IdentityKind::Entity, id)?.filter(|stored| stored.identity.is_linked());
        let Some(StoredIdentity { identity: entity, .. }) = stored else { return Ok(()) };
        let rights = RightsReader::new(reader)?;
        let memberships = reader.reported_memberships(&entity)?;
        for (path, mount) in rights.mounts() {
            let declared = rights.declaration(mount);
            let alias = entity.alias_at(&mount.api_accessor());
            let Some(alias) = alias.filter(|_| declared.route_for(SettingKind::Group).is_some()) else {
                continue;
            };
            let days = UNCONFIRMED_MAX.get() / 86_400;
            let mut notice = match declared.route_for(SettingKind::UserMapping) {
                Some(_) => format!(
                    "each login and renewal asks {path} for their groups; while it cannot be asked, those count for the \
                     other logins for {days} days after its last answer"
                ),
                None => format!(
                    "groups from {path} count for the other logins for {days} days after each login at {path}, which \
                     cannot be asked in between"
                ),
            };
            let own =
                Vec::from_iter(memberships.iter().filter(|own| own.mount_accessor == alias.mount_accessor));
            if let Some(end) = own.iter().filter_map(|own| own.ends_at).min() {
                let names = Vec::from_iter(own.iter().map(|own| own.group_name.as_str())).join(", ");
                notice = format!("{notice}; confirmed until {}: {names}", rfc3339(end));
            } else if !alias.lapsed_groups().is_empty() {
                notice = format!("{notice}; that time has passed, so they need a new confirmation");
            }
            request::notify(notice);
        }
        Ok(())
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
