//! Validates JWT and OIDC role definitions.

use std::collections::BTreeMap;

use hyperion_vault_auth::{AuthError, SettingInput, TokenSettingsInput, invalid};
use hyperion_vault_core::auth::{InertChange, JwtRole};
use hyperion_vault_core::time::Seconds;

use crate::identity_provider::checked_url;

/// Maximum entries in each of a role's lists and maps.
const CLAIMS_MAX: usize = 64;
/// A larger leeway would in effect disable expiry.
const CLOCK_SKEW_SECS_MAX: u64 = 86_400;

/// Whether a JWT must have the role's groups claim, and the default for that. They are stored like inert fields, so that
/// roles can be written during a rolling upgrade. A role from an earlier version has neither, and accepts such a JWT.
pub(super) const GROUPS_REQUIRED: &str = "groups_claim_required";
const GROUPS_REQUIRED_DEFAULT: &str = "groups_claim_required_default";

pub(super) fn requires_groups(role: &JwtRole) -> bool {
    let stored = |name| role.token.inert.as_ref()?.get(name);
    stored(GROUPS_REQUIRED).or(stored(GROUPS_REQUIRED_DEFAULT)) == Some("true")
}

/// An update to a role. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
pub(crate) struct JwtRoleInput {
    /// `jwt` or `oidc`. A new role defaults to `oidc` if it has redirect URIs.
    pub role_type: Option<String>,
    pub user_claim: Option<String>,
    pub bound_audiences: Option<Vec<String>>,
    pub bound_subject: Option<String>,
    pub bound_claims: Option<BTreeMap<String, Vec<String>>>,
    /// `string` or `glob`.
    pub bound_claims_type: Option<String>,
    pub claim_mappings: Option<BTreeMap<String, String>>,
    pub groups_claim: Option<String>,
    /// The URIs to which the issuer may redirect after sign-in.
    pub allowed_redirect_uris: Option<Vec<String>>,
    /// Scopes to request in addition to `openid`.
    pub scopes: Option<Vec<String>>,
    /// Allowed clock skew in seconds. Zero selects the default, and a negative value allows none.
    pub clock_skew: Option<i64>,
    pub token: TokenSettingsInput,
    pub inert: InertChange,
}

impl SettingInput for JwtRoleInput {
    type Setting = JwtRole;

    fn apply(&self, old: Option<JwtRole>) -> Result<JwtRole, AuthError> {
        let is_interactive = old.as_ref().map(|old| old.is_interactive);
        let old = old.unwrap_or_default();
        let list = |input: &Option<Vec<String>>, old| match input {
            Some(input) => Some(input.clone()).filter(|input| !input.is_empty()),
            None => old,
        };
        let redirects = list(&self.allowed_redirect_uris, old.allowed_redirect_uris);
        let is_interactive = match self.role_type.as_deref() {
            None | Some("") => is_interactive.unwrap_or(redirects.is_some()),
            Some("jwt") => false,
            Some("oidc") => true,
            Some(_) => return Err(invalid("role_type", "must be jwt or oidc")),
        };
        let text = |input: &Option<String>, old| match input {
            Some(input) => Some(input.clone()).filter(|input| !input.is_empty()),
            None => old,
        };
        let had_groups = old.groups_claim.is_some();
        let mut role = JwtRole {
            is_interactive,
            user_claim: self.user_claim.clone().unwrap_or(old.user_claim),
            bound_audiences: self.bound_audiences.clone().unwrap_or(old.bound_audiences),
            bound_claims: self.bound_claims.clone().unwrap_or(old.bound_claims),
            bound_claims_are_globs: match self.bound_claims_type.as_deref() {
                None => old.bound_claims_are_globs,
                Some("" | "string") => false,
                Some("glob") => true,
                Some(_) => return Err(invalid("bound_claims_type", "must be string or glob")),
            },
            claim_mappings: self.claim_mappings.clone().unwrap_or(old.claim_mappings),
            token: self.token.apply(old.token)?,
            bound_subject: text(&self.bound_subject, old.bound_subject),
            groups_claim: text(&self.groups_claim, old.groups_claim),
            allowed_redirect_uris: redirects,
            scopes: list(&self.scopes, old.scopes),
            clock_skew: self.clock_skew.map_or(Ok(old.clock_skew), clock_skew)?,
            inert: self.inert.apply(old.inert),
        };
        if role.groups_claim.is_some() && !had_groups {
            let default = InertChange(vec![(GROUPS_REQUIRED_DEFAULT, Some(true.to_string()))]);
            role.token.inert = default.apply(role.token.inert);
        }
        check(&role)?;
        Ok(role)
    }
}

