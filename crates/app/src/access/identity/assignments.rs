//! Drafts the changes to entities and groups that are one part of an invitation or of a project's change of access.

use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName};
use hyperion_vault_core::identity::{
    Alias, Identity, IdentityId, IdentityKind, IdentityName, StoredIdentity,
};
use hyperion_vault_core::limits::IDENTITY_ROLES_MAX;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::time::Timestamp;

use super::draft::Draft;
use super::{IdentityReader, RightsReader, alias_name};
use crate::error::AppError;

#[derive(Default)]
pub struct RoleChange {
    pub given: Vec<RoleName>,
    pub taken: Vec<RoleName>,
    /// Those of `taken` that no given role includes.
    pub lost: Vec<RoleName>,
}

impl RoleChange {
    /// Whether a given role is or includes `role`.
    #[must_use]
    pub fn includes(&self, role: &RoleName) -> bool {
        self.given.contains(role) || (self.taken.contains(role) && !self.lost.contains(role))
    }

    pub fn apply(&self, identity: &mut Identity) -> Result<(), AppError> {
        let kept = identity.roles().iter().filter(|role| !self.taken.contains(role));
        let mut roles = Vec::from_iter(kept.chain(&self.given).cloned());
        roles.sort_unstable();
        roles.dedup();
        if roles.len() > IDENTITY_ROLES_MAX {
            return Err(AppError::Conflict(format!(
                "a person or group can have at most {IDENTITY_ROLES_MAX} roles, and each environment takes one; \
                 give the access to another group"
            )));
        }
        identity.roles = Some(roles).filter(|roles| !roles.is_empty());
        Ok(())
    }
}

/// A record as it is stored, if it is, and as it will be.
pub struct Revised {
    pub old: Option<StoredIdentity>,
    pub new: Identity,
}

impl From<StoredIdentity> for Revised {
    fn from(old: StoredIdentity) -> Revised {
        Revised { new: old.identity.clone(), old: Some(old) }
    }
}

/// A person or group that gets roles, and may have no record yet.
pub struct Assignee<'a> {
    pub kind: IdentityKind,
    pub id: Option<IdentityId>,
    /// The path of the auth method that knows them as `alias`.
    pub mount: Option<&'a AuthName>,
    pub alias: &'a str,
    /// How messages name them.
    pub name: &'a str,
}

pub struct Assignments<'a> {
    pub reader: IdentityReader<'a>,
    pub entropy: &'a dyn Entropy,
    pub now: Timestamp,
}

impl Assignments<'_> {
    /// Returns `None` if `edit` changes nothing.
    pub fn revise(
        &self,
        assignee: &Assignee<'_>,
        edit: impl FnOnce(&mut Identity) -> Result<(), AppError>,
    ) -> Result<Option<Command>, AppError> {
        let mut record = self.record_of(assignee)?;
        let before = record.new.clone();
        edit(&mut record.new)?;
        if record.new == before {
            return Ok(None);
        }
        record.new.expires = false;
        self.command([record], false)
    }

    /// Returns the entity of a user, or a new one.
    pub fn entity_at(&self, mount: &AuthMount, name: &str) -> Result<Revised, AppError> {
        let key = UniqueKey::AliasName { mount_accessor: &mount.api_accessor(), name };
        match self.reader.find(IdentityKind::Entity, key)? {
            Some(old) => Ok(old.into()),
            None => self.new_entity(mount, name),
        }
    }

    pub(crate) fn new_entity(&self, mount: &AuthMount, name: &str) -> Result<Revised, AppError> {
        Ok(Revised { old: None, new: self.with_alias(IdentityKind::Entity, mount, name)? })
    }

    /// Returns the group of this name, or a new internal one.
    pub(crate) fn group_named(&self, name: &str) -> Result<Revised, AppError> {
        if let Some(old) = self.reader.find(IdentityKind::Group, UniqueKey::Name(name))? {
            return Ok(old.into());
        }
        let name = IdentityName::parse(name).map_err(AppError::internal)?;
        Ok(Revised {
            old: None,
            new: Identity::new(IdentityKind::Group, self.draft().new_id(), name, self.now),
        })
    }

    /// Returns `None` if nothing changes. A new group must come before its member.
    pub fn command(
        &self,
        records: impl IntoIterator<Item = Revised>,
        is_delegated: bool,
    ) -> Result<Option<Command>, AppError> {
        let mut draft = self.draft();
        draft.is_delegated = is_delegated;
        for Revised { old, new } in records {
            if old.as_ref().is_none_or(|old| old.identity != new) {
                draft.put(old.as_ref(), new)?;
            }
        }
        Ok(draft.finish().map(Command::ChangeIdentities))
    }

    pub fn record_of(&self, assignee: &Assignee<'_>) -> Result<Revised, AppError> {
        const MISSING: AppError = AppError::NotFound("no such person or group");
        let kind = assignee.kind;
        if let Some(id) = assignee.id {
            return self.reader.get(kind, id)?.map(Revised::from).ok_or(MISSING);
        }
        let rights = RightsReader::new(self.reader)?;
        let mount = assignee.mount.and_then(|path| rights.mounts().get(path)).ok_or(MISSING)?;
        match (kind, mount.method) {
            (IdentityKind::Group, _) => self.external_group(mount, assignee.alias),
            (IdentityKind::Entity, AuthMethod::UserPass) => self.entity_at(mount, assignee.alias),
            (IdentityKind::Entity, _) => Err(AppError::Conflict(format!(
                "{} must log in once before they can get access",
                assignee.name
            ))),
        }
    }

    /// A role in a group mapping would count towards the limit of each member's token, and could make logins fail.
    fn external_group(&self, mount: &AuthMount, name: &str) -> Result<Revised, AppError> {
        let found =
            self.reader.external_groups(&mount.api_accessor(), &[name])?.into_values().flatten().next();
        if let Some(old) = found.map(|id| self.reader.get(IdentityKind::Group, id)).transpose()?.flatten() {
            return Ok(old.into());
        }
        let mut new = self.with_alias(IdentityKind::Group, mount, name)?;
        new.is_external = true;
        // The suffix keeps policies that name an earlier group from applying.
        if let Ok(readable) = IdentityName::parse(&format!("{name}-{:.8}", new.id.to_string())) {
            new.name = readable;
        }
        Ok(Revised { old: None, new })
    }

    fn with_alias(&self, kind: IdentityKind, mount: &AuthMount, name: &str) -> Result<Identity, AppError> {
        let draft = self.draft();
        let accessor = TokenText::parse(&mount.api_accessor()).map_err(AppError::internal)?;
        let alias = Alias::new(draft.new_id(), accessor, alias_name(name)?, self.now);
        Ok(Identity { aliases: vec![alias], expires: false, ..draft.unnamed(kind, draft.new_id())? })
    }

    fn draft(&self) -> Draft<'_> {
        Draft::new(self.reader, self.entropy, self.now)
    }
}
