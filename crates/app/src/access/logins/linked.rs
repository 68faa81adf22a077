//! Asks a person's directories about their groups when they use another of their logins, and when an access request
//! is decided.

use std::collections::BTreeMap;

use hyperion_vault_auth::{RecheckReason, UNREADABLE_ACCOUNT, Verified};
use hyperion_vault_core::auth::{AuthName, UserMapping};
use hyperion_vault_core::identity::{Alias, Identity, IdentityId};
use hyperion_vault_core::policy::fold_case;
use hyperion_vault_core::time::Timestamp;

use super::accounts::{Lookup, link_of, metadata_of};
use super::issue::login_alias;
use super::{LoginError, Logins, MountedAuthMethod};
use crate::access::identity::{AccountState, Certainty, DirectoryAnswer, IdentityReader, Joining};
use crate::error::AppError;

/// What a client's other directories say at a login.
#[derive(Default)]
pub(super) struct LinkedGroups {
    pub answers: Vec<DirectoryAnswer>,
    /// The groups that the login will join. Their MFA enforcements apply to it.
    pub joined: Vec<IdentityId>,
}

/// What directories have just said about some people. It is never stored, so a group that comes back counts at once.
#[derive(Default)]
pub struct CurrentGroups(BTreeMap<IdentityId, Vec<DirectoryAnswer>>);

impl CurrentGroups {
    /// Returns the entity without the groups that it has left, or `None` if no directory has answered for it.
    pub fn revise(
        &self,
        reader: IdentityReader<'_>,
        entity: &Identity,
        now: Timestamp,
    ) -> Result<Option<Identity>, AppError> {
        let Some(answers) = self.0.get(&entity.id).filter(|all| !all.is_empty()) else { return Ok(None) };
        let mut revised = entity.clone();
        for answer in answers {
            reader.apply_answer(&mut revised, answer, Joining::Forbidden, now)?;
        }
        Ok(Some(revised))
    }
}

impl Logins {
    /// Asks every directory at which these people log in. One that cannot be asked is left out.
    pub async fn current_groups(&self, entities: &[Identity]) -> Result<CurrentGroups, AppError> {
        let mut found = BTreeMap::new();
        for entity in entities {
            found.insert(entity.id, Box::pin(self.ask_directories(None, entity)).await?);
        }
        Ok(CurrentGroups(found))
    }

    pub(super) async fn ask_at_login(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
    ) -> Result<LinkedGroups, AppError> {
        let own =
            link_of(mounted, verified).own(&IdentityReader::caching(&self.replica.view(), &self.grants))?;
        let Some(entity) = own.map(|own| own.stored.identity).filter(Identity::is_linked) else {
            return Ok(LinkedGroups::default());
        };
        let answers = Box::pin(self.ask_linked_directories(mounted, &entity)).await?;
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        let mut after = entity.clone();
        for answer in &answers {
            reader.apply_answer(&mut after, answer, Joining::Allowed, self.replica.now(&view)?)?;
        }
        Ok(LinkedGroups { answers, joined: after.groups.difference(&entity.groups).copied().collect() })
    }

    /// Omits the directories that cannot be asked. Their groups last until the end of their last confirmation.
    pub(super) async fn ask_linked_directories(
        &self,
        own: &MountedAuthMethod,
        entity: &Identity,
    ) -> Result<Vec<DirectoryAnswer>, AppError> {
        self.ask_directories(Some(own.name()), entity).await
    }

    async fn ask_directories(
        &self,
        except: Option<&AuthName>,
        entity: &Identity,
    ) -> Result<Vec<DirectoryAnswer>, AppError> {
        let mut answers = Vec::new();
        if entity.is_disabled {
            return Ok(answers);
        }
        for directory in self.directories()? {
            let mount_accessor = directory.mount().api_accessor();
            let Some(alias) = entity.alias_at(&mount_accessor).filter(|_| Some(directory.name()) != except)
            else {
                continue;
            };
            let groups = IdentityReader::new(&self.replica.view(), &self.grants)
                .groups_from(entity, &mount_accessor)?;
            // Only a login at the directory shows that the account is this person's.
            if alias.reported_groups.is_none() && groups.is_empty() {
                continue;
            }
            match self.account_state(&directory, alias).await {
                Ok(state) => answers.extend(state.map(|account| DirectoryAnswer { mount_accessor, account })),
                Err(error) => {
                    let method = directory.name().as_str();
                    if self.refusals.allows(&format!("{method} linked login")) {
                        tracing::warn!(method, %error, "cannot confirm the groups of a linked login");
                    }
                }
            }
        }
        Ok(answers)
    }

    /// Returns `None` if the directory gives no verdict.
    async fn account_state(
        &self,
        directory: &MountedAuthMethod,
        alias: &Alias,
    ) -> Result<Option<AccountState>, AppError> {
        let mut metadata = alias.metadata.clone();
        // A migrated alias has had no login here.
        if metadata.get(UserMapping::USERNAME).is_none() {
            metadata = match self.account_of_alias(directory, alias.name.as_str(), alias).await? {
                Lookup::Found(found) => metadata_of(&found)?,
                Lookup::Missing => return Ok(Some(AccountState::Unusable)),
                Lookup::Unreadable => return Ok(None),
            };
        }
        let verified = match self.verify_again(directory, &metadata, RecheckReason::LinkedLogin).await {
            Ok(Some(verified)) => verified,
            Ok(None) | Err(LoginError::NotAdmitted { detail: UNREADABLE_ACCOUNT, .. }) => return Ok(None),
            Err(LoginError::App(error)) => return Err(error),
            Err(_) => return Ok(Some(AccountState::Unusable)),
        };
        let certainty = match (&alias.account, &verified.account) {
            (Some(own), Some(found)) if own.id == found.id => Certainty::Full,
            // After a rebuild, nothing is known until an admin relinks the alias.
            (Some(own), Some(found)) if found.is_from_other_directory(own) => return Ok(None),
            (Some(_), Some(_)) => return Ok(Some(AccountState::Unusable)),
            (Some(_), None) => return Ok(None),
            (None, _) if fold_case(&verified.alias.name) == fold_case(alias.name.as_str()) => {
                Certainty::ByName
            }
            (None, _) => return Ok(Some(AccountState::Unusable)),
        };
        let certainty = if verified.has_partial_groups { Certainty::Partial } else { certainty };
        let verified = self.with_user_mapping(directory, verified)?;
        Ok(Some(usable_account(directory, &verified, certainty)))
    }
}

/// `verified` must have its user mapping.
pub(super) fn usable_account(
    directory: &MountedAuthMethod,
    verified: &Verified,
    certainty: Certainty,
) -> AccountState {
    let alias = login_alias(directory, verified);
    let reported = alias.reported_groups.unwrap_or_default().to_vec();
    AccountState::Usable { reported, groups: alias.groups.to_vec(), certainty }
}
