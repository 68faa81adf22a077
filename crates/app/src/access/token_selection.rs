//! Finds service tokens by a condition, and revokes them together.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenGrant};
use hyperion_vault_core::state::command::RevokeServiceToken;
use hyperion_vault_core::state::held::Item;
use hyperion_vault_core::state::table::{leases, meta};
use hyperion_vault_core::state::{Bearer, Command, OWNERS_SINCE, Refusal, ancestors};

use crate::error::AppError;
use crate::limits::removal;
use crate::state::replica::{ChangeError, Replica};
use crate::state::scan::scan_table;

/// Unexpired tokens that meet a condition, and their descendants.
#[derive(Default)]
pub struct TokenSelection {
    pub accessors: Vec<Accessor>,
    /// The number of leases that end with them.
    pub leases: usize,
}

impl TokenSelection {
    /// Scans all service tokens.
    pub async fn find(
        replica: &Replica,
        is_selected: impl Fn(&TokenGrant) -> bool + Send + 'static,
    ) -> Result<TokenSelection, AppError> {
        let view = replica.view();
        let now = replica.now(&view)?;
        let find = move || {
            let mut found = TokenSelection::default();
            for token in scan_table::<ServiceToken>(&*view) {
                let token = token?;
                let accessor = token.grant.accessor;
                let fingerprint = token.grant.fingerprint;
                let Some(mut chain) = ancestors(&*view, token.grant.parent)? else { continue };
                chain.push(Bearer::Service(Box::new(token)));
                if chain.iter().all(|bearer| bearer.is_live(now))
                    && chain
                        .iter()
                        .any(|bearer| matches!(bearer, Bearer::Service(each) if is_selected(&each.grant)))
                {
                    found.accessors.push(accessor);
                    found.leases += leases::count_owned(&*view, &fingerprint)?;
                }
            }
            Ok(found)
        };
        tokio::task::spawn_blocking(find).await.map_err(AppError::internal)?
    }

    pub async fn revoke(&self, replica: &Arc<Replica>, audit: &mut AuditContext) -> Result<(), AppError> {
        let has_batches = meta::feature_level(&*replica.view())? >= OWNERS_SINCE;
        if has_batches {
            for batch in self.accessors.chunks(COMMAND_ITEMS_MAX) {
                let items: Vec<_> = batch.iter().copied().map(Item::Token).collect();
                removal::remove(replica, &items, audit).await?;
            }
            return Ok(());
        }
        for &accessor in &self.accessors {
            let _lock = replica.lock_grants().await;
            audit.continue_change();
            match replica.change(Command::RevokeServiceToken(RevokeServiceToken { accessor }), audit).await {
                // A child token ends with its parent.
                Ok(_) | Err(ChangeError::Refused(Refusal::TokenNotFound)) => {}
                Err(other) => return Err(other.into()),
            }
        }
        Ok(())
    }
}
