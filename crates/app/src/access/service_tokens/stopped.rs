//! Words the warning for a write that has made running tokens unrenewable.

use hyperion_vault_core::auth::{AuthName, TokenRole};
use hyperion_vault_core::service_token::{Accessor, TokenGrant};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::token_index::{TokenGroup, TokenGroups, TokenProfile};

use super::ServiceTokens;
use super::renew::token_role_refusal;
use crate::access::auth_mounts::TOKEN_MOUNT;
use crate::cluster_settings::auth_name;
use crate::error::AppError;
use crate::state::replica::Replica;

/// Tokens with one profile have the same rights and holder, so a few of them stand for all.
const TOKENS_PER_PROFILE_MAX: usize = 32;
const TOKENS_MAX: usize = 20_000;
/// Other tasks get to run after this many tokens.
const TOKENS_PER_YIELD: usize = 64;
const UNKNOWN: &str =
    "this change may stop the renewal of running tokens, because not all of them could be checked";

/// Returns why a token, which could be renewed before the write, no longer can.
type Check<'a> = &'a (dyn Fn(&TokenGrant) -> Result<Option<String>, AppError> + Sync);

/// Checks the selected tokens and their descendants. The write has succeeded, so a failure is only a warning too.
pub(crate) async fn warn_of_stopped_renewals(
    replica: &Replica,
    is_selected: &(dyn Fn(&TokenProfile) -> bool + Sync),
    check: Check<'_>,
) -> Option<String> {
    first_warning(replica, is_selected, check).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot tell whether a change stops renewals");
        Some(UNKNOWN.to_owned())
    })
}

async fn first_warning(
    replica: &Replica,
    is_selected: &(dyn Fn(&TokenProfile) -> bool + Sync),
    check: Check<'_>,
) -> Result<Option<String>, AppError> {
    let view = replica.view();
    let now = replica.now(&view)?;
    let accessors = sample(&TokenGroups::read(&*view)?, is_selected);
    for batch in accessors.chunks(TOKENS_PER_YIELD) {
        for accessor in batch {
            let Some(token) = service_tokens::get(&*view, accessor)? else { continue };
            if token.is_live(now)
                && token.grant.is_renewable
                && let Some(reason) = check(&token.grant)?
            {
                return Ok(Some(format!(
                    "this change stops the renewal of running tokens: {reason}. Their clients must log in again, and \
                     their leases end when they expire. Undoing the change makes them renewable"
                )));
            }
        }
        tokio::task::yield_now().await;
    }
    Ok((accessors.len() >= TOKENS_MAX).then(|| UNKNOWN.to_owned()))
}

fn sample(groups: &TokenGroups, is_selected: &dyn Fn(&TokenProfile) -> bool) -> Vec<Accessor> {
    groups.with_descendants(is_selected).flat_map(of_all_ages).take(TOKENS_MAX).collect()
}

/// Begins with the newest token, which is the most likely to be live.
fn of_all_ages(group: &TokenGroup) -> impl Iterator<Item = Accessor> {
    let step = group.accessors().len().div_ceil(TOKENS_PER_PROFILE_MAX).max(1);
    group.accessors().rev().step_by(step)
}

impl ServiceTokens {
    /// Returns the role to pass to [`ServiceTokens::stopped_renewals`] later. An unreadable one renews no token.
    #[must_use]
    pub fn token_role(&self, name: &AuthName) -> Option<TokenRole> {
        self.settings.find(&auth_name(TOKEN_MOUNT).ok()?, name).ok()?
    }

    /// Returns a warning if a token role, which was `old`, has just stopped the renewal of a running token by its change or
    /// deletion.
    pub async fn stopped_renewals(&self, name: &AuthName, old: &TokenRole) -> Option<String> {
        let new = self.token_role(name);
        let path = format!("auth/{TOKEN_MOUNT}/create/{name}");
        let has_role = |token: &TokenProfile| token.path.as_str().starts_with(&path);
        let check = |grant: &TokenGrant| {
            let was_renewable =
                grant.token_role.as_ref() == Some(name) && token_role_refusal(Some(old), grant).is_none();
            Ok(token_role_refusal(new.as_ref(), grant).filter(|_| was_renewable))
        };
        if new.as_ref() == Some(old) {
            None
        } else {
            warn_of_stopped_renewals(&self.replica, &has_role, &check).await
        }
    }
}
