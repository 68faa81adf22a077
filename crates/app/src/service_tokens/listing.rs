//! Admin listing of service tokens. Paginated, because there may be a million.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::command::RevokeServiceToken;
use hyperion_vault_core::state::table::{access_counts, service_tokens};
use hyperion_vault_core::state::{Bearer, Command};

use super::{ServiceTokens, TokenRef};
use crate::error::AppError;

/// One page of valid tokens.
pub struct ListedTokens {
    /// Sorted by accessor.
    pub tokens: Vec<ServiceToken>,
    /// Cursor for the next page, or `None` on the last page.
    pub after: Option<Accessor>,
}

impl ServiceTokens {
    /// Returns the number of stored tokens, including invalid ones that have not been removed yet.
    pub fn count(&self, _: AdminPermit) -> Result<u64, AppError> {
        Ok(access_counts::get(&*self.replica.view())?.service_tokens)
    }

    /// Scans up to `limit` tokens after the cursor and returns the valid ones. A short or empty page is not necessarily
    /// the last.
    pub fn list(
        &self,
        _: AdminPermit,
        after: Option<Accessor>,
        limit: usize,
    ) -> Result<ListedTokens, AppError> {
        let page = service_tokens::page(&*self.replica.view(), after.as_ref(), limit)?;
        let after = page.last().filter(|_| page.len() == limit).map(|last| last.grant.accessor);
        let mut tokens = Vec::with_capacity(page.len());
        for token in page {
            if let Some(Bearer::Service(token)) = self.find(&TokenRef::Accessor(token.grant.accessor))? {
                tokens.push(*token);
            }
        }
        Ok(ListedTokens { tokens, after })
    }

    /// Revokes a token and its descendants, even if its row was altered.
    pub async fn revoke_listed(
        &self,
        _: AdminPermit,
        accessor: Accessor,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_grants().await;
        let command = Command::RevokeServiceToken(RevokeServiceToken { accessor });
        self.replica.change(command, audit).await?;
        Ok(())
    }
}
