//! Keeps the logins of a disabled person refused until someone enables them.
//!
//! A login is refused because its alias belongs to a disabled entity. So whenever such an alias would stop matching, a
//! disabled entity without rights takes over a copy of it.

use std::collections::BTreeSet;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthMethod, AuthMount};
use hyperion_vault_core::identity::{Alias, DirectoryAccount, Identity, IdentityId, IdentityKind};
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::policy::fold_case;
use hyperion_vault_core::service_token::{TokenMetadata, TokenText};
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::draft::Draft;
use super::{Holder, Identities, IdentityReader, RightsReader, displaced_name};
use crate::error::AppError;
use crate::reused_names::Name;
use crate::state::replica::request;

const STAYS_DISABLED: &str = "the logins of a disabled person stay refused under their earlier names, and disable any \
                              entity that they move to; only `hyperion-vault user enable METHOD/NAME` admits them again";

impl Draft<'_> {
    /// Disables the entities to which the draft moves a leaver's logins, and keeps those that it drops.
    pub(super) fn keep_leavers(&mut self) -> Result<(), AppError> {
        if self.leavers.is_empty() {
            return Ok(());
        }
        self.is_delegated = false;
        for former in std::mem::take(&mut self.leavers) {
            let mut dropped = Vec::new();
            for alias in &former.aliases {
                match self.change.new.iter_mut().find(|new| admits(&new.identity, alias)) {
                    Some(successor) if successor.identity.is_leaver() => {}
                    Some(successor) => {
                        successor.identity.is_disabled = true;
                        successor.identity.is_paused = None;
                        successor.mac = self.reader.grants.mac(&successor.identity.mac_input()?)?;
                        request::notify(STAYS_DISABLED);
                    }
                    None => {
                        let is_taken = self.change.new.iter().any(|new| has_name(&new.identity, alias));
                        dropped.push(copy_of(alias, &former, is_taken)?);
                    }
                }
            }
            if !dropped.is_empty() {
                self.refuse(&dropped)?;
                request::notify(STAYS_DISABLED);
            }
        }
        Ok(())
    }

    /// Names the linked logins that enabling an entity admits, since a newcomer may have taken over only one of them.
    pub(super) fn announce_readmission(&self, entity: &Identity) -> Result<(), AppError> {
        let mut names = Vec::new();
        for (path, mount) in RightsReader::new(self.reader)?.mounts() {
            let Some(alias) = entity.alias_at(&mount.api_accessor()) else { continue };
            // The alias of an AppRole is its role ID.
            let name = if mount.method == AuthMethod::AppRole { "…" } else { alias.name.as_str() };
            names.push(format!("{path}/{name} (alias {})", alias.id));
        }
        if names.len() > 1 {
            request::notify(format!(
                "this admits each of these linked logins: {}; to keep one out, disable them again, run \
                 `hyperion-vault delete identity/entity-alias/id/ALIAS`, and enable the other",
                names.join(", ")
            ));
        }
        Ok(())
    }

    /// Refuses the single sign-on account that a relink replaces, which would otherwise outlast its owner's offboarding.
    pub(super) fn retire_subject(&mut self, old: &Holder, relinked: &Identity) -> Result<(), AppError> {
        let Holder { stored, alias } = old;
        let has_subject = alias.account.as_ref().is_some_and(DirectoryAccount::is_single_sign_on);
        // `keep_leavers` covers the account of a leaver.
        if !has_subject || stored.identity.is_leaver() || admits(relinked, alias) {
            return Ok(());
        }
        self.refuse(&[copy_of(alias, &stored.identity, has_name(relinked, alias))?])
    }

    fn refuse(&mut self, logins: &[Alias]) -> Result<(), AppError> {
        let aliases = logins.iter().map(|alias| Alias { id: self.new_id(), ..alias.clone() }).collect();
        let blank = self.unnamed(IdentityKind::Entity, self.new_id())?;
        self.put(None, Identity { aliases, is_disabled: true, ..blank })
    }
}

impl Identities {
    /// Records that a disabled person's tokens have ended, and that an admin got the list of what they know.
    pub async fn mark_offboarded(&self, id: IdentityId, audit: &mut AuditContext) -> Result<(), AppError> {
        let names = IdentityReader::new(&self.replica.view(), &self.grants).account_names(id)?;
        for name in names {
            name.announce_freed(&self.replica, audit).await;
        }
        audit.continue_change();
        let marked = self.update_entity(audit, |reader, _| {
            let Some(old) = reader.get(IdentityKind::Entity, id)? else { return Ok((None, ())) };
            let new = Identity { is_offboarded: Some(true), ..old.identity.clone() };
            Ok(((new != old.identity).then_some(new), ()))
        });
        marked.await
    }

    /// Refuses at a new auth method the leavers of removed methods of its type. Call it before storing the mount, so that
    /// no login can come first. With `removed`, only the accounts of that method's leavers pass to an existing `mount`.
    pub(crate) async fn refuse_leavers_at(
        &self,
        mount: &AuthMount,
        removed: Option<&AuthMount>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let logins = IdentityReader::new(&self.replica.view(), &self.grants).leavers_for(mount, removed)?;
        for batch in logins.chunks(COMMAND_ITEMS_MAX) {
            self.commit_as(None, audit, &|draft| {
                draft.is_delegated = false;
                batch.chunks(1).try_for_each(|login| draft.refuse(login))
            })
            .await?;
            audit.continue_change();
            request::notify(
                "people who were disabled at a removed auth method stay disabled at others of its type; \
                 `hyperion-vault user enable METHOD/NAME` admits them again",
            );
        }
        Ok(())
    }
}

