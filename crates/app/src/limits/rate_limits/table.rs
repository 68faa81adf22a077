//! Selects the most specific quota for a path.

use std::borrow::Cow;

use hyperion_vault_core::auth::{QuotaConfig, QuotaPath, RateLimit};
use hyperion_vault_core::policy::{canonical, fold_case};

/// Always exempt, so that a quota can't prevent its own removal.
const ADMINISTRATION: &str = "sys/quotas/";
const EXEMPT_BY_DEFAULT: [&str; 3] = ["sys/health", "sys/seal-status", "sys/unseal"];

/// A quota whose mount is enabled.
#[derive(Clone)]
pub struct ActiveLimit {
    /// Begins with the current path of the mount.
    pub path: String,
    pub limit: RateLimit,
    /// `path` as it is compared.
    pattern: String,
}

/// From least to most specific.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Global,
    Mount,
    Prefix { bytes: usize },
    Exact,
    Role { has_same_case: bool },
}

impl ActiveLimit {
    pub(super) fn new(mount_prefix: &str, limit: RateLimit) -> ActiveLimit {
        let path = [mount_prefix, limit.scope.suffix.as_str()].concat();
        ActiveLimit { pattern: comparable(&path).into_owned(), path, limit }
    }

    fn role(&self) -> &str {
        self.limit.scope.role.as_str()
    }

    fn matches(&self, path: &str, role: &str) -> Option<Match> {
        let pattern = self.pattern.as_str();
        if pattern.is_empty() {
            Some(Match::Global)
        } else if !self.role().is_empty() {
            // A quota written for OpenBao names the role in lower case.
            (self.role().eq_ignore_ascii_case(role) && path.starts_with(pattern))
                .then_some(Match::Role { has_same_case: self.role() == role })
        } else if let Some(mount) = pattern.strip_suffix('/') {
            (path == mount || path.starts_with(pattern)).then_some(Match::Mount)
        } else if let Some(prefix) = pattern.strip_suffix('*') {
            path.starts_with(prefix).then_some(Match::Prefix { bytes: prefix.len() })
        } else {
            (path == pattern).then_some(Match::Exact)
        }
    }
}

/// Gives the same result for every spelling of a case-insensitive name.
fn comparable(path: &str) -> Cow<'_, str> {
    match path.strip_prefix("auth/").and_then(|rest| rest.split_once("/login/")) {
        Some((mount, user)) => format!("auth/{mount}/login/{}", fold_case(user)).into(),
        None => canonical(path),
    }
}

pub(super) struct Table {
    pub config: QuotaConfig,
    limits: Vec<ActiveLimit>,
}

impl Table {
    pub(super) fn new(config: Option<QuotaConfig>, limits: Vec<ActiveLimit>) -> Table {
        let config = config.unwrap_or_else(|| QuotaConfig {
            exempt_paths: EXEMPT_BY_DEFAULT.into_iter().flat_map(QuotaPath::parse).collect(),
            ..QuotaConfig::default()
        });
        Table { config, limits }
    }

    pub(super) fn limits(&self) -> &[ActiveLimit] {
        &self.limits
    }

    /// `role` is empty unless the request is a login with a known role.
    pub(super) fn select(&self, path: &str, role: &str) -> Option<&RateLimit> {
        let path = path.trim_end_matches('/');
        if self.is_exempt(path) {
            return None;
        }
        let path = comparable(path);
        let matching =
            self.limits.iter().filter_map(|active| Some((active.matches(&path, role)?, &active.limit)));
        matching.max_by(|one, other| one.0.cmp(&other.0)).map(|(_, limit)| limit)
    }

    /// Whether the quota for a login at `path` depends on its role.
    pub(super) fn depends_on_role(&self, path: &str) -> bool {
        self.limits.iter().any(|active| !active.role().is_empty() && path.starts_with(&active.path))
    }

    fn is_exempt(&self, path: &str) -> bool {
        let mut configured = self.config.exempt_paths.iter().map(QuotaPath::as_str);
        path.starts_with(ADMINISTRATION)
            || configured.any(|exempt| !exempt.is_empty() && path.starts_with(exempt.trim_end_matches('*')))
    }
}
