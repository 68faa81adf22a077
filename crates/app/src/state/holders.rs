//! Visits the records that can hold a role or a policy. Rows are not verified, and tokens that have ended are skipped.

use hyperion_vault_core::identity::{Identity, StoredIdentity};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::project::Project;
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

impl Holder<'_> {
    pub(crate) fn created_at(&self) -> Timestamp {
        match self {
            Holder::Identity(identity) => identity.created_at,
            Holder::Setting(row) => row.created_at,
            Holder::Token(token) => token.created_at,
            Holder::ServiceToken(token) => token.grant.created_at,
        }
    }
}

/// Decides which holders a message names, if it has room for only a few. Tokens always come last.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Order {
    IdentitiesFirst,
    SettingsFirst,
}

/// Examines up to `rows_max` settings and identities each, and all named tokens, whose number is limited.
pub async fn visit_configured(
    view: &View,
    now: Timestamp,
    order: Order,
    rows_max: usize,
    visit: &mut (dyn FnMut(Holder<'_>) + Send),
) -> Result<Extent, AppError> {
    let mut extents = Vec::new();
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
    Ok(if extents.contains(&Extent::Truncated) { Extent::Truncated } else { Extent::Complete })
}

/// Also examines up to `rows_max` service tokens whose roles and policies pass `is_sought`.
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
    let extent = visit_configured(view, now, order, rows_max, &mut *visit).await?;
    for (visited, accessor) in accessors.iter().take(rows_max).enumerate() {
        if visited % PAGE_ROWS == PAGE_ROWS - 1 {
            tokio::task::yield_now().await;
        }
        if let Some(token) = service_tokens::get(&AsStored(&**view), accessor)?.filter(|it| it.is_live(now)) {
            visit(Holder::ServiceToken(&token));
        }
    }
    Ok(if accessors.len() > rows_max { Extent::Truncated } else { extent })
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

/// Whether the project lists this entity or group, or one that was merged into it.
#[must_use]
pub fn is_owner(project: &Project, identity: &Identity) -> bool {
    identity.merged.iter().chain([&identity.id]).any(|id| project.owners.contains(&(identity.kind, *id)))
}
