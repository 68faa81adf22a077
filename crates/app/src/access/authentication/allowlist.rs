//! Authorizes reads by client address (`VAULT_ALLOWED_IPS`) and, where one is needed, by token.

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{
    Action, Denied, Operation, Principal, Protection, SecretPermit, permit_tokenless_read,
};

use super::{Authenticator, PresentedToken, ReadAuth, TokenError};
use crate::error::AppError;
use crate::state::replica::request;

/// The audit `detail` for a rejected client address.
const ADDRESS_NOT_ALLOWED: &str = "address not allowed";

/// A client that is allowed to read secrets.
pub enum Reader {
    /// Admitted by address, with the holder of a valid token if it presented one. [`Authenticator::permit_read`] decides
    /// for each secret whether the address is enough.
    Address(Option<Box<Principal>>),
    /// Limited to the token's permissions.
    Token(Box<Principal>),
}

impl Authenticator {
    /// Authorizes a read against the current state. Returns `None` if the secret needs a token, and the reader has no
    /// valid one.
    ///
    /// # Errors
    /// [`AppError::Denied`] if the secret needs a token, and the reader's may not read it.
    pub fn permit_read(&self, reader: &Reader, name: &SecretName) -> Result<Option<SecretPermit>, AppError> {
        let presented = match reader {
            Reader::Token(principal) => return permit_by_token(principal, name).map(Some),
            Reader::Address(presented) => presented.as_deref(),
        };
        // A token that may read does not depend on the projects and policies of others.
        let has_right = self.tokenless.mode() == ReadAuth::Protected
            && presented.is_some_and(|principal| principal.may(Operation::Read, name));
        if has_right || !self.tokenless.is_open(&self.replica.view(), name)? {
            return presented.map(|principal| permit_by_token(principal, name)).transpose();
        }
        match presented.and_then(|principal| principal.wrapping_denial(Operation::Read, name)) {
            Some(denied) => Err(denied.into()),
            None => Ok(Some(permit_tokenless_read(name)?)),
        }
    }

    /// Returns whether a read by this caller from `client` would get the secret's value.
    #[must_use]
    pub fn could_read(&self, principal: &Principal, name: &SecretName, client: IpAddr) -> bool {
        let is_open = || {
            self.tokenless.is_open(&self.replica.view(), name) == Ok(true)
                && principal.wrapping_denial(Operation::Read, name).is_none()
        };
        self.readers.permits(client) && (principal.may(Operation::Read, name) || is_open())
    }

    /// See [`TokenlessReads::protection`](crate::access::tokenless_reads::TokenlessReads::protection).
    pub fn protection(&self) -> Result<Option<Arc<Protection>>, AppError> {
        self.tokenless.protection(&self.replica.view())
    }

    /// Returns whether `client` may read some secrets without a token.
    #[must_use]
    pub fn allows_tokenless_read(&self, client: IpAddr) -> bool {
        self.tokenless.mode() != ReadAuth::Token && self.readers.permits(client)
    }

    /// Returns which reads need a token. With an empty allowlist, none succeeds without one.
    #[must_use]
    pub fn read_auth(&self) -> ReadAuth {
        if self.readers.is_empty() { ReadAuth::Token } else { self.tokenless.mode() }
    }

    /// Returns whether `client` is on the read allowlist. A token may still be required.
    #[must_use]
    pub fn reads_from(&self, client: IpAddr) -> bool {
        self.readers.permits(client)
    }

    /// Checks the client's address, and its token if all reads require one.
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
        match self.tokenless.mode() {
            ReadAuth::Token => Ok(Reader::Token(Box::new(self.authenticate(token, client, audit)?))),
            ReadAuth::None | ReadAuth::Protected => {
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

fn permit_by_token(principal: &Principal, name: &SecretName) -> Result<SecretPermit, AppError> {
    let permit = principal.authorize(Action::Read, name)?;
    if principal.reads_temporarily(name) {
        request::note_temporary_read();
    }
    Ok(permit)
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
