//! Batch tokens: stored tokens with the restrictions that Vault's clients expect.

use hyperion_vault_core::auth::TokenType;
use hyperion_vault_core::policy::ADMIN_ROLE;
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::Bearer;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::RequestedLimits;

use super::{ServiceTokens, TokenRef};
use crate::error::AppError;

pub(super) const REVOKE: &str = "be revoked by their holders; an admin can use `hyperion-vault token revoke`";

fn refusal(action: &str) -> AppError {
    AppError::Invalid(format!("batch tokens cannot {action}"))
}

/// Fails for a batch token. `action` completes "batch tokens cannot".
pub(super) fn refuse(token: &Bearer, action: &str) -> Result<(), AppError> {
    if matches!(token, Bearer::Service(token) if token.grant.is_batch()) {
        Err(refusal(action))
    } else {
        Ok(())
    }
}

impl ServiceTokens {
    /// Fails with [`AppError::Invalid`] for a valid batch token.
    pub fn refuse_batch(&self, token: &TokenRef<'_>, action: &str) -> Result<(), AppError> {
        self.find(token)?.map_or(Ok(()), |token| refuse(&token, action))
    }

    /// Gives the grant of a created token its type.
    pub(super) async fn with_type(
        &self,
        grant: TokenGrant,
        kind: TokenType,
        requested: RequestedLimits,
    ) -> Result<TokenGrant, AppError> {
        if kind == TokenType::Service {
            return Ok(grant);
        }
        let is_root =
            grant.policies.contains_root() || grant.roles.iter().any(|role| role.as_str() == ADMIN_ROLE);
        let conflicts = [
            (is_root, "be root tokens"),
            (grant.chosen_id.is_some(), "have \"id\" set"),
            (requested.period > Some(Seconds::ZERO), "have \"period\" set"),
            (requested.explicit_max_ttl > Some(Seconds::ZERO), "have \"explicit_max_ttl\" set"),
            (requested.uses_max > Some(0), "have \"num_uses\" set"),
        ];
        if let Some((_, action)) = conflicts.into_iter().find(|(applies, _)| *applies) {
            return Err(refusal(action));
        }
        Ok(grant.into_batch())
    }
}
