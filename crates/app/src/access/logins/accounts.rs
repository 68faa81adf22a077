//! Follows a person through the renames of their directory account, together with their user mapping.

use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_auth::{AuthError, Purpose, Recheck, RecheckReason, UNREADABLE_ACCOUNT, Verified};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, MethodSetting, SettingKind, UserMapping};
use hyperion_vault_core::identity::{
    AccountId, Alias, DirectoryAccount, Identity, IdentityId, IdentityKind, PEOPLE_SINCE,
};
use hyperion_vault_core::policy::{AdminPermit, fold_case};
use hyperion_vault_core::service_token::{TokenMetadata, TokenText};
use hyperion_vault_core::state::ACCOUNTS_SINCE;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::time::Timestamp;

use super::groups::{user_mapping, user_mappings, with_group_rights};
use super::host::MountHost;
use super::issue::{login_alias, login_identity};
use super::{LoginError, Logins, MountedAuthMethod};
use crate::access::identity::{AccountLink, EntityLogin, IdentityReader, alias_name, entity_disabled};
use crate::error::AppError;

/// Selects the aliases that [`Logins::relink`] changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relink {
    Always,
    /// Those that have no ID, or one from another directory. Within one directory, a newcomer gets nobody's entity.
    IfStale,
}

/// What [`Logins::relink`] did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relinked {
    /// The alias of this entity has changed.
    Done(IdentityId),
    Unchanged,
    /// Skipped, because another account of the same directory has the name.
    Replaced,
    /// Skipped, because no account has the name.
    Missing,
}

impl Logins {
    /// Brings the client's alias in line with the directory, and applies their user mapping.
    pub(super) async fn with_account(
        &self,
        mounted: &MountedAuthMethod,
        verified: Verified,
        audit: &mut AuditContext,
    ) -> Result<Verified, AppError> {
        if verified.account.is_none() && !self.is_directory(mounted) {
            return Ok(verified);
        }
        audit.actor(login_identity(mounted, &verified).as_str());
        let verified = self.with_trusted_name(mounted, self.storable(verified)?)?;
        audit.actor(login_identity(mounted, &verified).as_str());
        let is_barred = {
            let view = self.replica.view();
            link_of(mounted, &verified)
                .is_barred(&IdentityReader::caching(&view, &self.grants), &verified.other_names)?
        };
        if is_barred {
            return Err(entity_disabled(audit));
        }
        let action = audit.action();
        audit.begin_next(Action::IdentityWrite);
        let linked = self.link(mounted, verified, audit).await;
        audit.begin_next(action);
        linked
    }

    async fn link(
        &self,
        mounted: &MountedAuthMethod,
        verified: Verified,
        audit: &mut AuditContext,
    ) -> Result<Verified, AppError> {
        self.settle_aliases(mounted, &verified, audit).await?;
        let verified = self.with_user_mapping(mounted, verified)?;
        if let (Some((name, _)), Some(account)) = (&verified.user_mapping, &verified.account) {
            self.reassign_mapping((mounted.name(), name), None, Some(&account.id), audit).await?;
        }
        Ok(verified)
    }

    /// The mappings under the old names get their owners first, so that an interruption gives none to another account.
    pub(super) async fn settle_aliases(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let link = link_of(mounted, verified);
        let holders = link.holders(&IdentityReader::caching(&self.replica.view(), &self.grants))?;
        if link.is_current(&holders)? {
            return Ok(());
        }
        let mut mappings = Vec::new();
        for holder in holders.own.iter().chain(&holders.rival).filter(|holder| holder.alias.account.is_some())
        {
            let alias = &holder.alias;
            mappings.extend(self.reassign_mappings(mounted, alias, alias.account_id(), audit).await?);
        }
        self.identities().link(&link, &mappings, audit).await?;
        audit.continue_change();
        Ok(())
    }

