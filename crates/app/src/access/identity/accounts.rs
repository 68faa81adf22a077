//! Ties entities to directory accounts, and moves alias names as accounts are renamed and names are reused.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::identity::{
    Alias, AliasName, DirectoryAccount, Identity, IdentityId, IdentityKind, StoredIdentity,
};
use hyperion_vault_core::policy::{AdminPermit, fold_case};
use hyperion_vault_core::service_token::TokenMetadata;
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::draft::Draft;
use super::merge::absorb;
use super::{Identities, IdentityReader, alias_name, invalid};
use crate::access::logins::mfa::Factors;
use crate::error::AppError;

const NEEDS_RELINK: AppError = AppError::denied(
    "permission denied: the directory or issuer no longer reports the ID that this name is tied to, perhaps because \
              it was rebuilt or replaced; ask an admin to run `hyperion-vault user relink`",
);

/// What a directory has said about one account.
pub(crate) struct AccountLink<'a> {
    pub mount_accessor: String,
    pub name: &'a str,
    pub account: Option<&'a DirectoryAccount>,
}

/// An entity with its alias at the mount.
pub struct Holder {
    pub stored: StoredIdentity,
    pub alias: Alias,
}

/// The entities that a link concerns.
pub(crate) struct Holders {
    /// The person's own entity, if they have one.
    pub own: Option<Holder>,
    /// Another entity that has their name.
    pub rival: Option<Holder>,
}

impl AccountLink<'_> {
    /// An alias without an ID belongs to whoever has its name.
    pub(crate) fn holders(&self, reader: &IdentityReader<'_>) -> Result<Holders, AppError> {
        let by_id = self.by_id(reader)?;
        let by_name = self.by_name(reader, self.name)?;
        if let Some(own) = by_id {
            let rival = by_name.filter(|rival| rival.alias.id != own.alias.id);
            return Ok(Holders { own: Some(own), rival });
        }
        match (by_name.as_ref().and_then(|holder| holder.alias.account.as_ref()), self.account) {
            (None, _) => Ok(Holders { own: by_name, rival: None }),
            (Some(stored), Some(new)) if !new.is_from_other_directory(stored) => {
                Ok(Holders { own: None, rival: by_name })
            }
            (Some(_), _) => Err(NEEDS_RELINK),
        }
    }

    /// Like the `own` of [`AccountLink::holders`], but trusts the name if the directory reported no ID.
    pub(crate) fn own(&self, reader: &IdentityReader<'_>) -> Result<Option<Holder>, AppError> {
        if let Some(own) = self.by_id(reader)? {
            return Ok(Some(own));
        }
        Ok(self
            .by_name(reader, self.name)?
            .filter(|holder| holder.alias.account.is_none() || self.account.is_none()))
    }

    /// Checks that the alias with this ID can take over the account, and returns any other entity that it has.
    pub(crate) fn check_relink(
        &self,
        reader: &IdentityReader<'_>,
        id: IdentityId,
    ) -> Result<Option<Holder>, AppError> {
        let newer = self.by_id(reader)?.filter(|newer| newer.alias.id != id);
        let is_known =
            |alias: &Alias| alias.id == id || newer.as_ref().is_some_and(|newer| newer.alias.id == alias.id);
        if let Some(rival) = self.by_name(reader, self.name)?.filter(|rival| !is_known(&rival.alias)) {
            return Err(invalid(format!(
                "the alias {} belongs to another entity; rename it first",
                rival.alias.name
            )));
        }
        match newer {
            Some(Holder { stored, .. }) if stored.identity.aliases.len() > 1 => Err(invalid(format!(
                "the account's current entity {} has other aliases; move them first",
                stored.identity.name
            ))),
            newer => Ok(newer),
        }
    }

    /// Whether the stored aliases already say what the directory does.
    pub(crate) fn is_current(&self, holders: &Holders) -> Result<bool, AppError> {
        let Some(own) = &holders.own else { return Ok(holders.rival.is_none()) };
        Ok(holders.rival.is_none() && self.updated(&own.alias)? == own.alias)
    }

    /// Whether a disabled entity that is tied to no account has one of these names, or the account is new here and
    /// a leaver's at another auth method.
    pub(crate) fn is_barred(&self, reader: &IdentityReader<'_>, names: &[String]) -> Result<bool, AppError> {
        for name in names.iter().filter(|name| !name.eq_ignore_ascii_case(self.name)) {
            let holder = self.by_name(reader, name)?;
            if holder
                .is_some_and(|holder| holder.alias.account.is_none() && holder.stored.identity.is_disabled)
            {
                return Ok(true);
            }
        }
        match self.account {
            Some(account) if self.by_id(reader)?.is_none() => reader.has_left(account),
            _ => Ok(false),
        }
    }

    fn by_id(&self, reader: &IdentityReader<'_>) -> Result<Option<Holder>, AppError> {
        let Some(account) = self.account else { return Ok(None) };
        self.find(
            reader,
            UniqueKey::Account { mount_accessor: &self.mount_accessor, id: account.id.as_str() },
        )
    }

    /// The index ignores only the case of ASCII letters, and an operator may have typed the name in lower case.
    fn by_name(&self, reader: &IdentityReader<'_>, name: &str) -> Result<Option<Holder>, AppError> {
        let find = |name: &str| {
            let name = alias_name(name)?;
            self.find(
                reader,
                UniqueKey::AliasName { mount_accessor: &self.mount_accessor, name: name.as_str() },
            )
        };
        match find(name)? {
            None if !name.is_ascii() => find(&fold_case(name)),
            found => Ok(found),
        }
    }

    fn find(&self, reader: &IdentityReader<'_>, key: UniqueKey<'_>) -> Result<Option<Holder>, AppError> {
        let Some(stored) = reader.find(IdentityKind::Entity, key)? else { return Ok(None) };
        Ok(stored.identity.alias_at(&self.mount_accessor).cloned().map(|alias| Holder { stored, alias }))
    }

    /// Keeps the stored spelling of the name, on which templated paths may depend.
    fn updated(&self, alias: &Alias) -> Result<Alias, AppError> {
        let name = alias_name(self.name)?;
        let is_same = name.as_str().eq_ignore_ascii_case(alias.name.as_str());
        let name = if is_same { alias.name.clone() } else { name };
        Ok(Alias { name, account: self.account.cloned(), ..alias.clone() })
    }
}

