//! Finds or creates the entity of a login, and updates its alias metadata and external groups.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::{AuthMount, AuthName};
use hyperion_vault_core::identity::{Alias, AliasName, Identity, IdentityId, IdentityKind, StoredIdentity};
use hyperion_vault_core::limits::PERMANENT_ENTITIES_MAX;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{TokenMetadata, TokenText};
use hyperion_vault_core::state::IDENTITY_SINCE;
use hyperion_vault_core::state::command::ChangeIdentities;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::state::table::{identity_counts, meta};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::TokenFingerprint;

use super::IdentityReader;
use super::draft::Draft;
use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::replica::Replica;

/// Beyond this many permanent entities, those of people expire too. That leaves room for operators to create some.
const PEOPLE_MAX: u64 = PERMANENT_ENTITIES_MAX / 2;
/// Starts an alias name that is the hash of an unusable one.
const HASHED_NAME_PREFIX: &str = "subject-sha256:";

/// The client, as an auth method knows it.
pub(crate) struct LoginAlias<'a> {
    pub name: &'a str,
    /// The alias names of the client's external groups.
    pub groups: &'a [String],
    /// Whether the token's metadata becomes the alias metadata.
    pub has_metadata: bool,
    /// A person's entity doesn't expire, because secrets may be stored under its ID.
    pub is_person: bool,
    pub certificate_role: Option<&'a AuthName>,
}

/// The identity part of one login, which may take several attempts.
pub(crate) struct EntityLogin<'a> {
    alias: &'a LoginAlias<'a>,
    name: AliasName,
    mount_accessor: TokenText,
    reported: Reported,
    /// What the first attempt found in the alias.
    first_seen: Option<Reported>,
}

/// The alias metadata, group mappings and certificate role of a login.
type Reported = (TokenMetadata, Option<Vec<AuthName>>, Option<AuthName>);

impl<'a> EntityLogin<'a> {
    pub(crate) fn new(
        alias: &'a LoginAlias<'a>,
        mount: &AuthMount,
        token_metadata: &TokenMetadata,
        mapped_groups: &[AuthName],
    ) -> Result<EntityLogin<'a>, AppError> {
        let metadata = if alias.has_metadata { token_metadata.clone() } else { TokenMetadata::default() };
        Ok(EntityLogin {
            alias,
            name: alias_name(alias.name)?,
            mount_accessor: TokenText::parse(&mount.api_accessor()).map_err(AppError::internal)?,
            reported: (
                metadata,
                (!mapped_groups.is_empty()).then(|| mapped_groups.to_vec()),
                alias.certificate_role.cloned(),
            ),
            first_seen: None,
        })
    }

    /// Returns the entity, and the change to commit with the token. A repeated login usually has no change. There is no
    /// entity until all nodes support them.
    pub(crate) fn plan(
        &mut self,
        replica: &Replica,
        grants: &GrantVerifier,
        entropy: &dyn Entropy,
    ) -> Result<(Option<Identity>, Option<ChangeIdentities>), AppError> {
        let view = replica.view();
        if meta::feature_level(&*view)? < IDENTITY_SINCE {
            return Ok((None, None));
        }
        let mut draft = Draft::new(IdentityReader::caching(&view, grants), entropy, replica.now(&view)?);
        let (old, mut entity) = self.find(&draft)?;
        self.update_metadata(&mut entity, &draft);
        if old.as_ref().is_none_or(|old| old.identity != entity) {
            draft.put(old.as_ref(), entity.clone())?;
        }
        Ok((Some(entity), draft.finish()))
    }

    /// Returns the entity with the groups that this login would give it.
    pub(crate) fn preview(
        &self,
        reader: IdentityReader<'_>,
        entropy: &dyn Entropy,
        now: Timestamp,
    ) -> Result<Identity, AppError> {
        Ok(self.find(&Draft::new(reader, entropy, now))?.1)
    }

    /// Returns the stored entity, if any, and the entity with this login's groups.
    pub(super) fn find(&self, draft: &Draft<'_>) -> Result<(Option<StoredIdentity>, Identity), AppError> {
        let key =
            UniqueKey::AliasName { mount_accessor: self.mount_accessor.as_str(), name: self.name.as_str() };
        let old = draft.reader.find(IdentityKind::Entity, key)?;
        let mut entity = match &old {
            Some(old) => old.identity.clone(),
            None => self.new_entity(draft)?,
        };
        entity.groups = self.groups(&entity, &draft.reader)?;
        Ok((old, entity))
    }

    fn new_entity(&self, draft: &Draft<'_>) -> Result<Identity, AppError> {
        let has_room = identity_counts::get(draft.reader.rows)?.permanent_entities < PEOPLE_MAX;
        let alias = Alias::new(draft.new_id(), self.mount_accessor.clone(), self.name.clone(), draft.now);
        let entity = draft.unnamed(IdentityKind::Entity, draft.new_id())?;
        Ok(Identity { aliases: vec![alias], expires: !(self.alias.is_person && has_room), ..entity })
    }

    /// The latest login sets the metadata. If a concurrent login has replaced it since the first attempt, that one counts
    /// as the later, so that parallel jobs with one subject don't keep refusing each other.
    fn update_metadata(&mut self, entity: &mut Identity, draft: &Draft<'_>) {
        let alias = entity.aliases.iter_mut().find(|alias| alias.mount_accessor == self.mount_accessor);
        let Some(alias) = alias else { return };
        let stored = (alias.metadata.clone(), alias.mapped_groups.clone(), alias.certificate_role.clone());
        let is_superseded =
            *self.first_seen.get_or_insert_with(|| stored.clone()) != stored && entity.revision > 0;
        if !is_superseded && stored != self.reported {
            (alias.metadata, alias.mapped_groups, alias.certificate_role) = self.reported.clone();
            alias.updated_at = draft.now;
        }
    }

    /// Replaces the external groups of this mount with the claimed ones, and drops those that lost their alias.
    fn groups(
        &self,
        entity: &Identity,
        reader: &IdentityReader<'_>,
    ) -> Result<BTreeSet<IdentityId>, AppError> {
        let (mount_accessor, mut groups) = (self.mount_accessor.as_str(), BTreeSet::new());
        for id in &entity.groups {
            let Some(group) = reader.get(IdentityKind::Group, *id)?.map(|found| found.identity) else {
                continue;
            };
            if !group.is_external
                || group.aliases.iter().any(|alias| alias.mount_accessor != self.mount_accessor)
            {
                groups.insert(*id);
            }
        }
        for name in self.alias.groups {
            let group = reader.find(IdentityKind::Group, UniqueKey::AliasName { mount_accessor, name })?;
            groups.extend(group.map(|group| group.identity.id));
        }
        Ok(groups)
    }
}

/// Truncating a name could give two clients one entity, so a name that can't be stored is hashed.
pub(super) fn alias_name(name: &str) -> Result<AliasName, AppError> {
    match AliasName::parse(name) {
        Ok(valid) if !name.to_ascii_lowercase().starts_with(HASHED_NAME_PREFIX) => Ok(valid),
        _ => {
            let hash = hex::encode(TokenFingerprint::of(name.as_bytes()).as_bytes());
            AliasName::parse(&format!("{HASHED_NAME_PREFIX}{hash}")).map_err(AppError::internal)
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn distinct_subjects_get_distinct_aliases() {
        let long = "x".repeat(2_000);
        let hashed = alias_name(&long).unwrap().to_string();
        let names = [&long, &format!("{long}y"), &hashed, "a\n", "a "].map(|name| alias_name(name).unwrap());
        assert_eq!(BTreeSet::from(names).len(), 5);
    }
}