    /// Gives the mappings of an alias to an account, and returns the one that applies.
    async fn reassign_mappings(
        &self,
        mounted: &MountedAuthMethod,
        alias: &Alias,
        to: Option<&AccountId>,
        audit: &mut AuditContext,
    ) -> Result<Option<(IdentityId, AuthName)>, AppError> {
        let found =
            user_mappings(&IdentityReader::new(&self.replica.view(), &self.grants), mounted.name(), alias)?;
        for (name, mapping) in &found {
            self.reassign_mapping((mounted.name(), name), mapping.account.as_ref(), to, audit).await?;
        }
        Ok(found.into_iter().next().map(|(name, _)| (alias.id, name)))
    }

    async fn reassign_mapping(
        &self,
        (mount, name): (&AuthName, &AuthName),
        from: Option<&AccountId>,
        to: Option<&AccountId>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if self.settings.find::<UserMapping>(mount, name)?.is_none_or(|old| old.account.as_ref() == to) {
            return Ok(());
        }
        let change = |old: Option<ClusterSetting>| match old.and_then(UserMapping::from_setting) {
            Some(old) if [from, to].contains(&old.account.as_ref()) => {
                Ok(UserMapping { account: to.cloned(), ..old }.into_setting())
            }
            _ => Err(AppError::unavailable("the user mapping has just changed; try again", "write conflict")),
        };
        self.settings.put(mount, SettingKind::UserMapping, name, change, audit).await?;
        audit.continue_change();
        Ok(())
    }

