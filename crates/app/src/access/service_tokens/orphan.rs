//! Revokes a token without its descendants.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::limits::COMMAND_ITEMS_MAX;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::service_token::{Accessor, TokenParent};
use hyperion_vault_core::state::command::{OrphanTokens, OrphanedToken};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Bearer, Command};

use super::{OnShares, SESSION_PATH, ServiceTokens, TokenRef};
use crate::error::AppError;

impl ServiceTokens {
    /// Detaches the token's children, then revokes it. Its web UI sessions and batch tokens end with it, and so does a
    /// child that has lost rights, or is created or renewed meanwhile.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the token is not valid.
    pub async fn revoke_orphan(
        &self,
        permit: &Permit<call::RevokeOrphan<'_>>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let token = TokenRef::Token(permit.target().as_bytes());
        self.refuse_batch(&token, super::batch::REVOKE)?;
        let parent = match self.find(&token)? {
            Some(Bearer::Named(token)) => TokenParent::Named(token.fingerprint),
            Some(Bearer::Service(token)) => TokenParent::Service(token.grant.accessor),
            None => return Err(AppError::Invalid("token to revoke not found".to_owned())),
        };
        let mut last = None;
        loop {
            let view = self.replica.view();
            let children = service_tokens::children(&*view, parent, last.as_ref(), COMMAND_ITEMS_MAX)?;
            drop(view);
            let Some(end) = children.last() else { break };
            last = Some(*end);
            let tokens = children.iter().filter_map(|child| self.orphaned(*child).transpose());
            let tokens = tokens.collect::<Result<_, _>>()?;
            self.replica.change(Command::OrphanTokens(OrphanTokens { tokens }), audit).await?;
        }
        self.revoke_token(&token, OnShares::End, audit).await.map(drop)
    }

    fn orphaned(&self, accessor: Accessor) -> Result<Option<OrphanedToken>, AppError> {
        let Some(Bearer::Service(mut token)) = self.find(&TokenRef::Accessor(accessor))? else {
            return Ok(None);
        };
        if token.grant.path.as_str() == SESSION_PATH || token.grant.is_batch() {
            return Ok(None);
        }
        // Without its parent, it would get back the rights that it has lost.
        if !self.held_by(&token)?.are_as_issued(&token.grant) {
            return Ok(None);
        }
        token.grant.parent = None;
        let mac = self.grants.mac(&token.grant.mac_input()?)?;
        Ok(Some(OrphanedToken { accessor, replaces: token.mac, mac }))
    }
}
