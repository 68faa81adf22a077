//! Asks a person's directories about their groups when they use another of their logins.

use hyperion_vault_auth::{Occasion, UNREADABLE_ACCOUNT, Verified};
use hyperion_vault_core::auth::UserMapping;
use hyperion_vault_core::identity::{Alias, CONFIRMED_GROUPS_SINCE, Identity};
use hyperion_vault_core::policy::fold_case;
use hyperion_vault_core::state::table::meta;

use super::accounts::{Lookup, link_of, metadata_of};
use super::issue::login_alias;
use super::{LoginError, Logins, MountedAuthMethod};
use crate::access::identity::{
    AccountState, Certainty, DirectoryAnswer, EntityLogin, IdentityReader, Joining,
};
use crate::error::AppError;

impl Logins {
    /// Returns what the client's other directories say, and whether this login may join their groups. It may not if one of
    /// them requires a second factor that the login was not asked for.
    pub(super) async fn ask_at_login(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
    ) -> Result<(Vec<DirectoryAnswer>, Joining), AppError> {
        let own =
            link_of(mounted, verified).own(&IdentityReader::caching(&self.replica.view(), &self.grants))?;
        let Some(own) = own.filter(|own| own.stored.identity.is_linked()) else {
            return Ok((Vec::new(), Joining::Forbidden));
        };
        let answers = Box::pin(self.ask_linked_directories(mounted, &own.stored.identity)).await?;
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        let now = self.replica.now(&view)?;
        let alias = login_alias(mounted, verified);
        let login = EntityLogin::new(&alias, mounted.mount(), &metadata_of(verified)?, &[])?;
        let checked = login.preview(reader, &*self.entropy, now)?;
        let mut joined = checked.clone();
        for answer in &answers {
            reader.apply_answer(&mut joined, answer, Joining::Allowed, now)?;
        }
        let needs_code = self.adds_mfa(reader, mounted, &checked, &joined)?;
        Ok((answers, if needs_code { Joining::Forbidden } else { Joining::Allowed }))
    }

    /// Whether a login would meet an MFA enforcement as `after` that it does not meet as `before`.
    pub(super) fn adds_mfa(
        &self,
        reader: IdentityReader<'_>,
        mounted: &MountedAuthMethod,
        before: &Identity,
        after: &Identity,
    ) -> Result<bool, AppError> {
        let config = self.mfa_config()?;
        let met = config.constraints(mounted.mount(), before, &reader)?;
        let needed = config.constraints(mounted.mount(), after, &reader)?;
        Ok(needed.keys().any(|name| !met.contains_key(name)))
    }

    /// Omits the directories that cannot be asked. Their groups last until the end of their last confirmation.
    pub(super) async fn ask_linked_directories(
        &self,
        own: &MountedAuthMethod,
        entity: &Identity,
    ) -> Result<Vec<DirectoryAnswer>, AppError> {
        let mut answers = Vec::new();
        if entity.is_disabled || meta::feature_level(&*self.replica.view())? < CONFIRMED_GROUPS_SINCE {
            return Ok(answers);
        }
        for directory in self.directories()? {
            let mount_accessor = directory.mount().api_accessor();
            let Some(alias) = entity.alias_at(&mount_accessor).filter(|_| directory.name() != own.name())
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
        let verified = match self.verify_again(directory, &metadata, Occasion::LinkedLogin).await {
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
