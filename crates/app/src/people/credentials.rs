//! Finds the tokens, secret IDs and second factors that a person created for others, and that outlive the person's logins.

use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::command::{RemoveSecretId, RevokeServiceToken, RevokeToken};
use hyperion_vault_core::state::table::{secret_ids, tokens};
use hyperion_vault_core::state::{
    Bearer, Command, Rows, StateFault, ancestors, find_bearer, service_token_live,
};
use hyperion_vault_core::time::Timestamp;

use super::evidence::Evidence;
use super::exposure::{Item, Place, State, Step, WRITE_DELAY_MAX};
use super::{Names, People};
use crate::access_review::scan;
use crate::app_role_paths::AppRolePaths;
use crate::error::AppError;

const TOKEN: &str = "A service that uses it needs a new one. Its child tokens and leases end with it.";
const OWN_TOKEN: &str = "Your own token depends on it. Revoke it with another token.";
const SECRET_ID: &str = "A service that uses it needs a new one. Tokens from its earlier logins stay valid.";
const UNNAMED_SECRET_ID: &str =
    "They created a secret ID for this role at about that time, but its audit record has no accessor.";

const SECOND_FACTOR: &str = "They generated its key. Its owner should replace it, or an admin reset it.";

impl People {
    pub(super) async fn created_factors(&self, names: &Names) -> Result<Vec<Item>, AppError> {
        let found = self.identities.factors_generated_by(names.entities.clone()).await?;
        let items = found.into_iter().map(|(entity, at)| Item {
            place: Place::SecondFactor(entity.id.to_string()),
            kind: format!("second factor of {}", entity.name),
            keys: Vec::new(),
            at,
            state: State::Current,
            advice: SECOND_FACTOR,
            step: Step::Manual,
        });
        Ok(items.collect())
    }

    pub(super) fn created_tokens(
        &self,
        caller: &Principal,
        evidence: &Evidence,
    ) -> Result<Vec<Item>, AppError> {
        let view = self.replica.view();
        let (now, own, mut items) = (self.replica.now(&view)?, chain_names(&*view, caller)?, Vec::new());
        for (name, (at, _)) in &evidence.tokens {
            let named =
                TokenName::parse(name).ok().map(|name| tokens::get(&*view, &name)).transpose()?.flatten();
            let named =
                named.filter(|token| token.is_live(now) && token.created_at <= at.plus(WRITE_DELAY_MAX));
            let service = Accessor::parse(name)
                .map(|accessor| service_token_live(&*view, &accessor, now))
                .transpose()?;
            let (kind, command) = match (service.flatten(), named) {
                (Some(token), _) => (
                    "service token",
                    Command::RevokeServiceToken(RevokeServiceToken { accessor: token.grant.accessor }),
                ),
                (None, Some(token)) => {
                    ("named token", Command::RevokeToken(RevokeToken { name: token.name }))
                }
                (None, None) => continue,
            };
            let (step, advice) = if own.contains(name) {
                (Step::Manual, OWN_TOKEN)
            } else {
                (Step::Revoke(Box::new(command)), TOKEN)
            };
            let (place, kind) = (Place::Token(name.clone()), kind.to_owned());
            items.push(Item { place, kind, keys: Vec::new(), at: *at, state: State::Current, advice, step });
        }
        Ok(items)
    }

    pub(super) async fn created_secret_ids(&self, evidence: &Evidence) -> Result<Vec<Item>, AppError> {
        let (named, unnamed) = (evidence.secret_ids.clone(), evidence.unnamed_secret_ids.clone());
        if named.is_empty() && unnamed.is_empty() {
            return Ok(Vec::new());
        }
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let find = move || {
            let (roles, mut items) = (AppRolePaths::read(&*view)?, Vec::new());
            scan(
                usize::MAX,
                |last, limit| secret_ids::page_all(&*view, last, limit),
                |id| {
                    let Some(role) = roles.of_usable(&id, now) else { return Ok(()) };
                    let (accessor, at) = (id.grant.accessor, id.grant.created_at);
                    let is_near = |time: &Timestamp| time.since(at).max(at.since(*time)) <= WRITE_DELAY_MAX;
                    let (state, step, advice) = if named.contains(&accessor.to_string()) {
                        let command =
                            Command::RemoveSecretId(RemoveSecretId { role: id.grant.role, accessor });
                        (State::Current, Step::Revoke(Box::new(command)), SECRET_ID)
                    } else if unnamed.get(&role.to_lowercase()).is_some_and(|times| times.iter().any(is_near))
                    {
                        (State::Unverified, Step::Manual, UNNAMED_SECRET_ID)
                    } else {
                        return Ok(());
                    };
                    let (place, kind) =
                        (Place::SecretId(accessor.to_string()), format!("secret ID of {role}"));
                    items.push(Item { place, kind, keys: Vec::new(), at, state, advice, step });
                    Ok(())
                },
            )?;
            Ok(items)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }
}

/// Returns the names and accessors of the caller's token and its ancestors.
fn chain_names(rows: &dyn Rows, caller: &Principal) -> Result<Vec<String>, StateFault> {
    let own = find_bearer(rows, &caller.fingerprint)?;
    let parent = if let Some(Bearer::Service(token)) = &own { token.grant.parent } else { None };
    let names = ancestors(rows, parent)?.into_iter().flatten().chain(own).map(|bearer| match bearer {
        Bearer::Named(token) => token.name.to_string(),
        Bearer::Service(token) => token.grant.accessor.to_string(),
    });
    Ok(names.collect())
}
