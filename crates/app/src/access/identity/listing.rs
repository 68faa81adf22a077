//! Reads, looks up and lists entities, groups and aliases. A listing omits altered rows.

use std::collections::BTreeSet;

use hyperion_vault_core::identity::{Alias, Identity, IdentityId, IdentityKind, StoredIdentity};
use hyperion_vault_core::limits::IDENTITY_LIST_MAX;
use hyperion_vault_core::policy::call::Selector;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::time::Timestamp;

use super::enrollments::is_placeholder;
use super::{Identities, IdentityReader, ResolveError, invalid};
use crate::error::AppError;
use crate::state::replica::request;
use crate::state::revision;

/// An entity or group with its relations.
pub struct IdentityDetails {
    /// Without its deleted groups.
    pub identity: Identity,
    /// For an entity, the groups that it belongs to only through other groups.
    pub inherited_groups: BTreeSet<IdentityId>,
    /// For a group, up to [`IDENTITY_LIST_MAX`] direct members.
    pub member_entities: Vec<IdentityId>,
    pub member_groups: Vec<IdentityId>,
    /// For an external group, when it stops counting for the other logins of its members.
    pub member_ends: Vec<(IdentityId, Timestamp)>,
}

/// An entry of a listing.
pub struct IdentitySummary {
    pub identity: Identity,
    pub member_entities: usize,
}

pub struct OwnedAlias {
    pub owner: IdentityId,
    pub alias: Alias,
}

/// The requested part of a listing.
pub struct Page<'a> {
    /// The last key of the previous page.
    pub after: Option<&'a str>,
    /// Capped at [`IDENTITY_LIST_MAX`].
    pub limit: usize,
}

pub struct Listing<T> {
    pub items: Vec<T>,
    pub has_more: bool,
}

impl Page<'_> {
    fn after_id(&self) -> Result<Option<IdentityId>, AppError> {
        self.after.map(|id| IdentityId::parse(id).ok_or_else(|| invalid("after must be an ID"))).transpose()
    }

    /// `fetch` returns up to the given number of rows, and `convert` may skip one.
    fn collect<R, T>(
        &self,
        fetch: impl FnOnce(usize) -> Result<Vec<R>, AppError>,
        convert: impl Fn(R) -> Result<Option<T>, AppError>,
    ) -> Result<Listing<T>, AppError> {
        let limit = self.limit.min(IDENTITY_LIST_MAX);
        let rows = fetch(limit + 1)?;
        let has_more = rows.len() > limit;
        let items = rows.into_iter().take(limit).filter_map(|row| convert(row).transpose());
        Ok(Listing { items: items.collect::<Result<_, _>>()?, has_more })
    }
}

impl Identities {
    /// # Errors
    /// [`AppError::Internal`] if the row was altered.
    pub fn read(&self, permit: &Permit<call::ReadIdentity>) -> Result<Option<IdentityDetails>, AppError> {
        let view = self.replica.view();
        let target = permit.target();
        let reader = IdentityReader::new(&view, &self.grants);
        let found = reader.select(target.kind, &target.selector)?;
        request::set_seen_revision(revision::of_record(found.as_ref().map(|found| &found.mac)));
        found.map(|found| details(&reader, found)).transpose()
    }

