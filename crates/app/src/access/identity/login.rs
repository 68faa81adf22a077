//! Finds or creates the entity of a login, and updates its alias metadata and external groups.

use hyperion_vault_core::auth::{AuthMount, AuthName};
use hyperion_vault_core::identity::{
    Alias, AliasName, DirectoryAccount, Identity, IdentityKind, StoredIdentity,
};
use hyperion_vault_core::limits::{PERMANENT_ENTITIES_MAX, REPORTED_GROUPS_BYTES_MAX};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{TokenMetadata, TokenText};
use hyperion_vault_core::state::command::ChangeIdentities;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::state::table::identity_counts;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::TokenFingerprint;

use super::draft::Draft;
use super::{DirectoryAnswer, IdentityReader, Joining, invalid};
use crate::error::AppError;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// Beyond this many permanent entities, those of people expire too. That leaves room for operators to create some.
const PEOPLE_MAX: u64 = PERMANENT_ENTITIES_MAX / 2;
/// Starts an alias name that is the hash of an unusable one.
const HASHED_NAME_PREFIX: &str = "subject-sha256:";

/// The client, as an auth method knows it.
#[derive(Default)]
pub(crate) struct LoginAlias<'a> {
    pub name: &'a str,
    pub account: Option<&'a DirectoryAccount>,
    /// The alias names of the client's external groups.
    pub groups: &'a [String],
    /// Those of `groups` that come from the provider, if it reports any.
    pub reported_groups: Option<&'a [String]>,
    pub user_mapping: Option<&'a AuthName>,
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
    /// The time of the first attempt. A concurrent login that has confirmed the groups since then causes no conflict.
    started_at: Option<Timestamp>,
    /// From the directories of the entity's other logins.
    answers: Vec<DirectoryAnswer>,
}

/// The fields of an alias that each login sets.
#[derive(Clone, PartialEq, Eq)]
struct Reported {
    metadata: TokenMetadata,
    mapped_groups: Option<Vec<AuthName>>,
    certificate_role: Option<AuthName>,
    groups: Option<Vec<AliasName>>,
    user_mapping: Option<AuthName>,
}

impl Reported {
    fn of(alias: &Alias) -> Reported {
        Reported {
            metadata: alias.metadata.clone(),
            mapped_groups: alias.mapped_groups.clone(),
            certificate_role: alias.certificate_role.clone(),
            groups: alias.reported_groups.clone(),
            user_mapping: alias.user_mapping.clone(),
        }
    }

