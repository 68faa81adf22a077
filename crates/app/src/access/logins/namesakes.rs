//! Decides whom an operator means by a name at a directory.
//!
//! An alias keeps its name until a login shows that the directory has changed. So the directory is asked, and permanent IDs
//! are compared. If the name then stands for two people, the operator must choose: `ada~1f0c93ab` is the one that the vault
//! has stored, and `ada~new` the one whom the directory finds.

use std::fmt;
use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::Verified;
use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::identity::{Alias, Identity, IdentityId};
use hyperion_vault_core::policy::{Permit, call};

use super::accounts::Lookup;
use super::{Logins, MountedAuthMethod};
use crate::access::identity::{AccountLink, Holder, IdentityReader, RightsReader, displaced_name};
use crate::error::AppError;

/// Follows a name to select the account that has it now.
const CURRENT: &str = "~new";

/// An account as the directory has just described it, even if it is disabled there.
#[derive(Clone)]
pub struct Account {
    pub verified: Arc<Verified>,
    /// The entity as a login would leave it.
    pub entity: Identity,
    pub is_stored: bool,
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Account").field("entity", &self.entity.id).finish_non_exhaustive()
    }
}

/// Why a directory did not say who has a name.
#[derive(Debug, Clone)]
pub enum Doubt {
    /// Only users themselves can search it.
    Unreadable,
    Failed(AppError),
}

/// The people whom one name can mean.
pub struct Namesakes {
    /// The name without a suffix that selects one of them.
    pub name: String,
    /// Whose alias has the name, unless that is the owner of `current`.
    pub stored: Option<Holder>,
    pub current: Option<Account>,
    pub doubt: Option<Doubt>,
    is_selected: bool,
}

impl Namesakes {
    /// Returns the names that select the stored and the current person, if the plain name does not.
    pub fn exact_names(&self) -> Result<Option<(String, String)>, AppError> {
        if !self.is_selected && (self.stored.is_none() || self.current.is_none()) {
            return Ok(None);
        }
        let stored = self.stored.as_ref().map(|stored| displaced_name(&stored.alias)).transpose()?;
        Ok(Some((stored.unwrap_or_default().to_string(), format!("{}{CURRENT}", self.name))))
    }

    fn check_unambiguous(&self) -> Result<(), AppError> {
        match self.exact_names()?.filter(|_| !self.is_selected) {
            Some((stored, current)) => Err(AppError::Invalid(format!(
                "the name is ambiguous; use {stored} (had this name before) or {current} (has this name now)"
            ))),
            None => Ok(()),
        }
    }
}

impl Doubt {
    /// Says what an outage means for an answer.
    pub fn warning(&self, path: &AuthName) -> Option<String> {
        let Doubt::Failed(error) = self else { return None };
        Some(format!("{path} could not be asked who has this name now ({error})"))
    }
}

impl MountedAuthMethod {
    /// Returns `None` if `who` names another auth method. A username has no slash.
    #[must_use]
    pub fn username_in<'a>(&self, who: &'a str) -> Option<&'a str> {
        let who = who.strip_prefix("person:").unwrap_or(who);
        match who.rsplit_once('/') {
            Some((given, name)) => given.eq_ignore_ascii_case(self.name().as_str()).then_some(name),
            None => Some(who),
        }
    }
}

