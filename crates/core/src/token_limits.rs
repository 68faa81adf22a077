//! The lifetime and use limit of a new or renewed service token. Token creation, logins, web UI sessions and renewals all go
//! through [`LimitSources::resolve`].

use crate::auth::{AuthMount, TokenSettings};
use crate::time::{Seconds, Timestamp};

/// The maximum TTL of a mount that isn't tuned: 32 days, as in Vault.
pub const SYSTEM_TTL_MAX: Seconds = Seconds::new(2_764_800);

/// The tuning of the auth mount that issues the token.
#[derive(Debug, Clone, Copy, Default)]
pub struct MountLimits {
    pub default_ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
}

impl MountLimits {
    /// The maximum TTL of the tokens and expiring secret IDs that the mount issues.
    #[must_use]
    pub fn effective_max_ttl(self) -> Seconds {
        tightest([self.max_ttl]).unwrap_or(SYSTEM_TTL_MAX)
    }
}

impl From<&AuthMount> for MountLimits {
    fn from(mount: &AuthMount) -> MountLimits {
        MountLimits { default_ttl: mount.default_ttl, max_ttl: mount.max_ttl }
    }
}

/// The limits in a request. `ttl` replaces the default TTL; the others can only tighten the role's limits.
#[derive(Debug, Clone, Copy, Default)]
pub struct RequestedLimits {
    pub ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
    pub explicit_max_ttl: Option<Seconds>,
    pub period: Option<Seconds>,
    pub uses_max: Option<u64>,
}

/// The limits of the token that creates the new one, even if that becomes an orphan.
#[derive(Debug, Clone, Copy, Default)]
pub struct ParentLimits {
    pub expires: bool,
    pub has_use_limit: bool,
}

/// Everything that limits a token. As in Vault's API, zero means "not set".
#[derive(Debug, Clone, Copy)]
pub struct LimitSources<'a> {
    pub mount: MountLimits,
    pub role: &'a TokenSettings,
    pub parent: ParentLimits,
    pub request: RequestedLimits,
    /// The TTL if no source sets one. `None` for a root token, which then ignores the mount.
    pub fallback_ttl: Option<Seconds>,
}

/// The effective limits. `None` means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TokenLimits {
    pub expires_at: Option<Timestamp>,
    /// The TTL that was wanted, if a maximum shortened it.
    pub capped_from: Option<Seconds>,
    /// Bounds the total lifetime. A periodic token has none.
    pub max_ttl: Option<Seconds>,
    /// Bounds the total lifetime, even of a periodic token.
    pub explicit_max_ttl: Option<Seconds>,
    pub period: Option<Seconds>,
    pub uses_max: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    #[error("restricted use token cannot generate child tokens")]
    ParentHasUseLimit,
    #[error("expiring root tokens cannot create non-expiring root tokens")]
    ParentExpires,
    #[error("the token is past its maximum TTL and cannot be renewed")]
    PastMaxTtl,
}

impl LimitSources<'_> {
    /// Computes the limits at `now` of a token created at `created_at`. For a new token both are equal.
    ///
    /// # Errors
    /// [`LimitError`] if the token must not be issued or renewed.
    pub fn resolve(self, created_at: Timestamp, now: Timestamp) -> Result<TokenLimits, LimitError> {
        let LimitSources { mount, role, parent, request, fallback_ttl } = self;
        if parent.has_use_limit {
            return Err(LimitError::ParentHasUseLimit);
        }
        let explicit_max_ttl = tightest([request.explicit_max_ttl, role.explicit_max_ttl]);
        let period = tightest([request.period, role.period]);
        let max = tightest([request.max_ttl, role.max_ttl, Some(mount.effective_max_ttl())]);
        let default_ttl = fallback_ttl.map(|fallback| mount.default_ttl.unwrap_or(fallback));
        let wanted = period.or(tightest([request.ttl])).or(role.ttl).or(default_ttl);
        // The maximum bounds each period of a periodic token, and the whole lifetime of any other.
        let max_ttl = wanted.and(max).filter(|_| period.is_none());
        let ttl = wanted.and(tightest([wanted, max]));
        let deadline = tightest([max_ttl, explicit_max_ttl]).map(|lifetime| created_at.plus(lifetime));
        let expires_at = tightest([ttl.map(|ttl| now.plus(ttl)), deadline]);
        match expires_at {
            None if parent.expires => Err(LimitError::ParentExpires),
            Some(end) if end <= now => Err(LimitError::PastMaxTtl),
            _ => Ok(TokenLimits {
                expires_at,
                capped_from: wanted.filter(|wanted| expires_at != Some(now.plus(*wanted))),
                max_ttl,
                explicit_max_ttl,
                period,
                uses_max: tightest([request.uses_max, role.uses_max]),
            }),
        }
    }
}

/// Returns a token role's settings as they apply to a batch token. It is never renewed, so a period limits its TTL
/// instead of replacing it.
#[must_use]
pub fn for_batch_token(role: TokenSettings) -> TokenSettings {
    TokenSettings { max_ttl: tightest([role.max_ttl, role.period]), period: None, ..role }
}