    /// Adds the rights and groups of the client's user mapping, if it has one.
    pub(super) fn with_user_mapping(
        &self,
        mounted: &MountedAuthMethod,
        mut verified: Verified,
    ) -> Result<Verified, AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        let stored = link_of(mounted, &verified).own(&reader)?.map(|own| own.alias);
        let blank = Alias::new(
            IdentityId::from_bytes([0; 16]),
            TokenText::default(),
            alias_name(&verified.alias.name)?,
            Timestamp::EPOCH,
        );
        let account = verified.account.clone().or_else(|| stored.as_ref()?.account.clone());
        let current = Alias { metadata: metadata_of(&verified)?, account, ..blank };
        let mut found = user_mapping(&reader, mounted.name(), &current)?;
        if let (None, Some(stored)) = (&found, stored.filter(|stored| stored.account.is_some())) {
            found = user_mapping(&reader, mounted.name(), &stored)?;
        }
        if let (Some((name, user)), Some(groups)) = (found, &mut verified.groups) {
            groups.extend(user.groups.iter().map(ToString::to_string));
            verified.user_mapping = Some((name, user.groups.len()));
            verified.token = with_group_rights(verified.token, [user.rights].into_iter())?;
        }
        Ok(verified)
    }

    /// Asks the method about the account behind an earlier login.
    pub(super) async fn verify_again(
        &self,
        mounted: &MountedAuthMethod,
        metadata: &TokenMetadata,
        reason: RecheckReason,
    ) -> Result<Option<Verified>, LoginError> {
        let host = MountHost::new(self, mounted.name());
        let login = Recheck { metadata, reason };
        Ok(self.noted(mounted, self.implementation(mounted.method())?.verify_again(&host, login).await)?)
    }

    /// Ties an alias to the account that has its name, or `username`, in the directory now. If only users themselves can
    /// search there, the alias adopts the account of its next login.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the alias is not from a directory, or the directory has no such user.
    pub async fn relink(
        &self,
        admin: AdminPermit,
        (id, username): (IdentityId, Option<&str>),
        mode: Relink,
        audit: &mut AuditContext,
    ) -> Result<Relinked, AppError> {
        let (mounted, entity, alias) = self.directory_alias(id)?;
        let suffix = format!("~{:.8}", id.to_string());
        let former_name = alias.name.as_str().strip_suffix(&suffix);
        if mode == Relink::IfStale && former_name.is_some() {
            return Ok(Relinked::Replaced);
        }
        if !self.is_directory(&mounted) {
            let names = (former_name.unwrap_or(alias.name.as_str()), username);
            return self.relink_subject(admin, (&mounted, &entity, &alias), names, mode, audit).await;
        }
        let name = username.or(former_name).unwrap_or(alias.name.as_str());
        let found = match username {
            Some(username) => self.find_account(&mounted, username).await?,
            None => self.account_of_alias(&mounted, name, &alias).await?,
        };
        let found = match found {
            Lookup::Found(verified) => Some(verified),
            Lookup::Unreadable => None,
            Lookup::Missing if mode == Relink::IfStale => return Ok(Relinked::Missing),
            Lookup::Missing => {
                return Err(AppError::Invalid(format!(
                    "the directory has no user for {name}; give their current username"
                )));
            }
        };
        let unlinked = AccountLink { mount_accessor: mounted.mount().api_accessor(), name, account: None };
        let link = found.as_ref().map_or(unlinked, |verified| link_of(&mounted, verified));
        let is_stale = match (&alias.account, link.account) {
            (Some(old), Some(new)) => old.id != new.id && new.is_from_other_directory(old),
            // The directory has stopped reporting IDs, unless it only hides them from an anonymous search.
            (Some(_), None) => found.as_ref().is_some_and(|verified| !verified.has_partial_groups),
            (None, new) => new.is_some(),
        };
        if mode == Relink::IfStale && !is_stale {
            let is_replaced = link.account.is_some_and(|new| alias.account_id() != Some(&new.id));
            return Ok(if is_replaced { Relinked::Replaced } else { Relinked::Unchanged });
        }
        link.check_relink(&IdentityReader::new(&self.replica.view(), &self.grants), id)?;
        let to = link.account.map(|account| &account.id);
        let mappings = Vec::from_iter(self.reassign_mappings(&mounted, &alias, to, audit).await?);
        self.identities().relink(admin, (id, &link), &mappings, audit).await?;
        Ok(Relinked::Done(entity.id))
    }

    /// Finds the account whose alias would be called `name`. Its username is that, or the one of `alias`'s last login.
    pub(super) async fn account_of_alias(
        &self,
        mounted: &MountedAuthMethod,
        name: &str,
        alias: &Alias,
    ) -> Result<Lookup, AppError> {
        let last =
            alias.metadata.get(UserMapping::USERNAME).filter(|last| fold_case(last) != fold_case(name));
        let usernames = Vec::from_iter(last.into_iter().chain([name]));
        let mut result = Lookup::Missing;
        for username in usernames {
            match self.find_account(mounted, username).await? {
                Lookup::Found(verified) if fold_case(&verified.alias.name) == fold_case(name) => {
                    return Ok(Lookup::Found(verified));
                }
                Lookup::Unreadable => result = Lookup::Unreadable,
                Lookup::Found(_) | Lookup::Missing => {}
            }
        }
        Ok(result)
    }

    /// Returns the possible usernames of the directory's account with this email address.
    pub async fn usernames_for(
        &self,
        mounted: &MountedAuthMethod,
        address: &str,
    ) -> Result<Vec<String>, AppError> {
        let host = MountHost::new(self, mounted.name());
        Ok(self.noted(mounted, self.implementation(mounted.method())?.usernames_for(&host, address).await)?)
    }

    pub(super) async fn find_account(
        &self,
        mounted: &MountedAuthMethod,
        name: &str,
    ) -> Result<Lookup, AppError> {
        let host = MountHost::new(self, mounted.name());
        match self.noted(mounted, self.implementation(mounted.method())?.look_up(&host, name).await) {
            Ok(Some(verified)) => Ok(Lookup::Found(Box::new(self.storable(verified)?))),
            Ok(None) => Ok(Lookup::Missing),
            Err(AuthError::NotAdmitted { detail: UNREADABLE_ACCOUNT, .. }) => Ok(Lookup::Unreadable),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the auth method, the entity and the alias with this ID.
    pub(super) fn directory_alias(
        &self,
        id: IdentityId,
    ) -> Result<(MountedAuthMethod, Identity, Alias), AppError> {
        let view = self.replica.view();
        let owner =
            IdentityReader::new(&view, &self.grants).find(IdentityKind::Entity, UniqueKey::AliasId(id))?;
        let owner = owner.ok_or_else(|| AppError::Invalid("invalid alias ID provided".to_owned()))?.identity;
        for row in self.settings.mounts()? {
            let has_accounts = |mounted: &MountedAuthMethod| {
                self.is_directory(mounted) || self.declaration(mounted.method()).has(Purpose::SignOn)
            };
            let Some(mounted) = self.mounted(row.mount.as_str())?.filter(has_accounts) else { continue };
            if let Some(alias) =
                owner.alias_at(&mounted.mount().api_accessor()).filter(|alias| alias.id == id)
            {
                return Ok((mounted, owner.clone(), alias.clone()));
            }
        }
        Err(AppError::Invalid("only an alias at an LDAP or OIDC auth method can be relinked".to_owned()))
    }

    /// An admin can log in at any feature level, and is known by name at those that cannot store accounts.
    fn storable(&self, verified: Verified) -> Result<Verified, AppError> {
        let level = meta::feature_level(&*self.replica.view())?;
        if level >= PEOPLE_SINCE {
            return Ok(verified);
        }
        let account = verified.account.filter(|own| level >= ACCOUNTS_SINCE && !own.is_single_sign_on());
        Ok(Verified { account: account.map(|own| DirectoryAccount { names: None, ..own }), ..verified })
    }

    pub(super) fn is_directory(&self, mounted: &MountedAuthMethod) -> bool {
        self.declaration(mounted.method()).route_for(SettingKind::UserMapping).is_some()
    }

    /// Returns the auth methods whose users are in a directory.
    pub fn directories(&self) -> Result<Vec<MountedAuthMethod>, AppError> {
        let mut found = Vec::new();
        for row in self.settings.mounts()? {
            found.extend(self.mounted(row.mount.as_str())?);
        }
        found.retain(|mounted| self.is_directory(mounted));
        Ok(found)
    }

    /// Returns whether the entity of an account exists, and the entity as a login would leave it.
    pub(super) fn preview_entity(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
    ) -> Result<(bool, Identity), AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::new(&view, &self.grants);
        let alias = login_alias(mounted, verified);
        let login = EntityLogin::new(&alias, mounted.mount(), &metadata_of(verified)?, &[])?;
        let own = link_of(mounted, verified).holders(&reader)?.own.map(|own| own.stored.identity);
        Ok((own.is_some(), login.preview_as(own, reader, &*self.entropy, self.replica.now(&view)?)?))
    }

    /// Ties the entity of an account to it, creating it if there is none.
    pub async fn store_entity(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
        audit: &mut AuditContext,
    ) -> Result<Identity, AppError> {
        self.settle_aliases(mounted, verified, audit).await?;
        self.identities().create_for_login(&login_alias(mounted, verified), mounted.mount(), audit).await?;
        audit.continue_change();
        let own = link_of(mounted, verified).own(&IdentityReader::new(&self.replica.view(), &self.grants))?;
        own.map(|own| own.stored.identity).ok_or(AppError::NotFound("no such person"))
    }
}

pub(super) enum Lookup {
    Found(Box<Verified>),
    Missing,
    /// The directory cannot be searched without the user's password.
    Unreadable,
}

pub(super) fn link_of<'a>(mounted: &MountedAuthMethod, verified: &'a Verified) -> AccountLink<'a> {
    AccountLink {
        mount_accessor: mounted.mount().api_accessor(),
        name: &verified.alias.name,
        account: verified.account.as_ref(),
    }
}

pub(super) fn metadata_of(verified: &Verified) -> Result<TokenMetadata, AppError> {
    let entries = verified.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    TokenMetadata::parse(entries)
        .map_err(|error| AppError::Invalid(format!("invalid token metadata: {error}")))
}
