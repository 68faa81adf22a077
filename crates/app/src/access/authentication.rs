//! Authenticates requests by token and client address.

mod allowlist;
mod entities;
mod idempotency;
mod lockouts;
mod presented_token;
mod refused_token;
mod replication;
mod service_acls;
mod templated_acls;
mod token_uses;
mod used_token;
mod verification;

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::policy::{Acl, Principal};
use hyperion_vault_core::state::command::BOOTSTRAP_TOKEN_NAME;
use hyperion_vault_core::state::table::{service_tokens, token_fingerprints};
use hyperion_vault_core::state::{Bearer, StateFault};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token::TokenRefusal;

pub use allowlist::Reader;
pub use lockouts::LockoutGuard;
pub use presented_token::PresentedToken;
pub use service_acls::ServiceAcls;
pub use templated_acls::variants::{Unknowns, Variant};
pub use token_uses::TokenUses;
pub use used_token::UsedToken;

pub(crate) use allowlist::check_reader;
pub(crate) use templated_acls::placeholder_value;

use hyperion_vault_audit::AuditContext;
use verification::{VERIFIED_BYTES_MAX, Verified};

use crate::access::identity::{IdentityReader, entity_disabled};
use crate::access::logins::Logins;
use crate::access::previews::PreviewRules;
pub use crate::access::tokenless_reads::ReadAuth;
use crate::access::tokenless_reads::TokenlessReads;
use crate::error::{AppError, TokenProblem};
use crate::state::derived::DerivedCache;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// Maximum length of a bootstrap token, which must fit in a request header.
pub const BOOTSTRAP_TOKEN_BYTES_MAX: usize = 1_024;
/// Shorter bootstrap tokens and chosen IDs cause a warning. 16 random bytes provide 128 bits of entropy.
pub const BOOTSTRAP_TOKEN_BYTES_RECOMMENDED: usize = 16;

/// The audit `detail` for a token whose row was removed or replaced.
const REVOKED_OR_EXPIRED: &str = "revoked or expired token";

/// Verifies tokens and client addresses.
pub struct Authenticator {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    readers: Allowlist,
    scrapers: Allowlist,
    tokenless: Arc<TokenlessReads>,
    uses: Arc<TokenUses>,
    service_acls: Arc<ServiceAcls>,
    verified: DerivedCache<TokenFingerprint, Verified>,
}

/// The reason a token was not accepted.
enum TokenError {
    /// The token was never issued, so it may be a guess.
    Unknown,
    /// The token is invalid for a reason that does not indicate guessing.
    Refused(&'static str),
    /// The token is not allowed from this address.
    Address,
    /// The token is valid, but its entity is disabled. The principal has no permissions.
    Disabled(Box<Principal>),
    /// The token could not be verified.
    Unchecked(AppError),
}

impl From<AppError> for TokenError {
    fn from(error: AppError) -> TokenError {
        TokenError::Unchecked(error)
    }
}

impl From<StateFault> for TokenError {
    fn from(fault: StateFault) -> TokenError {
        TokenError::Unchecked(fault.into())
    }
}

impl From<TokenRefusal> for TokenError {
    fn from(refusal: TokenRefusal) -> TokenError {
        match refusal {
            TokenRefusal::Revoked => TokenError::Refused("revoked token"),
            TokenRefusal::Expired => TokenError::Refused("expired token"),
            TokenRefusal::Address => TokenError::Address,
        }
    }
}

impl Authenticator {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        readers: Allowlist,
        scrapers: Allowlist,
        read_auth: ReadAuth,
        uses: Arc<TokenUses>,
    ) -> Authenticator {
        let service_acls = Arc::default();
        let verified = DerivedCache::new(VERIFIED_BYTES_MAX).with_shared_part(Verified::acl_address);
        let tokenless = Arc::new(TokenlessReads::new(read_auth, Arc::clone(&grants)));
        if read_auth == ReadAuth::Protected {
            replica.check_protection_with(Arc::clone(&tokenless) as Arc<_>);
        }
        Authenticator { replica, grants, readers, scrapers, tokenless, uses, service_acls, verified }
    }

