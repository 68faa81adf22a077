//! What tokens a role gives, as somebody asks for it: the same fields for every method.

use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::auth::TokenSettings;
use hyperion_vault_core::limits::{PERIOD_MAX, TOKEN_ALLOWED_IPS_MAX, TOKEN_ROLES_MAX};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;

use super::settings::invalid;
use crate::error::AppError;

/// What clients ask for that mean a service token, the only kind there is.
const TOKEN_TYPES: [&str; 4] = ["", "default", "service", "default-service"];

/// What is asked for. What isn't said stays as it was.
#[derive(Debug, Clone, Default)]
pub struct TokenSettingsInput {
    pub policies: Option<Vec<String>>,
    /// Roles of the vault's own API.
    pub roles: Option<Vec<String>>,
    pub no_default_policy: Option<bool>,
    /// Of a life 0 means: none of its own.
    pub ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
    pub explicit_max_ttl: Option<Seconds>,
    pub period: Option<Seconds>,
    /// 0: as many as there are.
    pub uses_max: Option<u64>,
    pub allowed_ips: Option<Vec<String>>,
    pub token_type: Option<String>,
}

impl TokenSettingsInput {
    /// What was asked for in place of what was.
    pub(super) fn apply(&self, old: TokenSettings) -> Result<TokenSettings, AppError> {
        let uses_max = self.uses_max.map_or(old.uses_max, |uses| Some(uses).filter(|uses| *uses > 0));
        let settings = TokenSettings {
            policies: self.policies.as_deref().map_or(Ok(old.policies), policies)?,
            roles: self.roles.as_deref().map_or(Ok(old.roles), roles)?,
            no_default_policy: self.no_default_policy.unwrap_or(old.no_default_policy),
            ttl: life("token_ttl", self.ttl, old.ttl)?,
            max_ttl: life("token_max_ttl", self.max_ttl, old.max_ttl)?,
            explicit_max_ttl: life("token_explicit_max_ttl", self.explicit_max_ttl, old.explicit_max_ttl)?,
            period: life("token_period", self.period, old.period)?,
            uses_max,
            allowed_ips: match &self.allowed_ips {
                Some(entries) => addresses("token_bound_cidrs", entries)?,
                None => old.allowed_ips,
            },
            token_type: match &self.token_type {
                Some(asked) => Some(token_type(asked)?),
                None => old.token_type,
            },
        };
        match (settings.ttl, settings.max_ttl) {
            (Some(ttl), Some(max)) if ttl > max => {
                Err(invalid("token_ttl", "must not be longer than token_max_ttl"))
            }
            _ => Ok(settings),
        }
    }
}

pub(super) fn policies(names: &[String]) -> Result<PolicyNames, AppError> {
    let names = names
        .iter()
        .map(|name| PolicyName::parse(name.trim()).map_err(|error| invalid("a policy's name", error)));
    let names = PolicyNames::new(names.collect::<Result<Vec<_>, _>>()?);
    let names = names.map_err(|error| invalid("token_policies", error))?;
    if names.are_root() {
        return Err(invalid("token_policies", "must not name root: no login gives a root token"));
    }
    Ok(names)
}

pub(super) fn roles(names: &[String]) -> Result<Vec<RoleName>, AppError> {
    let names =
        names.iter().map(|name| RoleName::parse(name).map_err(|error| invalid("a role's name", error)));
    let mut names = names.collect::<Result<Vec<_>, _>>()?;
    names.sort_unstable();
    names.dedup();
    if names.len() > TOKEN_ROLES_MAX {
        return Err(invalid("token_roles", format_args!("must name at most {TOKEN_ROLES_MAX} roles")));
    }
    Ok(names)
}

/// A length of time: 0 is none.
pub(super) fn life(
    what: &str,
    asked: Option<Seconds>,
    old: Option<Seconds>,
) -> Result<Option<Seconds>, AppError> {
    match asked {
        None => Ok(old),
        Some(asked) if asked > PERIOD_MAX => {
            Err(invalid(what, format_args!("must be at most {} seconds", PERIOD_MAX.get())))
        }
        Some(asked) => Ok(Some(asked).filter(|asked| *asked > Seconds::ZERO)),
    }
}

/// Addresses and networks; none of them is no limit.
pub(super) fn addresses(what: &str, entries: &[String]) -> Result<Option<Vec<String>>, AppError> {
    let is_one =
        |entry: &String| !entry.contains(',') && Allowlist::parse(entry).is_ok_and(|list| !list.is_empty());
    if entries.len() > TOKEN_ALLOWED_IPS_MAX {
        let rule = format_args!("takes at most {TOKEN_ALLOWED_IPS_MAX} addresses or networks (CIDR)");
        return Err(invalid(what, rule));
    }
    if let Some(at) = entries.iter().position(|entry| !is_one(entry)) {
        let rule =
            format_args!("needs addresses or networks such as 192.0.2.0/24; entry {} is neither", at + 1);
        return Err(invalid(what, rule));
    }
    Ok((!entries.is_empty()).then(|| entries.to_vec()))
}

fn token_type(asked: &str) -> Result<TokenText, AppError> {
    if !TOKEN_TYPES.contains(&asked) {
        return Err(invalid("token_type", "must be service: there are no other tokens"));
    }
    TokenText::parse(asked).map_err(|error| invalid("token_type", error))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Option<Vec<String>> {
        Some(texts.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn what_is_not_said_stays() {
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
    fn what_no_login_gives_is_refused_when_it_is_asked_for() {
        let second = |secs| Some(Seconds::new(secs));
        for bad in [
            TokenSettingsInput { policies: texts(&["app", "Root"]), ..Default::default() },
            TokenSettingsInput { token_type: Some("batch".to_owned()), ..Default::default() },
            TokenSettingsInput { allowed_ips: texts(&["host.example"]), ..Default::default() },
            TokenSettingsInput { allowed_ips: texts(&[""]), ..Default::default() },
            TokenSettingsInput { ttl: second(2), max_ttl: second(1), ..Default::default() },
            TokenSettingsInput { period: second(PERIOD_MAX.get() + 1), ..Default::default() },
        ] {
            assert!(bad.apply(TokenSettings::default()).is_err(), "{bad:?}");
        }
    }

    /// A wrong one was told that there were too many.
    #[test]
    fn a_wrong_network_is_told_from_too_many() {
        let refusal = |entries: &[String]| addresses("token_bound_cidrs", entries).unwrap_err().to_string();
        let wrong = refusal(&texts(&["10.0.0.0/8", "10.0.0.0/64"]).unwrap());
        assert!(wrong.contains("entry 2") && !wrong.contains("at most"), "{wrong}");
        assert!(refusal(&vec!["10.0.0.1".to_owned(); TOKEN_ALLOWED_IPS_MAX + 1]).contains("at most"));
    }
}
