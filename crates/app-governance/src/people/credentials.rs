//! Finds the tokens, secret IDs and second factors that a person created for others, and that outlive the person's logins.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::access::app_role_paths::AppRolePaths;
use hyperion_vault_app::access::token_selection::TokenSelection;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::scan_table;
use hyperion_vault_core::auth::AppRoleSecretId;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::command::{
    BOOTSTRAP_TOKEN_NAME, RemoveSecretId, RevokeServiceToken, RevokeToken,
};
use hyperion_vault_core::state::table::tokens;
use hyperion_vault_core::state::token_index::{TokenGroups, TokenProfile};
use hyperion_vault_core::state::{
    Bearer, Command, Rows, StateFault, ancestors, find_bearer, service_token_live,
};
use hyperion_vault_core::time::Timestamp;

use super::evidence::Evidence;
use super::exposure::{Item, Place, State, Step, WRITE_DELAY_MAX};
use super::holdings::{Holdings, id_of, write_near};
use super::{Names, People};
use crate::record::{Credential, Recorded};

pub(super) const TOKEN: &str =
    "A service that uses it needs a new one. Its child tokens and leases end with it.";
const OWN_TOKEN: &str = "Your own token depends on it. Revoke it with another token.";
const SECRET_ID: &str = "A service that uses it needs a new one. The tokens from its logins are listed too.";
const DOUBTFUL: &str = "They may have it, for example because it stems from a login with a password that they set. Ask who \
    uses it, and revoke it if in doubt.";
const UNTRACED: &str =
    "Its creator is not recorded, and could be them. Ask who uses it, and revoke it if in doubt.";
const UNNAMED_SECRET_ID: &str =
    "They created a secret ID for this role at about that time, but an older release did not record which.";

const SECOND_FACTOR: &str = "They generated its key. Its owner should replace it, or an admin reset it.";

impl People {
    pub(super) async fn created_factors(
        &self,
        names: &Names,
        holdings: &Holdings,
    ) -> Result<Vec<Item>, AppError> {
        let found = self.identities.factors_generated_by(names.entities.clone(), holdings.tokens()).await?;
        let items = found.into_iter().map(|(entity, at)| {
            let kind = format!("second factor of {}", entity.name);
            Item::new(
                Place::SecondFactor(entity.id.to_string()),
                kind,
                at,
                (State::Current, Step::Manual, SECOND_FACTOR),
            )
        });
        Ok(items.collect())
    }

