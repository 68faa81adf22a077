//! Validates the token settings shared by the roles of all auth methods.

use std::net::IpAddr;

use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::auth::{InertChange, TokenSettings};
use hyperion_vault_core::limits::{PERIOD_MAX, TOKEN_ALLOWED_IPS_MAX};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::permissions::{PermissionsError, parse_policies, parse_roles};
use hyperion_vault_core::policy_name::PolicyNames;
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;

use crate::{AuthError, invalid};

const TOKEN_TYPES: [&str; 5] = ["", "batch", "default", "service", "default-service"];

/// An update to token settings. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
pub struct TokenSettingsInput {
    pub policies: Option<Vec<String>>,
    /// Native API roles.
    pub roles: Option<Vec<String>>,
    pub no_default_policy: Option<bool>,
    /// For all durations, 0 clears the setting.
    pub ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
    pub explicit_max_ttl: Option<Seconds>,
    pub period: Option<Seconds>,
    /// 0 means unlimited.
    pub uses_max: Option<u64>,
    pub allowed_ips: Option<Vec<String>>,
    pub token_type: Option<String>,
    pub inert: InertChange,
}

impl TokenSettingsInput {
    /// Applies the update to `old` and validates the result.
    pub fn apply(&self, old: TokenSettings) -> Result<TokenSettings, AuthError> {
        let uses_max = self.uses_max.map_or(old.uses_max, |uses| Some(uses).filter(|uses| *uses > 0));
        let settings = TokenSettings {
            inert: self.inert.apply(old.inert),
            project: old.project,
            policy_roles: old.policy_roles,
            policies: self.policies.as_deref().map_or(Ok(old.policies), policies)?,
            roles: self.roles.as_deref().map_or(Ok(old.roles), roles)?,
            no_default_policy: self.no_default_policy.unwrap_or(old.no_default_policy),
            ttl: lifetime("token_ttl", self.ttl, old.ttl)?,
            max_ttl: lifetime("token_max_ttl", self.max_ttl, old.max_ttl)?,
            explicit_max_ttl: lifetime(
                "token_explicit_max_ttl",
                self.explicit_max_ttl,
                old.explicit_max_ttl,
            )?,
            period: lifetime("token_period", self.period, old.period)?,
            uses_max,
            allowed_ips: match &self.allowed_ips {
                Some(entries) => addresses("token_bound_cidrs", entries)?,
                None => old.allowed_ips,
            },
            token_type: match &self.token_type {
                Some(requested) => Some(token_type(requested)?),
                None => old.token_type,
            },
        };
        let is_batch = settings.token_type.as_ref().is_some_and(|text| text.as_str() == "batch");
        if is_batch && (settings.period.is_some() || settings.uses_max.is_some()) {
            return Err(invalid("token_type", "cannot be batch with token_period or token_num_uses"));
        }
        match (settings.ttl, settings.max_ttl) {
            (Some(ttl), Some(max)) if ttl > max => {
                Err(invalid("token_ttl", "must not be longer than token_max_ttl"))
            }
            _ => Ok(settings),
        }
    }
}

pub fn policies(names: &[String]) -> Result<PolicyNames, AuthError> {
    parse_policies(names).map_err(|error| match error {
        PermissionsError::Root => {
            invalid("token_policies", "must not include root: auth methods cannot issue root tokens")
        }
        other => AuthError::invalid(other.to_string()),
    })
}

pub fn roles(names: &[String]) -> Result<Vec<RoleName>, AuthError> {
    parse_roles(names).map_err(|error| AuthError::invalid(error.to_string()))
}

/// Updates an optional duration. Zero clears it.
pub fn lifetime(
    field: &str,
    requested: Option<Seconds>,
    old: Option<Seconds>,
) -> Result<Option<Seconds>, AuthError> {
    match requested {
        None => Ok(old),
        Some(requested) if requested > PERIOD_MAX => {
            Err(invalid(field, format_args!("must be at most {} seconds", PERIOD_MAX.get())))
        }
        Some(requested) => Ok(Some(requested).filter(|requested| *requested > Seconds::ZERO)),
    }
}