impl Logins {
    /// `name` is a username or the name of an alias. A directory that fails leaves the stored person, and a doubt.
    pub async fn namesakes(&self, mounted: &MountedAuthMethod, name: &str) -> Result<Namesakes, AppError> {
        let mut stored = self.stored_holder(mounted, name)?;
        let mut found =
            Namesakes { name: name.to_owned(), stored: None, current: None, doubt: None, is_selected: false };
        if let (None, Some((plain, _))) = (&stored, name.rsplit_once('~')) {
            let holder = self.stored_holder(mounted, plain)?;
            let displaced = holder.as_ref().map(|holder| displaced_name(&holder.alias)).transpose()?;
            if displaced.is_some_and(|displaced| displaced.as_str().eq_ignore_ascii_case(name)) {
                return Ok(Namesakes { name: plain.to_owned(), stored: holder, is_selected: true, ..found });
            }
            if name.ends_with(CURRENT) {
                found = Namesakes { name: plain.to_owned(), is_selected: true, ..found };
            }
        }
        let mut lookup = self.find_account(mounted, &found.name).await;
        if let (Ok(Lookup::Missing), Some(stored)) = (&lookup, &stored) {
            lookup = self.account_of_alias(mounted, name, &stored.alias).await;
        }
        match lookup {
            Ok(Lookup::Found(verified)) => match self.account(mounted, *verified) {
                Ok(account) => found.current = Some(account),
                // The IDs of a rebuilt directory cannot be compared, and a relink will go by the name.
                Err(AppError::Denied { .. }) if stored.is_some() => {}
                Err(error) => found.doubt = Some(Doubt::Failed(error)),
            },
            Ok(Lookup::Missing) => {}
            Ok(Lookup::Unreadable) => found.doubt = Some(Doubt::Unreadable),
            Err(error) => found.doubt = Some(Doubt::Failed(error)),
        }
        if let Some(current) = &found.current {
            stored.take_if(|stored| stored.stored.identity.id == current.entity.id || is_unused(stored));
        }
        Ok(Namesakes { stored, ..found })
    }

    /// Returns the entity of the person with this name, if they have one, and a warning if the directory is down.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the name stands for two people.
    pub async fn entity_named(
        &self,
        _: &Permit<call::LookUpIdentity>,
        (mount_accessor, name): (&str, &str),
    ) -> Result<(Option<IdentityId>, Option<String>), AppError> {
        let Some(mounted) = self.directory_at(mount_accessor)? else {
            return Ok((self.holder_at(mount_accessor, name)?.map(|holder| holder.stored.identity.id), None));
        };
        let found = self.namesakes(&mounted, name).await?;
        found.check_unambiguous()?;
        let current = found.current.filter(|account| account.is_stored).map(|account| account.entity.id);
        let warning = found.doubt.and_then(|doubt| doubt.warning(mounted.name()));
        Ok((current.or(found.stored.map(|holder| holder.stored.identity.id)), warning))
    }

    /// Creates the entity that a login with this name would. Returns the IDs of the entity and its alias, or `None` if no
    /// directory has such a user.
    pub async fn create_entity_named(
        &self,
        _: &Permit<call::WriteAlias>,
        (mount_accessor, name): (&str, &str),
        audit: &mut AuditContext,
    ) -> Result<Option<(IdentityId, IdentityId)>, AppError> {
        let Some(mounted) = self.directory_at(mount_accessor)? else { return Ok(None) };
        let found = self.namesakes(&mounted, name).await?;
        found.check_unambiguous()?;
        match (found.current, found.doubt) {
            (Some(account), _) => {
                let entity = self.store_entity(&mounted, &account.verified, audit).await?;
                Ok(entity.alias_at(mount_accessor).map(|alias| (entity.id, alias.id)))
            }
            (None, Some(Doubt::Failed(error))) => Err(error),
            (None, _) if found.is_selected => {
                Err(AppError::Invalid("the directory has no such user".to_owned()))
            }
            (None, _) => Ok(None),
        }
    }

    /// Takes a name from its former holder before a user mapping or an alias is written under it. Returns a warning if it
    /// stays theirs.
    pub(crate) async fn settle_name(
        &self,
        mount_accessor: &str,
        name: &str,
        audit: &mut AuditContext,
    ) -> Result<Option<String>, AppError> {
        let Some(mounted) = &self.directory_at(mount_accessor)? else { return Ok(None) };
        if self.stored_holder(mounted, name)?.is_none_or(|holder| holder.alias.account.is_none()) {
            return Ok(None);
        }
        let found = self.namesakes(mounted, name).await?;
        let cause = match (&found.current, &found.doubt) {
            (Some(account), _) if found.stored.is_some() => {
                return self.settle_aliases(mounted, &account.verified, audit).await.map(|()| None);
            }
            (Some(_), _) => None,
            (None, Some(doubt)) => doubt.warning(mounted.name()),
            (None, None) => Some("the directory no longer has the account that had this name".to_owned()),
        };
        Ok(cause
            .map(|cause| format!("This applies to the last person who logged in with this name: {cause}.")))
    }