/// The smallest limit that is set and not zero.
fn tightest<T: Ord + Default, const N: usize>(limits: [Option<T>; N]) -> Option<T> {
    limits.into_iter().flatten().filter(|limit| *limit != T::default()).min()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::auth::AuthMethod;
    use crate::service_token::{Accessor, TokenText};

    const CREATED: Timestamp = Timestamp::from_unix_ms(1_000_000);
    const DAY: u64 = 86_400;

    fn secs(secs: u64) -> Option<Seconds> {
        Some(Seconds::new(secs))
    }

    fn sources(role: &TokenSettings) -> LimitSources<'_> {
        let (mount, parent, request) = Default::default();
        LimitSources { mount, role, parent, request, fallback_ttl: secs(3_600) }
    }

    fn ttl_at(age_secs: u64, sources: LimitSources<'_>) -> Result<Option<Seconds>, LimitError> {
        let now = CREATED.plus(Seconds::new(age_secs));
        Ok(sources.resolve(CREATED, now)?.expires_at.map(|end| end.since(now)))
    }

    #[test]
    fn ttl_prefers_request_then_role_then_mount() {
        let plain = TokenSettings::default();
        let role = TokenSettings { ttl: secs(30), ..Default::default() };
        let mut sources = sources(&plain);
        sources.request.ttl = secs(0);
        assert_eq!(ttl_at(0, sources), Ok(secs(3_600)));
        sources.mount.default_ttl = secs(60);
        assert_eq!(ttl_at(0, sources), Ok(secs(60)));
        sources.role = &role;
        assert_eq!(ttl_at(0, sources), Ok(secs(30)));
        sources.request.ttl = secs(90);
        assert_eq!(ttl_at(0, sources), Ok(secs(90)));
    }

    #[test]
    fn mount_max_ttl_overrides_system_max() {
        let role = TokenSettings { ttl: secs(60 * DAY), ..Default::default() };
        let mut sources = sources(&role);
        assert_eq!(ttl_at(0, sources), Ok(secs(32 * DAY)));
        assert_eq!(sources.resolve(CREATED, CREATED).unwrap().capped_from, secs(60 * DAY));
        sources.mount.max_ttl = secs(90 * DAY);
        assert_eq!(sources.resolve(CREATED, CREATED).unwrap().capped_from, None);
        assert_eq!(ttl_at(50 * DAY, sources), Ok(secs(40 * DAY)));
        assert_eq!(ttl_at(90 * DAY, sources), Err(LimitError::PastMaxTtl));
    }

    #[test]
    fn max_ttl_caps_period_and_explicit_max_caps_lifetime() {
        let role = TokenSettings { period: secs(90), ttl: secs(5), ..Default::default() };
        let mut sources = sources(&role);
        assert_eq!(ttl_at(100 * DAY, sources), Ok(secs(90)));
        sources.mount.max_ttl = secs(60);
        assert_eq!(ttl_at(100, sources), Ok(secs(60)));
        sources.request.explicit_max_ttl = secs(110);
        assert_eq!(ttl_at(100, sources), Ok(secs(10)));
    }

    #[test]
    fn period_only_shortens_a_batch_token() {
        for (period, requested, expected) in [(90, 30, 30), (90, 200, 90), (DAY, 0, 3_600), (0, 200, 200)] {
            let role = for_batch_token(TokenSettings { period: secs(period), ..Default::default() });
            let mut sources = sources(&role);
            sources.request.ttl = secs(requested);
            assert_eq!(ttl_at(0, sources), Ok(secs(expected)));
        }
    }

    #[test]
    fn mount_limits_come_from_tuning() {
        let limits = MountLimits::from(&AuthMount {
            method: AuthMethod::Token,
            accessor: Accessor::from_bytes([0; 16]),
            description: TokenText::default(),
            default_ttl: secs(5),
            max_ttl: secs(10),
            inert: None,
            former_paths: None,
        });
        assert_eq!((limits.default_ttl, limits.max_ttl), (secs(5), secs(10)));
    }

    #[test]
    fn request_can_only_tighten_role_limits() {
        let period = secs(10);
        let explicit_max_ttl = secs(10);
        let role = TokenSettings { period, explicit_max_ttl, uses_max: Some(10), ..Default::default() };
        for (requested, expected) in [(0, 10), (5, 5), (20, 10)] {
            let period = secs(requested);
            let explicit_max_ttl = secs(requested);
            let uses_max = Some(requested);
            let request = RequestedLimits { period, explicit_max_ttl, uses_max, ..Default::default() };
            let limits = LimitSources { request, ..sources(&role) }.resolve(CREATED, CREATED).unwrap();
            assert_eq!([limits.period, limits.explicit_max_ttl], [secs(expected); 2]);
            assert_eq!(limits.uses_max, Some(expected));
        }
    }

    #[test]
    fn root_token_expires_if_limited() {
        let role = TokenSettings::default();
        let mut root = LimitSources { fallback_ttl: None, ..sources(&role) };
        root.mount = MountLimits { default_ttl: secs(5), max_ttl: secs(10) };
        assert_eq!(ttl_at(0, root), Ok(None));
        root.parent.expires = true;
        assert_eq!(ttl_at(0, root), Err(LimitError::ParentExpires));
        root.request.explicit_max_ttl = secs(100);
        assert_eq!(ttl_at(0, root), Ok(secs(100)));
        root.parent.has_use_limit = true;
        assert_eq!(ttl_at(0, root), Err(LimitError::ParentHasUseLimit));
    }
}
