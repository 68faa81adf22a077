//! Authorizes reads by client address (`VAULT_ALLOWED_IPS`) and, if configured, by token.

use std::net::IpAddr;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{
    Action, Denied, Operation, Principal, SecretPermit, permit_tokenless_read,
};

use super::{Authenticator, PresentedToken, ReadAuth, TokenError};
use crate::error::AppError;
use crate::state::replica::request;

/// The audit `detail` for a rejected client address.
const ADDRESS_NOT_ALLOWED: &str = "address not allowed";

/// A client that is allowed to read secrets.
pub enum Reader {
    /// Authorized by address alone. May read any secret of the built-in mount, unless it presented a token that
    /// must have the response wrapped.
    Address(Option<Box<Principal>>),
    /// Limited to the token's permissions.
    Token(Box<Principal>),
}

impl Reader {
    /// # Errors
    /// [`AppError::Denied`] if the token may not read the secret.
    pub fn permit(&self, name: &SecretName) -> Result<SecretPermit, AppError> {
        match self {
            Reader::Address(presented) => {
                match presented
                    .as_ref()
                    .and_then(|principal| principal.wrapping_denial(Operation::Read, name))
                {
                    Some(denied) => Err(denied.into()),
                    None => Ok(permit_tokenless_read(name)?),
                }
            }
            Reader::Token(principal) => {
                let permit = principal.authorize(Action::Read, name)?;
                if principal.reads_temporarily(name) {
                    request::note_temporary_read();
                }
                Ok(permit)
            }
        }
    }
}

impl Authenticator {
    /// Returns whether `client` may read without a token.
    #[must_use]
    pub fn allows_tokenless_read(&self, client: IpAddr) -> bool {
        self.read_auth == ReadAuth::None && self.readers.permits(client)
    }

    /// Returns whether any address may read current secret values without a token.
    #[must_use]
    pub fn reads_without_token(&self) -> bool {
        self.read_auth == ReadAuth::None && !self.readers.is_empty()
    }

    /// Returns whether `client` is on the read allowlist. A token may still be required.
    #[must_use]
    pub fn reads_from(&self, client: IpAddr) -> bool {
        self.readers.permits(client)
    }

    /// Checks the client's address, and its token if reads require one.
    ///
    /// # Errors
    /// [`AppError::ReaderDenied`] if the address is not allowed, or [`AppError::Denied`] if such a client has a valid
    /// token. See [`Authenticator::authenticate`] for token errors.
    pub fn admit_reader(
        &self,
        token: Option<&PresentedToken>,
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<Reader, AppError> {
        if !self.readers.permits(client) {
            audit.detail(ADDRESS_NOT_ALLOWED);
            let is_known = self.record_optional_actor(token, client, audit)?.is_some();
            // A request with a valid token does not count towards a lockout.
            return Err(if is_known { reads_denied(client) } else { AppError::ReaderDenied(client) });
        }
        match self.read_auth {
            ReadAuth::Token => Ok(Reader::Token(Box::new(self.authenticate(token, client, audit)?))),
            ReadAuth::None => {
                Ok(Reader::Address(self.record_optional_actor(token, client, audit)?.map(Box::new)))
            }
        }
    }

    /// Records an optional token as the audit actor. Returns its holder if the token could be verified.
    fn record_optional_actor(
        &self,
        token: Option<&PresentedToken>,
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<Option<Principal>, AppError> {
        match token.map(|token| self.principal(token, client)) {
            Some(Ok(principal)) => {
                audit.caller(&principal);
                Ok(Some(principal))
            }
            Some(Err(TokenError::Unchecked(error))) if !error.is_unavailability() => Err(error),
            _ => Ok(None),
        }
    }

    /// Checks the address of an authenticated client. Fails with [`AppError::Denied`], which does not count towards a
    /// lockout.
    pub fn check_reader_address(&self, client: IpAddr, audit: &mut AuditContext) -> Result<(), AppError> {
        check_reader(&self.readers, client, audit)
    }

    /// Checks that `client` may scrape metrics.
    pub fn check_scraper(&self, client: IpAddr, audit: &mut AuditContext) -> Result<(), AppError> {
        if self.scrapers.permits(client) {
            return Ok(());
        }
        audit.detail(ADDRESS_NOT_ALLOWED);
        Err(Denied::Address { reason: "metrics are not allowed from this address", client }.into())
    }
}

/// See [`Authenticator::check_reader_address`].
pub(crate) fn check_reader(
    readers: &Allowlist,
    client: IpAddr,
    audit: &mut AuditContext,
) -> Result<(), AppError> {
    if readers.permits(client) {
        return Ok(());
    }
    audit.detail(ADDRESS_NOT_ALLOWED);
    Err(reads_denied(client))
}

fn reads_denied(client: IpAddr) -> AppError {
    Denied::Address { reason: "reads are not allowed from this address", client }.into()
}