    pub(super) fn created_tokens(
        &self,
        caller: &Principal,
        holdings: &Holdings,
    ) -> Result<Vec<Item>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let own =
            find_bearer(&*view, &caller.fingerprint)?.map(|own| chain_names(&*view, own)).transpose()?;
        let mut items = Vec::new();
        for (credential, holding) in holdings.current() {
            let Credential::Token(name) = credential else { continue };
            let created_by = holding.at.time.max(self.replica.misdated_until()?);
            let Some(token) = live_token(&*view, name, created_by, now)? else { continue };
            let (kind, command) = match &token {
                Bearer::Named(token) => {
                    ("named token", Command::RevokeToken(RevokeToken { name: token.name.clone() }))
                }
                Bearer::Service(token) => (
                    "service token",
                    Command::RevokeServiceToken(RevokeServiceToken { accessor: token.grant.accessor }),
                ),
            };
            let is_other = matches!(&token, Bearer::Named(token) if holdings.of_named(token).is_some_and(|held| !held.is_certain));
            let verdict = if is_other || !holding.is_certain {
                (State::Unverified, Step::Manual, DOUBTFUL)
            } else if own.as_ref().is_some_and(|own| own.contains(name)) {
                (State::Current, Step::Manual, OWN_TOKEN)
            } else {
                (State::Current, Step::Revoke(Box::new(command)), TOKEN)
            };
            let chain = chain_names(&*view, token)?;
            let login =
                chain.last().and_then(|oldest| holdings.now(&Credential::Token(oldest.clone()))?.source);
            let sources = chain
                .into_iter()
                .skip(1)
                .map(Credential::Token)
                .chain(login)
                .filter_map(|source| id_of(&source));
            let item = Item::new(Place::Token(name.clone()), kind.to_owned(), holding.at.time, verdict);
            items.push(Item { sources: sources.collect(), ..item });
        }
        Ok(items)
    }

    /// Lists the named tokens without a known creator, from the part of an admin's time that the record misses.
    pub(super) fn untraced_tokens(&self, names: &Names, evidence: &Evidence) -> Result<Vec<Item>, AppError> {
        let Some(period) = evidence.unrecorded().filter(|_| names.may_be_admin) else {
            return Ok(Vec::new());
        };
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut items = Vec::new();
        for token in tokens::all(&*view)? {
            let name = token.name.to_string();
            if !token.is_live(now) || name == BOOTSTRAP_TOKEN_NAME || !period.contains(&token.created_at) {
                continue;
            }
            let writes = evidence.recorded.credential(&Credential::Token(name.clone()))?.writes;
            if write_near(writes.iter().map(|write| write.at), token.created_at).is_none() {
                let verdict = (State::Unverified, Step::Manual, UNTRACED);
                items.push(Item::new(
                    Place::Token(name),
                    "named token".to_owned(),
                    token.created_at,
                    verdict,
                ));
            }
        }
        Ok(items)
    }

    /// The same for orphan tokens.
    pub(super) async fn untraced_orphans(
        &self,
        names: &Names,
        evidence: &Evidence,
    ) -> Result<Vec<Item>, AppError> {
        let Some(period) = evidence.unrecorded().filter(|_| names.may_be_admin) else {
            return Ok(Vec::new());
        };
        let recorded = evidence.recorded.clone();
        let since = period.start;
        let view = self.replica.view();
        let find = move || {
            let mut orphans = BTreeSet::new();
            for token in TokenGroups::read(&*view)?.tokens(&*view, TokenProfile::is_orphan) {
                let grant = token?.grant;
                if period.contains(&grant.created_at)
                    && !has_creator(&recorded, &Credential::Token(grant.accessor.to_string()))
                {
                    orphans.insert(grant.accessor);
                }
            }
            Ok::<_, StateFault>(orphans)
        };
        let orphans = tokio::task::spawn_blocking(find).await.map_err(AppError::internal)??;
        let found = TokenSelection::of(&self.replica, orphans).await?;
        let items = found.accessors.iter().map(|accessor| {
            let verdict = (State::Unverified, Step::Manual, UNTRACED);
            Item::new(Place::Token(accessor.to_string()), "service token".to_owned(), since, verdict)
        });
        Ok(items.collect())
    }

    pub(super) async fn created_secret_ids(
        &self,
        names: &Names,
        evidence: &Evidence,
    ) -> Result<Vec<Item>, AppError> {
        let mut named = BTreeMap::new();
        let mut unnamed = BTreeMap::new();
        for (credential, holding) in evidence.holdings.current() {
            if let Credential::SecretId(accessor) = credential {
                named.insert(accessor.clone(), holding.is_certain);
            } else if let Credential::UnnamedSecretId(role) = credential {
                let times = evidence.holdings.occasions(credential).map(|at| at.time);
                unnamed.insert(role.clone(), Vec::from_iter(times));
            }
        }
        let recorded = evidence.recorded.clone();
        let unrecorded = evidence.unrecorded().filter(|_| names.may_be_admin);
        if named.is_empty() && unnamed.is_empty() && unrecorded.is_none() {
            return Ok(Vec::new());
        }
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let find = move || {
            let roles = AppRolePaths::read(&*view)?;
            let mut items = Vec::new();
            for id in scan_table::<AppRoleSecretId>(&*view) {
                let id = id?;
                let Some(role) = roles.of_usable(&id, now) else { continue };
                let accessor = id.grant.accessor;
                let at = id.grant.created_at;
                let is_near = |time: &Timestamp| time.since(at).max(at.since(*time)) <= WRITE_DELAY_MAX;
                let is_certain = named.get(&accessor.to_string()).copied();
                let verdict = if is_certain == Some(false) {
                    (State::Unverified, Step::Manual, DOUBTFUL)
                } else if is_certain.is_some() {
                    let command = Command::RemoveSecretId(RemoveSecretId { role: id.grant.role, accessor });
                    (State::Current, Step::Revoke(Box::new(command)), SECRET_ID)
                } else if unnamed.get(&role.to_lowercase()).is_some_and(|times| times.iter().any(is_near)) {
                    (State::Unverified, Step::Manual, UNNAMED_SECRET_ID)
                } else if unrecorded.as_ref().is_some_and(|period| period.contains(&at))
                    && !has_creator(&recorded, &Credential::SecretId(accessor.to_string()))
                {
                    (State::Unverified, Step::Manual, UNTRACED)
                } else {
                    continue;
                };
                let place = Place::SecretId(accessor.to_string());
                let kind = format!("secret ID of {role}");
                items.push(Item::new(place, kind, at, verdict));
            }
            Ok(items)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }
}

/// An unreadable row names no creator, so that the credential is listed.
fn has_creator(recorded: &Recorded, credential: &Credential) -> bool {
    recorded.credential(credential).is_ok_and(|history| !history.writes.is_empty())
}

/// Returns the valid token with this name or accessor, unless it is newer than the record of its creation.
pub(super) fn live_token(
    rows: &dyn Rows,
    name: &str,
    at: Timestamp,
    now: Timestamp,
) -> Result<Option<Bearer>, StateFault> {
    let service =
        Accessor::parse(name).map(|accessor| service_token_live(rows, &accessor, now)).transpose()?;
    if let Some(token) = service.flatten() {
        return Ok(Some(Bearer::Service(Box::new(token))));
    }
    let named = TokenName::parse(name).ok().map(|name| tokens::get(rows, &name)).transpose()?.flatten();
    let named = named.filter(|token| token.is_live(now) && token.created_at <= at.plus(WRITE_DELAY_MAX));
    Ok(named.map(|token| Bearer::Named(Box::new(token))))
}

/// Returns the names and accessors of a token and its ancestors, the oldest last.
fn chain_names(rows: &dyn Rows, token: Bearer) -> Result<Vec<String>, StateFault> {
    let parent = if let Bearer::Service(token) = &token { token.grant.parent } else { None };
    let names =
        [token].into_iter().chain(ancestors(rows, parent)?.into_iter().flatten()).map(
            |bearer| match bearer {
                Bearer::Named(token) => token.name.to_string(),
                Bearer::Service(token) => token.grant.accessor.to_string(),
            },
        );
    Ok(names.collect())
}
