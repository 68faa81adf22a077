//! Chooses the period in which a certificate is valid.

use hyperion_vault_core::duration::format_secs;
use hyperion_vault_engine::{EngineError, Host, Span, inputs};

use crate::issuer::Issuer;
use crate::role::Role;
use crate::store;
use crate::x509::asn1::date;

/// What RFC 5280 prescribes for a certificate that does not expire.
const NO_EXPIRY: (&str, u64) = ("9999-12-31T23:59:59Z", 253_402_300_799);
const ROLE_END_WARNING_SECONDS: u64 = 30 * 86_400;

inputs! {
    pub(crate) struct RequestedValidity {
        /// How long the certificate lasts.
        ttl: Span => common,
        /// Instead of a TTL: the end of validity, in RFC 3339.
        not_after: String,
        /// The start of validity, in RFC 3339.
        not_before: String => api_only,
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Validity {
    pub(crate) not_before: u64,
    pub(crate) not_after: u64,
}

impl RequestedValidity {
    pub(crate) fn resolve(
        &self,
        host: &dyn Host,
        role: &Role,
        warnings: &mut Vec<String>,
    ) -> Result<Validity, EngineError> {
        let now = store::now(host);
        let max_ttl = role
            .max_ttl
            .given()
            .map_or_else(|| host.mount_limits().map(|limits| limits.max_ttl.get()), Ok)?;
        let ttl = self.ttl.given().or(role.ttl.given());
        let ttl = ttl.map_or_else(|| host.mount_limits().map(|limits| limits.ttl.get().min(max_ttl)), Ok)?;
        let fixed = parse_time("not_after", &role.not_after)?;
        let requested = parse_time("not_after", &self.not_after)?;
        ensure!(
            self.ttl.0 == 0 || fixed.or(requested).is_none(),
            "either ttl or not_after can be set, but not both"
        );
        let not_after = match (fixed, requested) {
            (Some(fixed), _) => {
                ensure!(now < fixed, "the role's not_after must be in the future, but was {}", date(fixed));
                warnings.extend(end_warning("not_after", fixed - now));
                fixed
            }
            (None, Some(requested)) => {
                ensure!(role.not_after_bound != "forbid", "the role forbids not_after: use ttl");
                let limit = if role.not_after_bound == "ttl-limited" { ttl.min(max_ttl) } else { max_ttl };
                let latest = now.saturating_add(limit);
                ensure!(
                    requested <= latest,
                    "not_after exceeds the longest lifetime, which ends at {}",
                    date(latest)
                );
                requested
            }
            (None, None) => {
                if ttl > max_ttl {
                    warnings.push(format!(
                        "TTL {} is longer than permitted maxTTL {}, so maxTTL is being used",
                        format_secs(ttl),
                        format_secs(max_ttl)
                    ));
                }
                now.saturating_add(ttl.min(max_ttl)).min(NO_EXPIRY.1)
            }
        };
        if let Some(latest) = latest_end(role)? {
            ensure!(not_after <= latest, "the role allows no certificate that lasts beyond {}", date(latest));
            warnings.extend(end_warning("not_after_bound", latest - not_after).filter(|_| fixed.is_none()));
        }
        Ok(Validity { not_before: self.start(now, role)?, not_after })
    }

    fn start(&self, now: u64, role: &Role) -> Result<u64, EngineError> {
        let usual = now.saturating_sub(role.not_before_duration.0);
        match (parse_time("not_before", &role.not_before)?, parse_time("not_before", &self.not_before)?) {
            (None, Some(requested)) => {
                ensure!(role.not_before_bound != "forbid", "the role forbids not_before");
                ensure!(
                    role.not_before_bound == "permit" || requested >= usual,
                    "not_before must not precede {}",
                    date(usual)
                );
                Ok(requested)
            }
            (fixed, _) => Ok(fixed.unwrap_or(usual)),
        }
    }
}

impl Validity {
    /// Applies the issuer's rule for certificates that would outlast it. With `may_truncate`, `err` truncates too.
    pub(crate) fn under(
        self,
        issuer: &Issuer,
        may_truncate: bool,
        warnings: &mut Vec<String>,
    ) -> Result<Validity, EngineError> {
        let end = issuer.certificate.not_after;
        let rule = issuer.settings.leaf_not_after_behavior.as_str();
        if self.not_after <= end || rule == "permit" {
            return Ok(self);
        }
        ensure!(
            rule == "truncate" || (may_truncate && rule == "err"),
            "cannot satisfy request, as TTL would result in notAfter of {} that is \
             beyond the expiration of the CA certificate at {}",
            date(self.not_after),
            date(end)
        );
        warnings.push(format!("the certificate expires together with its issuer, at {}", date(end)));
        Ok(Validity { not_after: end, ..self })
    }
}

pub(crate) fn check_role(role: &Role) -> Result<(), EngineError> {
    ensure!(role.max_ttl.given().is_none_or(|max_ttl| role.ttl.0 <= max_ttl), "ttl must not exceed max_ttl");
    parse_time("not_before", &role.not_before)?;
    parse_time("not_after", &role.not_after)?;
    latest_end(role).map(drop)
}

/// Announces that a date in the role will soon stop requests like this one.
fn end_warning(field: &str, seconds_left: u64) -> Option<String> {
    let days = seconds_left / 86_400 + 1;
    (seconds_left < ROLE_END_WARNING_SECONDS).then(|| {
        format!("the role stops issuing such certificates within {days}d, unless its {field} is changed")
    })
}

fn latest_end(role: &Role) -> Result<Option<u64>, EngineError> {
    match role.not_after_bound.as_str() {
        "permit" | "ttl-limited" | "forbid" => Ok(None),
        time => parse_time("not_after_bound", time),
    }
}

fn parse_time(field: &str, text: &str) -> Result<Option<u64>, EngineError> {
    let parsed = match text {
        "" => return Ok(None),
        _ if text == NO_EXPIRY.0 => Some(NO_EXPIRY.1),
        _ => text.parse::<jiff::Timestamp>().ok().and_then(|time| u64::try_from(time.as_second()).ok()),
    };
    ensure!(parsed.is_some(), "{field} must be a time such as 2030-01-31T12:00:00Z");
    Ok(parsed)
}
