//! Visits the records that can hold a role or a policy. Rows are not verified, and tokens that have ended are skipped.

use hyperion_vault_core::identity::{Identity, StoredIdentity};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::sealed::AsStored;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::token_index::{TokenGroup, TokenGroups};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::Token;

use super::scan::{Extent, PAGE_ROWS, visit_table};
use crate::error::AppError;
use crate::ports::View;

pub enum Holder<'a> {
    Identity(&'a Identity),
    Setting(&'a StoredSetting),
    Token(&'a Token),
    ServiceToken(&'a ServiceToken),
}

/// Decides which holders a message names, if it has room for only a few. Tokens always come last.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Order {
    IdentitiesFirst,
    SettingsFirst,
}

/// Skips the service tokens that have no role.
pub async fn visit_all(
    view: &View,
    now: Timestamp,
    order: Order,
    visit: &mut (dyn FnMut(Holder<'_>) + Send),
) -> Result<(), AppError> {
    visit_up_to(view, now, order, usize::MAX, &|roles, _| !roles.is_empty(), visit).await.map(drop)
}

/// Examines up to `rows_max` rows of each table, and all named tokens, whose number is limited. Service tokens are
/// examined only if their roles and policies pass `is_sought`.
pub(crate) async fn visit_up_to(
    view: &View,
    now: Timestamp,
    order: Order,
    rows_max: usize,
    is_sought: &(dyn Fn(&[RoleName], &PolicyNames) -> bool + Sync),
    visit: &mut (dyn FnMut(Holder<'_>) + Send),
) -> Result<Extent, AppError> {
    let accessors: Vec<_> = TokenGroups::read(&**view)?
        .iter()
        .filter(|group| is_sought(&group.profile.roles, &group.profile.policies))
        .flat_map(TokenGroup::accessors)
        .collect();
    let mut extents = Vec::from_iter((accessors.len() > rows_max).then_some(Extent::Truncated));
    for is_settings in [order == Order::SettingsFirst, order == Order::IdentitiesFirst] {
        extents.push(if is_settings {
            visit_table(view, rows_max, |row: StoredSetting| visit(Holder::Setting(&row))).await?
        } else {
            visit_table(view, rows_max, |row: StoredIdentity| visit(Holder::Identity(&row.identity))).await?
        });
    }
    let named = |token: Token| {
        if token.is_live(now) {
            visit(Holder::Token(&token));
        }
    };
    extents.push(visit_table(view, usize::MAX, named).await?);
    for (visited, accessor) in accessors.iter().take(rows_max).enumerate() {
        if visited % PAGE_ROWS == PAGE_ROWS - 1 {
            tokio::task::yield_now().await;
        }
        if let Some(token) = service_tokens::get(&AsStored(&**view), accessor)?.filter(|it| it.is_live(now)) {
            visit(Holder::ServiceToken(&token));
        }
    }
    Ok(if extents.contains(&Extent::Truncated) { Extent::Truncated } else { Extent::Complete })
}

/// Returns the lasting roles of a record, and those of the grants that may still be running.
#[must_use]
pub fn referenced_roles(identity: &Identity, now: Timestamp) -> Vec<RoleName> {
    let open = identity.temporary_grants().iter().filter(|grant| !grant.is_ended && now < grant.ends_at);
    let mut roles = Vec::from_iter(identity.roles().iter().chain(open.map(|grant| &grant.role)).cloned());
    roles.sort_unstable();
    roles.dedup();
    roles
}
