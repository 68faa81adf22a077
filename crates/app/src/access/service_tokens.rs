//! Creates, renews, revokes and looks up service tokens.

mod batch;
mod chosen_id;
mod create;
mod entity_alias;
mod orphan;
mod permissions;
mod renew;
mod stopped;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::call::{self, TokenSelector};
use hyperion_vault_core::policy::{Permit, Principal};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::command::{RevokeServiceToken, RevokeToken};
use hyperion_vault_core::state::table::{service_tokens, tokens};
use hyperion_vault_core::state::{
    Bearer, Command, Refusal, SAFE_DEFAULTS_SINCE, find_live_bearer, has_valid_login_chain,
    service_token_live,
};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::token_limits::{MountLimits, TokenLimits};
use zeroize::Zeroizing;

pub use chosen_id::ChosenId;
pub(crate) use create::signed_issue;
pub use create::{SESSION_PATH, TokenRequest};
pub use permissions::role_offers;
pub(crate) use renew::{latest_expiry, renewal_refused};
pub(crate) use stopped::warn_of_stopped_renewals;

use crate::access::auth_mounts::TOKEN_MOUNT;
use crate::access::authentication::ServiceAcls;
use crate::access::held_rights::HeldRights;
use crate::access::identity::IdentityReader;
use crate::cluster_settings::{ClusterSettings, auth_name};
use crate::error::AppError;
use crate::keys::envelope::Envelopes;
use crate::state::grants::GrantVerifier;
use crate::state::replica::{ChangeError, Replica};
use crate::state::scan::scan_table;

pub struct ServiceTokens {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    envelopes: Arc<Envelopes>,
    entropy: Arc<dyn Entropy>,
    settings: Arc<ClusterSettings>,
    acls: ServiceAcls,
}

/// A newly issued token. Its value cannot be retrieved again.
pub struct IssuedServiceToken {
    pub token: Zeroizing<String>,
    pub row: ServiceToken,
    /// Describes any differences from the request, such as a capped TTL.
    pub warnings: Vec<String>,
}

/// What a revocation does to the unopened shares that the token and its descendants have made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnShares {
    End,
    /// The holder is only logging out.
    Keep,
}

/// Identifies the token to operate on.
pub enum TokenRef<'a> {
    Token(&'a [u8]),
    Fingerprint(TokenFingerprint),
    Accessor(Accessor),
    /// A named token, whose name serves as its accessor.
    Name(TokenName),
}

impl<'a> TokenRef<'a> {
    /// # Errors
    /// [`AppError::Invalid`] for a malformed accessor.
    pub fn selected(selector: TokenSelector<'a>, caller: &Principal) -> Result<TokenRef<'a>, AppError> {
        match selector {
            TokenSelector::Own => Ok(TokenRef::Fingerprint(caller.fingerprint)),
            TokenSelector::Token(token) => Ok(TokenRef::Token(token.as_bytes())),
            TokenSelector::Accessor(accessor) => TokenRef::by_accessor(accessor),
        }
    }

    /// Returns the token if it would be accepted from an allowed address.
    pub(crate) fn find_valid(
        &self,
        replica: &Replica,
        grants: &GrantVerifier,
    ) -> Result<Option<Bearer>, AppError> {
        let view = replica.view();
        let now = replica.now(&view)?;
        let found = match self {
            TokenRef::Token(token) => {
                let fingerprint = service_tokens::resolve(&*view, &TokenFingerprint::of(token))?;
                find_live_bearer(&*view, &fingerprint, now)?
            }
            TokenRef::Fingerprint(fingerprint) => find_live_bearer(&*view, fingerprint, now)?,
            TokenRef::Accessor(accessor) => {
                service_token_live(&*view, accessor, now)?.map(Box::new).map(Bearer::Service)
            }
            TokenRef::Name(name) => {
                tokens::get(&*view, name)?.filter(|token| token.is_live(now)).map(Box::new).map(Bearer::Named)
            }
        };
        // Ignore altered rows, which a renewal would re-sign, and tokens whose user or role no longer exists.
        match found {
            Some(bearer)
                if grants.is_authentic_bearer(&bearer)? && has_valid_login_chain(&*view, &bearer, now)? =>
            {
                Ok(Some(bearer))
            }
            _ => Ok(None),
        }
    }

    /// Parses a service token accessor or a token name.
    pub fn by_accessor(text: &str) -> Result<TokenRef<'static>, AppError> {
        if let Some(accessor) = Accessor::parse(text) {
            return Ok(TokenRef::Accessor(accessor));
        }
        TokenName::parse(text).map(TokenRef::Name).map_err(|_| AppError::missing("invalid accessor"))
    }
}

