//! Renews a token under the current settings of its mount, role or user.

use std::fmt::Display;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{TokenRole, TokenSettings};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::service_token::{ServiceToken, TokenGrant};
use hyperion_vault_core::state::command::RenewServiceToken;
use hyperion_vault_core::state::{Bearer, Command, Effect, Refusal, login_source_exists};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token_limits::{
    LimitSources, MountLimits, ParentLimits, RequestedLimits, TokenLimits,
};

use super::permissions::check_role_allows;
use super::{ServiceTokens, TokenRef, capped_warning, token_mount_limits};
use crate::access::auth_mounts::TOKEN_MOUNT;
use crate::access::logins::{LOGIN_TTL_DEFAULT, Logins, PresentedCertificates, current_login_limits};
use crate::cluster_settings::{ClusterSettings, auth_name};
use crate::error::AppError;
use crate::state::replica::ChangeError;

impl ServiceTokens {
    /// Sets the token's expiry to `increment` from now, or to its default TTL. Returns the token, and a warning if the TTL was
    /// capped. `certificates` are the client certificates of the connection.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the token isn't renewable, or its source would no longer issue it.
    pub async fn renew(
        &self,
        permit: &Permit<call::RenewToken<'_>>,
        increment: Option<Seconds>,
        (logins, certificates): (&Logins, &PresentedCertificates),
        audit: &mut AuditContext,
    ) -> Result<(ServiceToken, Option<String>), AppError> {
        let bearer = self.find(&TokenRef::selected(*permit.target(), permit.caller())?)?;
        let bearer = bearer.ok_or_else(|| not_found(*permit.target()))?;
        super::batch::refuse(&bearer, "be renewed")?;
        let now = self.now()?;
        // The token that restored a backup without its auth method stays valid for a while, but can't be renewed.
        let has_source = login_source_exists(&*self.replica.view(), &bearer, now)?;
        let grant = match bearer {
            Bearer::Service(token) if token.grant.is_renewable && has_source => token.grant,
            _ => return Err(not_renewable()),
        };
        let (source, increment_max) = if let Some(login) = logins.login_behind(&grant)? {
            logins.current_login_source(&login, certificates, audit).await?
        } else {
            (current_token_source(&self.settings, &grant)?, None)
        };
        let allowed = increment.map(|wanted| wanted.min(increment_max.unwrap_or(wanted)));
        let mut limits = renewal_limits(&grant, source, allowed, now)?;
        if allowed != increment && limits.period.is_none() {
            limits.capped_from = increment;
        }
        let expires_at = limits.expires_at.ok_or_else(not_renewable)?;
        let mac = self.grants.mac(&grant.renewed(expires_at).mac_input()?)?;
        let renewal = RenewServiceToken { accessor: grant.accessor, expires_at, mac };
        match self.replica.change(Command::RenewServiceToken(renewal), audit).await {
            Ok(Effect::ServiceToken(token)) => Ok((*token, capped_warning(&limits, now))),
            Ok(_) => Err(AppError::internal("unexpected result from token command")),
            Err(ChangeError::Refused(Refusal::TokenNotRenewable)) => Err(not_renewable()),
            Err(other) => Err(other.into()),
        }
    }
}

/// Returns the latest expiry that renewals can reach under the current settings, or `None` if there is no limit.
pub(crate) fn latest_expiry(
    settings: &ClusterSettings,
    grant: &TokenGrant,
) -> Result<Option<Timestamp>, AppError> {
    let Some(expires_at) = grant.expires_at.filter(|_| grant.is_renewable) else {
        return Ok(grant.expires_at);
    };
    let source = if grant.is_login {
        current_login_limits(settings, grant)
    } else {
        current_token_source(settings, grant)
    };
    let limits = match source.and_then(|source| renewal_limits(grant, source, None, grant.created_at)) {
        Ok(limits) => limits,
        // A renewal would be refused.
        Err(AppError::Invalid(_)) => return Ok(Some(expires_at)),
        Err(error) => return Err(error),
    };
    let lifetime = [limits.max_ttl, limits.explicit_max_ttl].into_iter().flatten().min();
    // Lowering a maximum does not shorten the tokens that were already issued.
    Ok(lifetime.map(|lifetime| grant.created_at.plus(lifetime).max(expires_at)))
}

fn renewal_limits(
    grant: &TokenGrant,
    (mount, role): (MountLimits, TokenSettings),
    increment: Option<Seconds>,
    now: Timestamp,
) -> Result<TokenLimits, AppError> {
    // The state machine enforces the maximums stored in the token.
    let explicit_max_ttl = grant.expires_at_max().map(|end| end.since(grant.created_at));
    let sources = LimitSources {
        mount,
        role: &role,
        parent: ParentLimits::default(),
        request: RequestedLimits { ttl: increment, explicit_max_ttl, ..RequestedLimits::default() },
        fallback_ttl: Some(LOGIN_TTL_DEFAULT),
    };
    Ok(sources.resolve(grant.created_at, now)?)
}

/// The limits for a token created by another token: those of the token mount, and of its token role or else its own.
fn current_token_source(
    settings: &ClusterSettings,
    grant: &TokenGrant,
) -> Result<(MountLimits, TokenSettings), AppError> {
    let mount = token_mount_limits(settings)?;
    let Some(name) = &grant.token_role else {
        return Ok((
            mount,
            TokenSettings { ttl: grant.ttl, period: grant.period, ..TokenSettings::default() },
        ));
    };
    let role = settings.find::<TokenRole>(&auth_name(TOKEN_MOUNT)?, name)?;
    if let Some(reason) = token_role_refusal(role.as_ref(), grant) {
        return Err(renewal_refused(reason));
    }
    Ok((mount, TokenSettings { ttl: grant.ttl, ..role.unwrap_or_default().token }))
}

/// Returns why a token role does not let one of its tokens be renewed.
pub(super) fn token_role_refusal(role: Option<&TokenRole>, grant: &TokenGrant) -> Option<String> {
    let Some(role) = role else { return Some("its token role no longer exists".to_owned()) };
    if !role.is_renewable {
        return Some("its token role is not renewable".to_owned());
    }
    check_role_allows(role, grant.policies.as_slice(), &grant.roles).err().map(|error| error.to_string())
}

pub(crate) fn renewal_refused(reason: impl Display) -> AppError {
    AppError::Invalid(format!("cannot renew the token: {reason}"))
}

/// Nomad looks for "token not found", and Terraform for "invalid accessor".
fn not_found(selector: call::TokenSelector<'_>) -> AppError {
    let message = match selector {
        call::TokenSelector::Own | call::TokenSelector::Token(_) => "token not found",
        call::TokenSelector::Accessor(_) => "token not found: invalid accessor",
    };
    AppError::Invalid(message.to_owned())
}

/// Vault's clients match this text.
fn not_renewable() -> AppError {
    AppError::Invalid("lease is not renewable".to_owned())
}