/// Validates IP addresses and CIDR blocks. An empty list means no restriction.
pub fn addresses(field: &str, entries: &[String]) -> Result<Option<Vec<String>>, AuthError> {
    let is_valid =
        |entry: &String| !entry.contains(',') && Allowlist::parse(entry).is_ok_and(|list| !list.is_empty());
    if entries.len() > TOKEN_ALLOWED_IPS_MAX {
        let rule = format_args!("must contain at most {TOKEN_ALLOWED_IPS_MAX} addresses or CIDR blocks");
        return Err(invalid(field, rule));
    }
    if let Some(at) = entries.iter().position(|entry| !is_valid(entry)) {
        let rule = format_args!(
            "must contain addresses or CIDR blocks such as 192.0.2.0/24; entry {} is invalid",
            at + 1
        );
        return Err(invalid(field, rule));
    }
    Ok((!entries.is_empty()).then(|| entries.to_vec()))
}

/// Returns whether `entries` allows `client`. `None` allows every address.
pub fn allows(entries: Option<&[String]>, client: IpAddr) -> bool {
    entries.is_none_or(|entries| Allowlist::parse(&entries.join(",")).is_ok_and(|list| list.permits(client)))
}

/// Whether the networks of a secret ID lie within those of its role. A secret ID without networks inherits the role's.
pub fn is_within(own: Option<&[String]>, role: Option<&[String]>) -> bool {
    let (Some(own), Some(role)) = (own, role) else { return true };
    let [own, role] = [own, role].map(|entries| Allowlist::parse(&entries.join(",")).ok());
    role.zip(own).is_some_and(|(role, own)| role.covers(&own))
}

fn token_type(requested: &str) -> Result<TokenText, AuthError> {
    if !TOKEN_TYPES.contains(&requested) {
        return Err(invalid("token_type", "must be default, service or batch"));
    }
    TokenText::parse(requested).map_err(|error| invalid("token_type", error))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Option<Vec<String>> {
        Some(texts.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn preserves_unset_fields() {
        let hour = Some(Seconds::new(3_600));
        let first = TokenSettingsInput { policies: texts(&["app"]), ttl: hour, ..Default::default() };
        let first = first.apply(TokenSettings::default()).unwrap();
        let second = TokenSettingsInput { allowed_ips: texts(&["10.0.0.0/8"]), ..Default::default() };
        let second = second.apply(first.clone()).unwrap();
        assert_eq!((&second.policies, second.ttl), (&first.policies, hour));
        let none =
            TokenSettingsInput { allowed_ips: texts(&[]), ttl: Some(Seconds::ZERO), ..Default::default() };
        let third = none.apply(second).unwrap();
        assert_eq!((third.allowed_ips, third.ttl), (None, None));
    }

    #[test]
    fn rejects_invalid_token_settings() {
        let second = |secs| Some(Seconds::new(secs));
        for bad in [
            TokenSettingsInput { policies: texts(&["app", "Root"]), ..Default::default() },
            TokenSettingsInput { token_type: Some("default-batch".to_owned()), ..Default::default() },
            TokenSettingsInput { allowed_ips: texts(&["host.example"]), ..Default::default() },
            TokenSettingsInput { allowed_ips: texts(&[""]), ..Default::default() },
            TokenSettingsInput { ttl: second(2), max_ttl: second(1), ..Default::default() },
            TokenSettingsInput { period: second(PERIOD_MAX.get() + 1), ..Default::default() },
        ] {
            assert!(bad.apply(TokenSettings::default()).is_err(), "{bad:?}");
        }
    }

    /// Regression test: an invalid CIDR was reported as too many entries.
    #[test]
    fn distinguishes_invalid_cidr_from_limit() {
        let refusal = |entries: &[String]| addresses("token_bound_cidrs", entries).unwrap_err().to_string();
        let wrong = refusal(&texts(&["10.0.0.0/8", "10.0.0.0/64"]).unwrap());
        assert!(wrong.contains("entry 2") && !wrong.contains("at most"), "{wrong}");
        assert!(refusal(&vec!["10.0.0.1".to_owned(); TOKEN_ALLOWED_IPS_MAX + 1]).contains("at most"));
    }
}
