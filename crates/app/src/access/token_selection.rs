//! Finds service tokens by a condition, and revokes them together.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::service_token::{Accessor, TokenParent};
use hyperion_vault_core::state::held::Item;
use hyperion_vault_core::state::service_token_live;
use hyperion_vault_core::state::table::leases;
use hyperion_vault_core::state::token_index::{TokenGroup, TokenGroups, TokenProfile};

use crate::error::AppError;
use crate::limits::removal;
use crate::state::replica::Replica;

/// Unexpired tokens that meet a condition, and their descendants.
#[derive(Default)]
pub struct TokenSelection {
    pub accessors: Vec<Accessor>,
    /// The number of leases that end with them.
    pub leases: usize,
}

impl TokenSelection {
    pub async fn find(
        replica: &Replica,
        is_selected: impl Fn(&TokenProfile) -> bool + Send + 'static,
    ) -> Result<TokenSelection, AppError> {
        TokenSelection::among(replica, |groups| {
            groups.with_descendants(is_selected).flat_map(TokenGroup::accessors).collect()
        })
        .await
    }

    pub async fn of(replica: &Replica, accessors: BTreeSet<Accessor>) -> Result<TokenSelection, AppError> {
        TokenSelection::among(replica, move |groups| {
            let is_child = |token: &TokenProfile| {
                matches!(token.parent, Some(TokenParent::Service(parent)) if accessors.contains(&parent))
            };
            let descendants = groups.with_descendants(is_child).flat_map(TokenGroup::accessors);
            descendants.chain(accessors.iter().copied()).collect()
        })
        .await
    }

    async fn among(
        replica: &Replica,
        candidates: impl FnOnce(&TokenGroups) -> BTreeSet<Accessor> + Send + 'static,
    ) -> Result<TokenSelection, AppError> {
        let view = replica.view();
        let now = replica.now(&view)?;
        let find = move || {
            let mut found = TokenSelection::default();
            for accessor in candidates(&TokenGroups::read(&*view)?) {
                if let Some(token) = service_token_live(&*view, &accessor, now)? {
                    found.accessors.push(accessor);
                    found.leases += leases::count_owned(&*view, &token.grant.fingerprint)?;
                }
            }
            Ok(found)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }

    pub async fn revoke(&self, replica: &Arc<Replica>, audit: &mut AuditContext) -> Result<(), AppError> {
        for batch in self.accessors.chunks(COMMAND_ITEMS_MAX) {
            let items: Vec<_> = batch.iter().copied().map(Item::Token).collect();
            removal::remove(replica, &items, audit).await?;
        }
        Ok(())
    }
}