/// The user mappings that aliases had under their old names, by alias ID.
type Mappings<'a> = &'a [(IdentityId, AuthName)];

impl Identities {
    /// Gives the account's entity its ID and current name, and takes that name from any other entity.
    pub(crate) async fn link(
        &self,
        link: &AccountLink<'_>,
        mappings: Mappings<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.commit_as(None, audit, &|draft| {
            draft.is_delegated = false;
            let holders = link.holders(&draft.reader)?;
            if link.is_current(&holders)? {
                return Ok(());
            }
            let Holders { own, rival } = holders;
            // Without an ID, it may have been disabled for this person, after a rename that no login had seen.
            let is_barred = rival
                .as_ref()
                .is_some_and(|rival| rival.alias.account.is_none() && rival.stored.identity.is_disabled);
            rival.map_or(Ok(()), |rival| displace(draft, &rival, mappings))?;
            let Some(own) = own else { return Ok(()) };
            let mut entity = with_alias(&own, link.updated(&own.alias)?, mappings, draft);
            entity.is_disabled |= is_barred;
            draft.put(Some(&own.stored), entity)
        })
        .await
    }

    /// Ties an alias to an account. An entity that the account got in the meantime is merged into the alias's.
    pub(crate) async fn relink(
        &self,
        admin: AdminPermit,
        (id, link): (IdentityId, &AccountLink<'_>),
        mappings: Mappings<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.commit_as(Some(admin), audit, &|draft| {
            let own = link
                .find(&draft.reader, UniqueKey::AliasId(id))?
                .ok_or_else(|| invalid("invalid alias ID provided"))?;
            let mut entity = with_alias(&own, link.updated(&own.alias)?, mappings, draft);
            if let Some(Holder { stored, alias }) = link.check_relink(&draft.reader, id)? {
                draft.remove(&stored)?;
                Factors::merge(&mut entity, &stored.identity, true)?;
                entity.is_disabled |= stored.identity.is_disabled;
                absorb(&mut entity, stored.identity);
                entity.aliases.retain(|kept| kept.id != alias.id);
                draft.retire_subject(&own, &entity)?;
            }
            draft.put(Some(&own.stored), entity)
        })
        .await
    }
}

/// Renames an alias whose name has passed to another account. Its own account still finds it by ID.
fn displace(draft: &mut Draft<'_>, rival: &Holder, mappings: Mappings<'_>) -> Result<(), AppError> {
    let name = displaced_name(&rival.alias)?;
    let alias = Alias { name, metadata: TokenMetadata::default(), ..rival.alias.clone() };
    let entity = with_alias(rival, alias, mappings, draft);
    draft.put(Some(&rival.stored), entity)
}

/// Returns a name such as `ada~1f0c93ab`.
pub(crate) fn displaced_name(alias: &Alias) -> Result<AliasName, AppError> {
    alias_name(&format!("{}~{:.8}", alias.name, alias.id.to_string()))
}

fn with_alias(holder: &Holder, mut alias: Alias, mappings: Mappings<'_>, draft: &Draft<'_>) -> Identity {
    let mapping = mappings.iter().find(|(id, _)| *id == alias.id).map(|(_, name)| name.clone());
    alias.user_mapping = mapping.or(alias.user_mapping);
    alias.updated_at = draft.now;
    let mut entity = holder.stored.identity.clone();
    entity.aliases.iter_mut().filter(|old| old.id == alias.id).for_each(|old| old.clone_from(&alias));
    entity
}