fn clock_skew(seconds: i64) -> Result<Option<Seconds>, AuthError> {
    match u64::try_from(seconds) {
        Ok(0) => Ok(None),
        Ok(seconds @ ..=CLOCK_SKEW_SECS_MAX) => Ok(Some(Seconds::new(seconds))),
        Ok(_) => {
            Err(invalid("clock_skew_leeway", format_args!("must be at most {CLOCK_SKEW_SECS_MAX} seconds")))
        }
        Err(_) => Ok(Some(Seconds::ZERO)),
    }
}

fn check(role: &JwtRole) -> Result<(), AuthError> {
    if role.user_claim.is_empty() {
        return Err(invalid(
            "user_claim",
            "is required; set it to the claim that identifies the user, such as sub",
        ));
    }
    check_redirects(role)?;
    if !role.has_bindings() && !grants_only_via_groups(role) {
        let message = "a role must have bound_audiences, bound_subject or bound_claims to restrict which tokens it accepts";
        return Err(AuthError::Invalid(message.to_owned()));
    }
    let values = role.bound_claims.values();
    // Reject empty lists and bare `*` globs, which are not meaningful constraints.
    let binds_nothing = |value: &String| role.bound_claims_are_globs && value.chars().all(|ch| ch == '*');
    if values
        .clone()
        .any(|values| values.is_empty() || values.len() > CLAIMS_MAX || values.iter().any(binds_nothing))
    {
        return Err(invalid(
            "bound_claims",
            format_args!("needs 1 to {CLAIMS_MAX} values for each claim, not *"),
        ));
    }
    if role.bound_audiences.iter().any(String::is_empty) {
        return Err(invalid("bound_audiences", "must not contain empty strings"));
    }
    let lengths = [role.bound_claims.len(), role.claim_mappings.len(), role.bound_audiences.len()];
    if lengths.iter().any(|length| *length > CLAIMS_MAX) {
        return Err(AuthError::Invalid(format!(
            "bound_audiences, bound_claims and claim_mappings are each limited to {CLAIMS_MAX} entries"
        )));
    }
    Ok(())
}

/// OIDC roles require redirect URIs. JWT roles store them unused, because hvac demands them for every role.
fn check_redirects(role: &JwtRole) -> Result<(), AuthError> {
    let uris = role.allowed_redirect_uris.as_deref().unwrap_or_default();
    if uris.is_empty() && role.is_interactive {
        return Err(invalid("allowed_redirect_uris", "is required for roles of type oidc"));
    }
    if [uris.len(), role.scopes.as_ref().map_or(0, Vec::len)].iter().any(|length| *length > CLAIMS_MAX) {
        return Err(invalid(
            "allowed_redirect_uris",
            format_args!("and oidc_scopes are each limited to {CLAIMS_MAX} entries"),
        ));
    }
    uris.iter()
        .filter(|_| role.is_interactive)
        .try_for_each(|uri| checked_url("allowed_redirect_uris", uri).map(drop))
}

