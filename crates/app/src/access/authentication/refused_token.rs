//! Names a refused token in the audit record, so that an operator can find the client that still uses it.

use hyperion_vault_audit::{AuditContext, Claimant};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Bearer, StateFault, find_bearer};

use super::{Authenticator, PresentedToken};

impl Authenticator {
    /// The token does not become the actor, because reviews would take that for a use. A token whose row is gone has no name.
    pub(super) fn audit_refused(
        &self,
        token: &PresentedToken,
        audit: &mut AuditContext,
    ) -> Result<(), StateFault> {
        let view = self.replica.view();
        let fingerprint = service_tokens::resolve(&*view, token.fingerprint())?;
        let (login, entity) = match find_bearer(&*view, &fingerprint)? {
            Some(Bearer::Named(token)) => (token.name.to_string(), None),
            Some(Bearer::Service(token)) => (token.grant.accessor.to_string(), token.grant.entity),
            None => return Ok(()),
        };
        audit.set_claimant(Claimant { login, entity_id: entity.map(|id| id.to_string()), is_token: true });
        Ok(())
    }
}