    fn store(self, alias: &mut Alias) {
        alias.metadata = self.metadata;
        alias.mapped_groups = self.mapped_groups;
        alias.certificate_role = self.certificate_role;
        alias.reported_groups = self.groups;
        alias.user_mapping = self.user_mapping;
    }
}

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
            reported: Reported {
                metadata,
                mapped_groups: (!mapped_groups.is_empty()).then(|| mapped_groups.to_vec()),
                certificate_role: alias.certificate_role.cloned(),
                groups: alias.reported_groups.and_then(recorded_names),
                user_mapping: alias.user_mapping.cloned(),
            },
            first_seen: None,
            started_at: None,
            answers: Vec::new(),
        })
    }

    pub(crate) fn with_answers(self, answers: Vec<DirectoryAnswer>) -> EntityLogin<'a> {
        EntityLogin { answers, ..self }
    }

    /// Returns the entity, and the change to commit with the token. A repeated login usually has no change. Below the
    /// floor of feature levels, a login creates no entity, and changes only the groups of a stored one.
    pub(crate) fn plan(
        &mut self,
        replica: &Replica,
        grants: &GrantVerifier,
        entropy: &dyn Entropy,
    ) -> Result<(Option<Identity>, Option<ChangeIdentities>), AppError> {
        let view = replica.view();
        let mut draft = Draft::new(IdentityReader::caching(&view, grants), entropy, replica.now(&view)?);
        let (old, mut entity) = self.find(&draft)?;
        if replica.has_floor()? {
            self.record_login(&mut entity, &draft)?;
        } else if old.is_none() {
            return Ok((None, None));
        }
        if old.as_ref().is_none_or(|old| old.identity != entity) {
            draft.put(old.as_ref(), entity.clone())?;
        }
        Ok((Some(entity), draft.finish()))
    }

    fn record_login(&mut self, entity: &mut Identity, draft: &Draft<'_>) -> Result<(), AppError> {
        self.update_metadata(entity, draft);
        let started_at = *self.started_at.get_or_insert(draft.now);
        if !self.alias.groups.is_empty() {
            draft.reader.confirm(entity, self.mount_accessor.as_str(), started_at)?;
        }
        for answer in &self.answers {
            draft.reader.apply_answer(entity, answer, Joining::Allowed, started_at)?;
        }
        if entity.is_linked() {
            draft.reader.lapse_overdue(entity, draft.now)?;
        }
        Ok(())
    }

    /// Returns the entity with the groups that this login would give it. Its alias lists all their names.
    pub(crate) fn preview(
        &self,
        reader: IdentityReader<'_>,
        entropy: &dyn Entropy,
        now: Timestamp,
    ) -> Result<Identity, AppError> {
        let (_, entity) = self.find(&Draft::new(reader, entropy, now))?;
        Ok(self.with_alias(
            entity,
            &Reported { groups: Some(group_names(self.alias.groups)), ..self.reported.clone() },
        ))
    }

    /// Returns an entity, or a new one, as this login would store it.
    pub(crate) fn preview_as(
        &self,
        stored: Option<Identity>,
        reader: IdentityReader<'_>,
        entropy: &dyn Entropy,
        now: Timestamp,
    ) -> Result<Identity, AppError> {
        let mut entity = stored.map_or_else(|| self.new_entity(&Draft::new(reader, entropy, now)), Ok)?;
        self.set_groups(&mut entity, &reader)?;
        Ok(self.with_alias(entity, &self.reported))
    }

    fn with_alias(&self, mut entity: Identity, reported: &Reported) -> Identity {
        for alias in entity.aliases.iter_mut().filter(|alias| alias.mount_accessor == self.mount_accessor) {
            reported.clone().store(alias);
            alias.account = self.alias.account.cloned().or(alias.account.take());
            if !alias.name.as_str().eq_ignore_ascii_case(self.name.as_str()) {
                alias.name = self.name.clone();
            }
        }
        entity
    }

    fn set_groups(&self, entity: &mut Identity, reader: &IdentityReader<'_>) -> Result<(), AppError> {
        let names = Vec::from_iter(self.alias.groups.iter().map(String::as_str));
        entity.groups = reader.groups_after_login(entity, self.mount_accessor.as_str(), &names)?;
        if let Some(alias) = entity.alias_at_mut(self.mount_accessor.as_str()) {
            alias.lapsed_groups = None;
        }
        Ok(())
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
        let stored = entity.alias_at(self.mount_accessor.as_str()).and_then(Alias::account_id);
        if stored.zip(self.alias.account).is_some_and(|(stored, own)| *stored != own.id) {
            return Err(invalid("this name now belongs to another account in the directory; log in again"));
        }
        self.set_groups(&mut entity, &draft.reader)?;
        Ok((old, entity))
    }

    fn new_entity(&self, draft: &Draft<'_>) -> Result<Identity, AppError> {
        let has_room = identity_counts::get(draft.reader.rows)?.permanent_entities < PEOPLE_MAX;
        let alias = Alias::new(draft.new_id(), self.mount_accessor.clone(), self.name.clone(), draft.now);
        let alias = Alias { account: self.alias.account.cloned(), ..alias };
        let entity = draft.unnamed(IdentityKind::Entity, draft.new_id())?;
        Ok(Identity { aliases: vec![alias], expires: !(self.alias.is_person && has_room), ..entity })
    }

    /// The latest login sets the metadata. If a concurrent login has replaced it since the first attempt, that one counts
    /// as the later, so that parallel jobs with one subject don't keep refusing each other.
    fn update_metadata(&mut self, entity: &mut Identity, draft: &Draft<'_>) {
        let alias = entity.aliases.iter_mut().find(|alias| alias.mount_accessor == self.mount_accessor);
        let Some(alias) = alias else { return };
        let stored = Reported::of(alias);
        let is_superseded =
            *self.first_seen.get_or_insert_with(|| stored.clone()) != stored && entity.revision > 0;
        if !is_superseded && stored != self.reported {
            self.reported.clone().store(alias);
            alias.updated_at = draft.now;
        }
    }
}

/// Returns `None` if there are too many for an alias to record.
pub(super) fn recorded_names(names: &[String]) -> Option<Vec<AliasName>> {
    let names = group_names(names);
    (names.iter().map(|name| name.as_str().len()).sum::<usize>() <= REPORTED_GROUPS_BYTES_MAX)
        .then_some(names)
}

/// Sorted, so that the provider's order causes no write. An invalid name can match nothing.
fn group_names(names: &[String]) -> Vec<AliasName> {
    let mut names = Vec::from_iter(names.iter().filter_map(|name| AliasName::parse(name).ok()));
    names.sort_unstable();
    names.dedup();
    names
}

/// Truncating a name could give two clients one entity, so a name that can't be stored is hashed.
pub(crate) fn alias_name(name: &str) -> Result<AliasName, AppError> {
    let start = name.get(..HASHED_NAME_PREFIX.len()).unwrap_or_default();
    match AliasName::parse(name) {
        Ok(valid) if !start.eq_ignore_ascii_case(HASHED_NAME_PREFIX) => Ok(valid),
        _ => {
            let hash = hex::encode(TokenFingerprint::of(name.as_bytes()).as_bytes());
            AliasName::parse(&format!("{HASHED_NAME_PREFIX}{hash}")).map_err(AppError::internal)
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn distinct_subjects_get_distinct_aliases() {
        let long = "x".repeat(2_000);
        let hashed = alias_name(&long).unwrap().to_string();
        let names = [&long, &format!("{long}y"), &hashed, "a\n", "a "].map(|name| alias_name(name).unwrap());
        assert_eq!(BTreeSet::from(names).len(), 5);
    }
}
