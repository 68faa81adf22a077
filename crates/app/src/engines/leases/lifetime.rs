//! Computes when a new or renewed lease expires.

use hyperion_vault_core::state::{Bearer, Rows, ancestors, find_live_bearer};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_engine::duration::format_go;

use crate::access::service_tokens::latest_expiry;
use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;

/// When a token stops being valid, by its own expiry or that of an ancestor. `None` means never.
#[derive(Default)]
pub(super) struct TokenLifetime {
    expires_at: Option<Timestamp>,
    /// The latest expiry that renewals can reach.
    expires_at_max: Option<Timestamp>,
}

impl TokenLifetime {
    /// Returns `None` if the token is no longer valid.
    pub(super) fn of(
        rows: &dyn Rows,
        settings: &ClusterSettings,
        token: &TokenFingerprint,
        now: Timestamp,
    ) -> Result<Option<TokenLifetime>, AppError> {
        let Some(bearer) = find_live_bearer(rows, token, now)? else { return Ok(None) };
        let parent = if let Bearer::Service(token) = &bearer { token.grant.parent } else { None };
        let mut chain = ancestors(rows, parent)?.unwrap_or_default();
        chain.push(bearer);
        let latest = |bearer: &Bearer| match bearer {
            Bearer::Service(token) => latest_expiry(settings, &token.grant),
            Bearer::Named(_) => Ok(bearer.expires_at()),
        };
        let latest = chain.iter().map(latest).collect::<Result<Vec<_>, _>>()?;
        Ok(Some(TokenLifetime {
            expires_at: chain.iter().filter_map(Bearer::expires_at).min(),
            expires_at_max: latest.into_iter().flatten().min(),
        }))
    }

    /// Returns the expiry of a lease that should last `ttl` from `now`, with warnings if it may end earlier.
    pub(super) fn limit(
        &self,
        now: Timestamp,
        ttl: Seconds,
        lease_max: Timestamp,
    ) -> (Timestamp, Vec<String>) {
        let mut expires_at = now.plus(ttl);
        let mut warnings = Vec::new();
        let left = |at: Timestamp| format_go(at.since(now));
        if expires_at > lease_max {
            // Clients match this text.
            warnings.push(format!(
                "TTL of \"{}\" exceeded the effective max_ttl of \"{}\"; TTL value is capped accordingly",
                format_go(ttl),
                left(lease_max)
            ));
            expires_at = lease_max;
        }
        if let Some(end) = self.expires_at_max.filter(|end| *end < expires_at) {
            warnings
                .push(format!("the lease is capped at {}, because its token cannot last longer", left(end)));
            expires_at = end;
        }
        if let Some(end) = self.expires_at.filter(|end| *end < expires_at) {
            warnings.push(format!(
                "the lease is revoked with its token in {}, unless the token is renewed",
                left(end)
            ));
        }
        (expires_at, warnings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_is_capped_by_its_limit_and_by_its_token() {
        let at = |seconds| Timestamp::EPOCH.plus(Seconds::new(seconds));
        for (token, lease_max, expected, warning) in [
            (None, 100, 60, None),
            (None, 40, 40, Some("exceeded the effective max_ttl of \"40s\"")),
            (Some((3, 3)), 100, 3, Some("capped at 3s")),
            (Some((3, 90)), 100, 60, Some("in 3s, unless the token is renewed")),
        ] {
            let token = TokenLifetime {
                expires_at: token.map(|(expiry, _)| at(expiry)),
                expires_at_max: token.map(|(_, latest)| at(latest)),
            };
            let (expires_at, warnings) = token.limit(at(0), Seconds::new(60), at(lease_max));
            assert_eq!((expires_at, warnings.len()), (at(expected), usize::from(warning.is_some())));
            assert!(warnings.concat().contains(warning.unwrap_or_default()), "{warnings:?}");
        }
    }
}