    /// Shares the cache of compiled ACLs with `logins`. A login compiles the ACL that its token then needs.
    #[must_use]
    pub fn with_acls_of(self, logins: &Logins) -> Authenticator {
        Authenticator { service_acls: Arc::clone(&logins.acls), ..self }
    }

    /// Verifies a token and returns its principal.
    ///
    /// # Errors
    /// [`AppError::Unauthenticated`] if the token is missing, invalid, tampered with or not allowed from this address.
    /// [`AppError::Unavailable`] until this node can verify tokens.
    pub fn authenticate(
        &self,
        token: Option<&PresentedToken>,
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<Principal, AppError> {
        let (detail, problem) = match token.map(|token| self.principal(token, client)) {
            Some(Ok(principal)) => {
                audit.caller(&principal);
                return Ok(principal);
            }
            Some(Err(TokenError::Unknown)) => ("unknown token", TokenProblem::Unknown),
            Some(Err(TokenError::Refused(detail))) => (detail, TokenProblem::Invalid),
            Some(Err(TokenError::Address)) => {
                ("token not allowed from this address", TokenProblem::Address(client))
            }
            Some(Err(TokenError::Disabled(principal))) => {
                audit.caller(&principal);
                return Err(entity_disabled(audit));
            }
            Some(Err(TokenError::Unchecked(error))) => return Err(error),
            None => ("no bearer token", TokenProblem::Missing),
        };
        audit.detail(detail);
        if let Some(token) = token.filter(|_| problem != TokenProblem::Unknown) {
            self.audit_refused(token, audit)?;
        }
        Err(AppError::Unauthenticated { detail, token: problem })
    }

    /// Verifies the token of a request that is already audited and still in progress.
    ///
    /// # Errors
    /// See [`Authenticator::authenticate`].
    pub fn reauthenticate(&self, token: &PresentedToken, client: IpAddr) -> Result<Principal, AppError> {
        self.principal(token, client).map_err(|error| match error {
            TokenError::Unchecked(error) => error,
            _ => AppError::Unauthenticated { detail: REVOKED_OR_EXPIRED, token: TokenProblem::Invalid },
        })
    }

    /// Returns the ACL of an already verified token.
    ///
    /// # Errors
    /// [`AppError::Internal`] when the row of a role or policy was altered, and [`AppError::Invalid`] if the token's
    /// entity is disabled or deleted.
    pub fn acl_for(&self, bearer: &Bearer) -> Result<Arc<Acl>, AppError> {
        let view = self.replica.view();
        let altered = || AppError::internal("a role or policy row was altered");
        match bearer {
            Bearer::Named(token) => {
                self.service_acls.of_named(token, &view, &self.grants)?.ok_or_else(altered)
            }
            Bearer::Service(token) => {
                let now = self.replica.now(&view)?;
                let resolved = self.enabled_entity(&view, &token.grant)?;
                let temporary = self.temporary_grants(&view, resolved.as_ref(), now)?;
                let previews = PreviewRules::of_token(&view, &self.grants, &token.grant)?;
                let reader = IdentityReader::new(&view, &self.grants);
                let held = self.service_acls.held_by(token, now, reader)?.ok_or_else(altered)?;
                self.service_acls
                    .of_held(&held, &previews, &temporary, resolved.as_ref(), &view, &self.grants)?
                    .ok_or_else(altered)
            }
        }
    }

    /// Returns whether `token` is the bootstrap token or a chosen ID, valid or not.
    pub fn is_chosen_token(&self, token: &PresentedToken) -> Result<bool, AppError> {
        let view = self.replica.view();
        let name = token_fingerprints::get(&*view, token.fingerprint())?;
        Ok(name.is_some_and(|name| name.as_str() == BOOTSTRAP_TOKEN_NAME)
            || service_tokens::by_chosen_id(&*view, token.fingerprint())?.is_some())
    }

    /// Returns whether the token is valid and was randomly generated by the vault. A chosen token may be guessable.
    pub fn is_valid_generated_token(
        &self,
        token: Option<&PresentedToken>,
        client: IpAddr,
    ) -> Result<bool, AppError> {
        let Some(token) = token else { return Ok(false) };
        match self.principal(token, client) {
            Ok(_) => Ok(!self.is_chosen_token(token)?),
            Err(TokenError::Unchecked(error)) => Err(error),
            Err(_) => Ok(false),
        }
    }
}