impl ServiceTokens {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        envelopes: Arc<Envelopes>,
        entropy: Arc<dyn Entropy>,
        settings: Arc<ClusterSettings>,
    ) -> ServiceTokens {
        ServiceTokens { replica, grants, envelopes, entropy, settings, acls: ServiceAcls::default() }
    }

    /// Looks up a valid named or service token.
    pub fn find(&self, which: &TokenRef<'_>) -> Result<Option<Bearer>, AppError> {
        which.find_valid(&self.replica, &self.grants)
    }

    /// Returns what a valid token holds. It holds nothing if its requests are refused because that is unknown.
    pub fn held_by(&self, token: &ServiceToken) -> Result<HeldRights, AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        Ok(self.acls.held_by(token, self.replica.now(&view)?, reader)?.unwrap_or_default())
    }

    /// Returns the fingerprint under which a token owns its cubbyhole and quota. Does not verify the token.
    pub fn fingerprint(&self, token: &[u8]) -> Result<TokenFingerprint, AppError> {
        Ok(service_tokens::resolve(&*self.replica.view(), &TokenFingerprint::of(token))?)
    }

    /// Returns the cluster time used for token expiry.
    pub fn now(&self) -> Result<Timestamp, AppError> {
        Ok(self.replica.now(&self.replica.view())?)
    }

    /// Returns the accessors of all live service tokens.
    pub fn accessors(&self, _: &Permit<call::ListAccessors>) -> Result<Vec<Accessor>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut accessors = Vec::new();
        for token in scan_table::<ServiceToken>(&*view) {
            let token = token?;
            let accessor = token.grant.accessor;
            if token.is_live(now)
                && !token.grant.is_batch()
                && has_valid_login_chain(&*view, &Bearer::Service(Box::new(token)), now)?
            {
                accessors.push(accessor);
            }
        }
        Ok(accessors)
    }

    /// Revokes a token and its descendants. Returns whether the token existed.
    pub async fn revoke(
        &self,
        permit: &Permit<call::RevokeToken<'_>>,
        shares: OnShares,
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        let token = TokenRef::selected(*permit.target(), permit.caller())?;
        if !matches!(token, TokenRef::Accessor(_)) {
            self.refuse_batch(&token, batch::REVOKE)?;
        }
        self.revoke_token(&token, shares, audit).await
    }

    /// Revokes the caller's web UI session. Signing out needs no capability.
    pub async fn end_session(&self, caller: &Principal, audit: &mut AuditContext) -> Result<(), AppError> {
        self.revoke_token(&TokenRef::Fingerprint(caller.fingerprint), OnShares::Keep, audit).await.map(drop)
    }

    async fn revoke_token(
        &self,
        which: &TokenRef<'_>,
        shares: OnShares,
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        let command = match self.find(which)? {
            Some(Bearer::Service(token)) => {
                let keeps_shares = shares == OnShares::Keep && self.replica.has_level(SAFE_DEFAULTS_SINCE)?;
                let keeps_shares = keeps_shares.then_some(true);
                Command::RevokeServiceToken(RevokeServiceToken {
                    accessor: token.grant.accessor,
                    keeps_shares,
                })
            }
            Some(Bearer::Named(token)) => Command::RevokeToken(RevokeToken { name: token.name }),
            None => return Ok(false),
        };
        let _lock = self.replica.lock_grants().await;
        match self.replica.change(command, audit).await {
            Ok(_) => Ok(true),
            Err(ChangeError::Refused(Refusal::TokenNotFound)) => Ok(false),
            Err(other) => Err(other.into()),
        }
    }
}

fn capped_warning(limits: &TokenLimits, now: Timestamp) -> Option<String> {
    let wanted = limits.capped_from?.get();
    let left = limits.expires_at?.ms_since(now) / 1_000;
    Some(format!(
        "TTL of \"{wanted}s\" exceeded the effective max_ttl of \"{left}s\"; TTL value is capped accordingly"
    ))
}

fn token_mount_limits(settings: &ClusterSettings) -> Result<MountLimits, AppError> {
    let mount = settings.mount(&auth_name(TOKEN_MOUNT)?)?;
    Ok(mount.as_ref().map(MountLimits::from).unwrap_or_default())
}