    /// Whether the directory calls the account of the alias with this ID by a new name.
    pub(crate) async fn confirms_rename(&self, id: IdentityId, name: &str) -> Result<bool, AppError> {
        let (mounted, _, alias) = match self.directory_alias(id) {
            Err(AppError::Invalid(_)) => return Ok(false),
            found => found?,
        };
        if alias.account.is_none() || alias.name.as_str().eq_ignore_ascii_case(name) {
            return Ok(false);
        }
        let found = self.account_of_alias(&mounted, name, &alias).await?;
        Ok(matches!(found, Lookup::Found(verified) if is_account_of(&alias, &verified)))
    }

    /// Asks the directories that can grant admin access whether they do so now, which no login may have shown yet.
    ///
    /// # Errors
    /// [`AppError::Denied`] if one does or no longer has the account under its name. Also fails if one is down.
    pub(crate) async fn reject_promoted(&self, entity: &Identity) -> Result<(), AppError> {
        for mounted in self.directories()? {
            let Some(alias) = entity.alias_at(&mounted.mount().api_accessor()) else { continue };
            if !self.with_rights(|rights| rights.maps_to_admin(mounted.name(), mounted.mount()))? {
                continue;
            }
            match self.account_of_alias(&mounted, alias.name.as_str(), alias).await? {
                Lookup::Found(verified) if is_account_of(alias, &verified) => {
                    let account = self.account(&mounted, *verified)?;
                    self.with_rights(|rights| rights.reject_possible_admin(&account.entity))?;
                }
                // An anonymous search may not show IDs.
                Lookup::Found(verified) if verified.has_partial_groups && verified.account.is_none() => {}
                Lookup::Unreadable => {}
                Lookup::Found(_) | Lookup::Missing => {
                    return Err(AppError::denied(
                        "permission denied: the directory no longer has this person under their name, so they may \
                                  have become an admin; ask an admin",
                    ));
                }
            }
        }
        Ok(())
    }

    fn with_rights<T>(
        &self,
        read: impl FnOnce(&RightsReader<'_>) -> Result<T, AppError>,
    ) -> Result<T, AppError> {
        let view = self.replica.view();
        read(&RightsReader::new(IdentityReader::new(&view, &self.grants))?)
    }

    fn account(&self, mounted: &MountedAuthMethod, verified: Verified) -> Result<Account, AppError> {
        let verified = self.with_user_mapping(mounted, verified)?;
        let (is_stored, entity) = self.preview_entity(mounted, &verified)?;
        Ok(Account { verified: Arc::new(verified), entity, is_stored })
    }

    fn directory_at(&self, mount_accessor: &str) -> Result<Option<MountedAuthMethod>, AppError> {
        Ok(self.directories()?.into_iter().find(|mounted| mounted.mount().api_accessor() == mount_accessor))
    }

    pub(super) fn stored_holder(
        &self,
        mounted: &MountedAuthMethod,
        name: &str,
    ) -> Result<Option<Holder>, AppError> {
        self.holder_at(&mounted.mount().api_accessor(), name)
    }

    fn holder_at(&self, mount_accessor: &str, name: &str) -> Result<Option<Holder>, AppError> {
        let link = AccountLink { mount_accessor: mount_accessor.to_owned(), name, account: None };
        link.own(&IdentityReader::new(&self.replica.view(), &self.grants))
    }
}

/// An alias without an ID belongs to whoever has its name.
fn is_account_of(alias: &Alias, verified: &Verified) -> bool {
    alias.account_id().is_none_or(|id| verified.account.as_ref().is_some_and(|account| account.id == *id))
}

/// Whether an operator created the entity under a name that no login selects, and nothing depends on it.
fn is_unused(Holder { stored, alias }: &Holder) -> bool {
    alias.account.is_none()
        && alias.metadata.iter().len() == 0
        && stored.identity.aliases.len() == 1
        && !stored.identity.is_disabled
}