impl IdentityReader<'_> {
    /// Returns the names of an entity that another account can take over.
    fn account_names(&self, id: IdentityId) -> Result<Vec<Name>, AppError> {
        let Some(stored) = self.get(IdentityKind::Entity, id)? else { return Ok(Vec::new()) };
        let mut names = Vec::new();
        for (path, mount) in RightsReader::new(*self)?.mounts() {
            let accessor = mount.api_accessor();
            if let Some(alias) = stored.identity.alias_at(&accessor).filter(|alias| alias.account.is_some()) {
                names.push(Name::Account { mount: path.clone(), accessor, name: alias.name.to_string() });
            }
        }
        Ok(names)
    }

    /// Whether the account belongs to a leaver at any auth method.
    pub(crate) fn has_left(&self, account: &DirectoryAccount) -> Result<bool, AppError> {
        for mount in RightsReader::new(*self)?.mounts().values() {
            let key = UniqueKey::Account { mount_accessor: &mount.api_accessor(), id: account.id.as_str() };
            if self.find(IdentityKind::Entity, key)?.is_some_and(|found| found.identity.is_leaver()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns copies for `mount` of the leavers' aliases whose auth method is gone.
    fn leavers_for(&self, mount: &AuthMount, removed: Option<&AuthMount>) -> Result<Vec<Alias>, AppError> {
        let rights = RightsReader::new(*self)?;
        let enabled = BTreeSet::from_iter(rights.mounts().values().map(AuthMount::api_accessor));
        let removed = removed.map(AuthMount::api_accessor);
        let is_gone = |alias: &Alias| match &removed {
            Some(removed) => alias.account.is_some() && alias.mount_accessor.as_str() == removed,
            None => !enabled.contains(alias.mount_accessor.as_str()),
        };
        let mount_accessor = TokenText::parse(&mount.api_accessor()).map_err(AppError::internal)?;
        let mut logins = BTreeSet::new();
        let mut names = BTreeSet::new();
        let mut found = Vec::new();
        let mut readmitted = BTreeSet::new();
        rights.each(IdentityKind::Entity, |entity| {
            for alias in entity.aliases.iter().filter(|alias| is_of_type(alias, mount)) {
                if alias.mount_accessor == mount_accessor {
                    logins.insert(login_key(alias));
                    names.insert(fold_case(alias.name.as_str()));
                } else if !entity.is_leaver() {
                    readmitted.extend(alias.merged_from.iter().map(|id| (*id, login_key(alias))));
                } else if is_gone(alias) {
                    found.push((entity.clone(), alias.clone()));
                }
            }
            Ok(())
        })?;
        found.retain(|(entity, alias)| {
            let keys = [login_key(alias), fold_case(alias.name.as_str())];
            !keys.into_iter().any(|key| readmitted.contains(&(entity.id, key)))
        });
        // An alias without an account needs its name. Of several copies, the latest lists all earlier entities.
        found.sort_by_key(|(_, alias)| (alias.account.is_some(), std::cmp::Reverse(alias.merged_from.len())));
        let mut copies = Vec::new();
        for (entity, alias) in found.iter().filter(|(_, alias)| logins.insert(login_key(alias))) {
            let is_taken = !names.insert(fold_case(alias.name.as_str()));
            copies
                .push(Alias { mount_accessor: mount_accessor.clone(), ..copy_of(alias, entity, is_taken)? });
        }
        Ok(copies)
    }
}

/// What selects the alias at a login.
fn login_key(alias: &Alias) -> String {
    alias.account_id().map_or_else(|| fold_case(alias.name.as_str()), ToString::to_string)
}

/// The accessor, `auth_TYPE_ID`, is all that remains of a removed auth method.
fn is_of_type(alias: &Alias, mount: &AuthMount) -> bool {
    let parts = alias.mount_accessor.as_str().strip_prefix("auth_").and_then(|rest| rest.rsplit_once('_'));
    parts.is_some_and(|(name, _)| match mount.method {
        AuthMethod::Jwt => matches!(name, "jwt" | "oidc"),
        _ => name == mount.type_name(),
    })
}

/// The copy names the earlier entities, under which the access record knows the person.
fn copy_of(alias: &Alias, former: &Identity, is_name_taken: bool) -> Result<Alias, AppError> {
    let name = if is_name_taken { displaced_name(alias)? } else { alias.name.clone() };
    let mut copy = Alias { name, custom_metadata: TokenMetadata::default(), ..alias.clone() };
    let earlier = former.merged.iter().chain([&former.id]);
    copy.merged_from.extend(earlier.filter(|id| !alias.merged_from.contains(id)));
    Ok(copy)
}

fn alias_beside<'a>(entity: &'a Identity, former: &Alias) -> Option<&'a Alias> {
    entity.alias_at(former.mount_accessor.as_str()).filter(|_| entity.kind == IdentityKind::Entity)
}

fn has_name(entity: &Identity, former: &Alias) -> bool {
    alias_beside(entity, former)
        .is_some_and(|alias| fold_case(alias.name.as_str()) == fold_case(former.name.as_str()))
}

/// Whether the person who logged in through `former` will get `entity`.
fn admits(entity: &Identity, former: &Alias) -> bool {
    let Some(alias) = alias_beside(entity, former) else { return false };
    match former.account.as_ref().zip(alias.account.as_ref()) {
        Some((old, new)) => old.id == new.id || (alias.id == former.id && new.is_from_other_directory(old)),
        None => has_name(entity, former),
    }
}