    /// Finds an entity or group by its ID, its name or one of its aliases.
    pub fn look_up(
        &self,
        permit: &Permit<call::LookUpIdentity>,
        key: UniqueKey<'_>,
    ) -> Result<Option<IdentityDetails>, AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::new(&view, &self.grants);
        let found = match key {
            UniqueKey::Id(id) => reader.get(*permit.target(), id)?,
            key => reader.find(*permit.target(), key)?,
        };
        // Terraform refuses to create an alias that it can look up.
        if let (UniqueKey::AliasName { .. }, Some(found)) = (key, &found)
            && is_placeholder(&found.identity)?
        {
            return Ok(None);
        }
        found.map(|found| details(&reader, found)).transpose()
    }

    /// Lists by name or by ID, depending on the permit.
    pub fn list(
        &self,
        permit: &Permit<call::ListIdentities>,
        page: &Page<'_>,
    ) -> Result<Listing<IdentitySummary>, AppError> {
        let view = self.replica.view();
        let kind = permit.target().kind;
        let reader = IdentityReader::new(&view, &self.grants);
        if let Selector::Name(_) = permit.target().selector {
            let last = UniqueKey::Name(page.after.unwrap_or_default());
            return page.collect(
                |limit| Ok(identities::owners_from(reader.rows, kind, last, true, limit)?),
                |(_, id)| {
                    identities::get(reader.rows, kind, id)?.map_or(Ok(None), |found| summary(&reader, found))
                },
            );
        }
        let last = page.after_id()?;
        page.collect(
            |limit| Ok(identities::page(reader.rows, kind, last, limit)?),
            |found| summary(&reader, found),
        )
    }

    /// # Errors
    /// [`AppError::Internal`] if the owner's row was altered.
    pub fn read_alias(&self, permit: &Permit<call::ReadAlias>) -> Result<Option<OwnedAlias>, AppError> {
        let Selector::Id(text) = &permit.target().selector else { return Ok(None) };
        let view = self.replica.view();
        let owner = IdentityReader::new(&view, &self.grants).alias_owner(permit.target().kind, text)?;
        Ok(owner.zip(IdentityId::parse(text)).and_then(|(owner, id)| owned_alias(owner, id.as_bytes())))
    }

    /// Lists aliases by ID.
    pub fn list_aliases(
        &self,
        permit: &Permit<call::ListAliases>,
        page: &Page<'_>,
    ) -> Result<Listing<OwnedAlias>, AppError> {
        let view = self.replica.view();
        let kind = permit.target().kind;
        let last = page.after_id()?;
        let from = UniqueKey::AliasId(last.unwrap_or(IdentityId::from_bytes([0; 16])));
        page.collect(
            |limit| Ok(identities::owners_from(&*view, kind, from, last.is_some(), limit)?),
            |(alias_id, owner)| {
                let Some(owner) = identities::get(&*view, kind, owner)? else { return Ok(None) };
                Ok(self.grants.authentic(owner)?.and_then(|owner| owned_alias(owner, &alias_id)))
            },
        )
    }
}

pub(super) fn details(
    reader: &IdentityReader<'_>,
    stored: StoredIdentity,
) -> Result<IdentityDetails, AppError> {
    let mut identity = stored.identity;
    identity.groups = reader.existing_groups(&identity.groups)?;
    let mut inherited_groups = BTreeSet::new();
    let mut members = [Vec::new(), Vec::new()];
    if identity.kind == IdentityKind::Group {
        let of_kind = |kind| identities::members(reader.rows, identity.id, kind, IDENTITY_LIST_MAX);
        members = [of_kind(IdentityKind::Entity)?, of_kind(IdentityKind::Group)?];
    } else {
        match reader.groups_of(&identity) {
            Ok(all) => inherited_groups.extend(all.iter().map(|group| group.id)),
            Err(ResolveError::Failed(error)) => return Err(error),
            // An operator needs the direct groups to repair this.
            Err(ResolveError::Missing | ResolveError::Unusable(_)) => {}
        }
    }
    inherited_groups.retain(|id| !identity.groups.contains(id));
    let [member_entities, member_groups] = members;
    let member_ends = if identity.is_external { reader.member_ends(&identity)? } else { Vec::new() };
    Ok(IdentityDetails { identity, inherited_groups, member_entities, member_groups, member_ends })
}

fn summary(reader: &IdentityReader<'_>, stored: StoredIdentity) -> Result<Option<IdentitySummary>, AppError> {
    let Some(StoredIdentity { mut identity, .. }) = reader.grants.authentic(stored)? else { return Ok(None) };
    let mut member_entities = 0;
    if identity.kind == IdentityKind::Group {
        identity.groups = reader.existing_groups(&identity.groups)?;
        member_entities =
            identities::members(reader.rows, identity.id, IdentityKind::Entity, IDENTITY_LIST_MAX)?.len();
    }
    Ok(Some(IdentitySummary { identity, member_entities }))
}

fn owned_alias(owner: StoredIdentity, alias_id: &[u8]) -> Option<OwnedAlias> {
    let Identity { id, aliases, .. } = owner.identity;
    let alias = aliases.into_iter().find(|alias| alias.id.as_bytes() == alias_id)?;
    Some(OwnedAlias { owner: id, alias })
}
