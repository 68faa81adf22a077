//! Looks up and revokes a token by its value, which is all that someone has who finds a leaked one.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::state::command::{RevokeServiceToken, RevokeToken, TakeOneTime};
use hyperion_vault_core::state::{Bearer, Command, Refusal};

use super::Tokens;
use crate::error::AppError;
use crate::state::credential_values::{self, Credential};
use crate::state::replica::ChangeError;

const NOT_VALID: AppError = AppError::NotFound(
    "this is not a valid token: it has already been revoked or used, has expired, or is not a token of this vault",
);

impl Tokens {
    /// Finds a token of any kind, a wrapping token, or a share or invitation by its code or link.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if it has ended or never existed.
    pub fn look_up_value(
        &self,
        _: AdminPermit,
        value: &str,
        audit: &mut AuditContext,
    ) -> Result<Credential, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let found = credential_values::find(&view, now, value.trim())?.ok_or(NOT_VALID)?;
        audit.set_name(&match &found {
            Credential::Token(Bearer::Named(token)) => token.name.to_string(),
            Credential::Token(Bearer::Service(token)) => token.grant.accessor.to_string(),
            Credential::OneTime(row) => row.accessor.to_string(),
        });
        Ok(found)
    }

    /// Revokes what [`Tokens::look_up_value`] finds, and its descendants.
    pub async fn revoke_value(
        &self,
        permit: AdminPermit,
        value: &str,
        audit: &mut AuditContext,
    ) -> Result<Credential, AppError> {
        let _lock = self.replica.lock_grants().await;
        let found = self.look_up_value(permit, value, audit)?;
        let command = match &found {
            Credential::Token(Bearer::Named(token)) => {
                Command::RevokeToken(RevokeToken { name: token.name.clone() })
            }
            Credential::Token(Bearer::Service(token)) => {
                Command::RevokeServiceToken(RevokeServiceToken::new(token.grant.accessor))
            }
            Credential::OneTime(row) => Command::TakeOneTime(TakeOneTime { fingerprint: row.fingerprint }),
        };
        match self.replica.change(command, audit).await {
            Ok(_) => Ok(found),
            Err(ChangeError::Refused(Refusal::TokenNotFound | Refusal::OneTimeGone)) => Err(NOT_VALID),
            Err(other) => Err(other.into()),
        }
    }
}