/// Returns whether this is an OIDC role that grants access only through group mappings.
fn grants_only_via_groups(role: &JwtRole) -> bool {
    let gives_nothing = role.token.policies.as_slice().is_empty() && role.token.roles.is_empty();
    role.is_interactive && role.groups_claim.is_some() && gives_nothing
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn input() -> JwtRoleInput {
        JwtRoleInput { user_claim: Some("sub".to_owned()), ..JwtRoleInput::default() }
    }

    fn claims(values: &[&str]) -> Option<BTreeMap<String, Vec<String>>> {
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        Some(BTreeMap::from([("ref".to_owned(), values)]))
    }

    #[test]
    fn rejects_role_without_bindings() {
        let audience = Some(vec!["vault".to_owned()]);
        assert!(JwtRoleInput { bound_audiences: audience.clone(), ..input() }.apply(None).is_ok());
        for bad in [
            input(),
            JwtRoleInput { bound_audiences: audience, ..JwtRoleInput::default() },
            JwtRoleInput { bound_audiences: Some(vec![]), ..input() },
            JwtRoleInput { bound_audiences: Some(vec![String::new()]), ..input() },
            JwtRoleInput { bound_subject: Some(String::new()), ..input() },
            JwtRoleInput { bound_claims: claims(&[]), ..input() },
            JwtRoleInput {
                bound_claims: claims(&["*"]),
                bound_claims_type: Some("glob".to_owned()),
                ..input()
            },
            JwtRoleInput {
                bound_claims: claims(&["a"]),
                bound_claims_type: Some("any".to_owned()),
                ..input()
            },
            JwtRoleInput { bound_claims: claims(&["a"]), role_type: Some("oidc".to_owned()), ..input() },
        ] {
            assert!(bad.apply(None).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn validates_oidc_roles() {
        let uris = |uri: &str| Some(vec![uri.to_owned()]);
        let people = || JwtRoleInput {
            allowed_redirect_uris: uris("https://vault.example/ui/signed-in"),
            groups_claim: Some("groups".to_owned()),
            ..input()
        };
        let role = people().apply(None).unwrap();
        assert!(role.is_interactive);
        assert_eq!(JwtRoleInput::default().apply(Some(role.clone())).unwrap(), role);
        let token_settings =
            TokenSettingsInput { policies: Some(vec!["shop".to_owned()]), ..Default::default() };
        let bound = Some(vec!["vault".to_owned()]);
        assert!(
            JwtRoleInput { token: token_settings.clone(), bound_audiences: bound, ..people() }
                .apply(None)
                .is_ok()
        );
        for bad in [
            JwtRoleInput { token: token_settings, ..people() },
            JwtRoleInput { groups_claim: None, ..people() },
            JwtRoleInput { allowed_redirect_uris: uris("http://vault.example/ui/signed-in"), ..people() },
            JwtRoleInput { role_type: Some("oidc".to_owned()), allowed_redirect_uris: None, ..people() },
        ] {
            assert!(bad.apply(None).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn unused_redirect_uris_are_checked_when_the_type_changes() {
        let machines = JwtRoleInput {
            role_type: Some("jwt".to_owned()),
            bound_subject: Some("a".to_owned()),
            allowed_redirect_uris: Some(vec!["http://unused.example".to_owned()]),
            ..input()
        };
        let role = machines.apply(None).unwrap();
        assert!(!JwtRoleInput::default().apply(Some(role.clone())).unwrap().is_interactive);
        assert!(JwtRoleInput { role_type: Some("oidc".to_owned()), ..input() }.apply(Some(role)).is_err());
    }

    #[test]
    fn rejects_removing_last_binding() {
        let bound = JwtRoleInput { bound_claims: claims(&["main"]), ..input() }.apply(None).unwrap();
        let unbound = JwtRoleInput { bound_claims: Some(BTreeMap::new()), ..JwtRoleInput::default() };
        assert!(unbound.apply(Some(bound.clone())).is_err());
        assert_eq!(JwtRoleInput::default().apply(Some(bound.clone())).unwrap(), bound);
    }
}
