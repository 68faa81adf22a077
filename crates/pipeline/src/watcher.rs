//! Authenticates a watch, which outlives its request and is checked again before each event.

use std::sync::Arc;

use hyperion_vault_app::access::authentication::Reader;
use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::watch::Authenticate;
use hyperion_vault_core::policy::{Principal, Watcher};

use crate::call::Call;
use crate::error::RequestError;
use crate::token::PresentedToken;

impl Call {
    /// Admits the client as a reader, and returns a function that authenticates it against later states. Unlike in a
    /// read, a token must be valid even if the address alone is sufficient.
    pub fn watcher(&mut self, mounts: &Arc<SecretMounts>) -> Result<Authenticate, RequestError> {
        let is_by_address = matches!(self.reader()?, Reader::Address(_));
        // Locked-out addresses get this far, and `optional_principal` keeps them from guessing tokens.
        if is_by_address && self.has_token() && self.optional_principal()?.is_none() {
            let detail = "invalid token for a watch";
            return Err(AppError::Unauthenticated { detail, token: TokenProblem::Invalid }.into());
        }
        let guard = Arc::clone(&self.guard);
        let mounts = Arc::clone(mounts);
        let token = self.token().map(PresentedToken::new);
        let client = self.client;
        let mount = self.mount.clone();
        let allows_tokenless = mount.is_built_in() && guard.access.allows_tokenless_read(client);
        Ok(Box::new(move || {
            let protection = if allows_tokenless { guard.access.protection() } else { Ok(None) };
            let Some(token) = &token else {
                return Ok(Watcher { principal: None, reads_by_address: protection? });
            };
            let mut principal = guard.access.reauthenticate(token, client)?;
            if let Some(path) = mount.additional_path() {
                // Policies refer to the path, at which there may now be another mount.
                let current = mounts.select(&principal, path)?;
                if current.id() != mount.id() {
                    return Err(AppError::NO_SUCH_MOUNT);
                }
                principal = Principal { mount: current, ..principal };
            }
            // What the token allows is known even if the protection is not.
            Ok(Watcher { principal: Some(principal), reads_by_address: protection.unwrap_or_default() })
        }))
    }
}
