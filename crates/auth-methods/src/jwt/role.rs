//! Reads, validates and writes JWT and OIDC roles.

use std::collections::BTreeMap;

use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, LoginOption, invalid, merged};
use hyperion_vault_core::auth::{InertChange, JwtRole};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::FieldKind::Choice;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Field, FieldKind, Input, Inputs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::bound_claims::BoundClaims;
use super::stored::{Slot, stored_inputs};
use crate::identity_provider::checked_url;

/// Maximum entries in each of a role's lists and maps.
const CLAIMS_MAX: usize = 64;
/// A larger leeway would in effect disable expiry.
const CLOCK_SKEW_SECS_MAX: u64 = 86_400;

/// Vault uses the two leeways only to derive a missing `exp` or `nbf` claim.
pub(super) const INERT: &inert::Table = &[
    ("expiration_leeway", Kind::Leeway),
    ("not_before_leeway", Kind::Leeway),
    ("user_claim_json_pointer", Kind::Flag(false)),
    ("verbose_oidc_logging", Kind::Flag(false)),
];
/// Applies unless `groups_claim_required` is set. It is false for a role from a release that accepted a JWT without the claim.
const GROUPS_REQUIRED_DEFAULT: LoginOption<bool> = LoginOption::new("groups_claim_required_default");

pub(super) fn requires_groups(role: &JwtRole) -> bool {
    let decided = RoleFields::load(role).groups_claim_required;
    decided.unwrap_or_else(|| GROUPS_REQUIRED_DEFAULT.get(&role.token.inert))
}

stored_inputs! {
    #[derive(Serialize)]
    pub(super) struct RoleFields for JwtRole {
        role_type: String as row.is_interactive => labeled("Logs in with") keyed("type")
            shown_as(Choice(&["jwt", "oidc"])) choice_labels(&["A JWT, as from a CI job", "Single sign-on"]),
        user_claim: String as row.user_claim => initially("sub"),
        bound_audiences: Vec<String> as row.bound_audiences => labeled("Allowed audiences") keyed("audiences"),
        bound_subject: String as row.bound_subject => labeled("Required subject") keyed("subject"),
        bound_claims: BoundClaims as row => labeled("Required claims") keyed("claims"),
        bound_claims_type: String = "string" as row.bound_claims_are_globs
            => labeled("Claims match") keyed("matching")
            shown_as(Choice(&["string", "glob"])) choice_labels(&["Exactly", "With * as a wildcard"]),
        groups_claim: String as row.groups_claim,
        /// One per line. Only for single sign-on, as are the scopes.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        allowed_redirect_uris: Vec<String> as row.allowed_redirect_uris
            => labeled("Redirect URIs") keyed("redirects"),
        #[serde(skip_serializing_if = "Vec::is_empty")]
        oidc_scopes: Vec<String> as row.scopes => labeled("Scopes") keyed("scopes"),
        /// The claims to copy, each with its key in the token's metadata.
        claim_mappings: Option<BTreeMap<String, String>> as row.claim_mappings => api_only,
        /// Refuses a token that lacks the groups claim.
        #[serde(skip_serializing_if = "Option::is_none")]
        groups_claim_required: Option<bool> as row.token.inert => api_only,
        /// Refuses the jobs of GitLab's merge requests. With auto, only a role with user_claim sub that binds exactly
        /// project_path, ref, ref_type and ref_protected does.
        #[serde(skip_serializing_if = "Switch::is_automatic")]
        refuse_merge_requests: Switch = "auto" as row.token.inert => labeled("Refuse merge requests")
            choice_labels(&["Automatic", "Yes", "No"]),
        /// The tolerance for the token's times.
        clock_skew_leeway: Leeway as row.clock_skew => api_only,
    }
}

/// On, off, or left to the rest of the role.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Switch(Option<bool>);

impl Switch {
    fn is_automatic(&self) -> bool {
        self.0.is_none()
    }
}

impl Input for Switch {
    const KIND: FieldKind = Choice(&["auto", "true", "false"]);

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        Ok(match fields.text(field.name)?.as_deref() {
            None => None,
            Some("" | "auto") => Some(Switch(None)),
            Some(_) => Some(Switch(fields.flag(field.name)?)),
        })
    }
}

/// In seconds. Zero selects the default, and a negative value allows none.
#[derive(Default, Serialize)]
pub(super) struct Leeway(i64);

impl Input for Leeway {
    const KIND: FieldKind = FieldKind::Duration;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        Ok(fields.signed_seconds(field.name)?.map(Leeway))
    }
}

impl Slot<Leeway> for Option<Seconds> {
    fn load(&self, _: &Field) -> Leeway {
        Leeway(match self.map(Seconds::get) {
            None => 0,
            Some(0) => -1,
            Some(seconds) => i64::try_from(seconds).unwrap_or(i64::MAX),
        })
    }

    fn store(&mut self, field: &Field, value: Leeway) -> Result<(), AuthError> {
        *self = match u64::try_from(value.0) {
            Ok(0) => None,
            Ok(seconds @ ..=CLOCK_SKEW_SECS_MAX) => Some(Seconds::new(seconds)),
            Ok(_) => {
                return Err(invalid(field.name, format!("must be at most {CLOCK_SKEW_SECS_MAX} seconds")));
            }
            Err(_) => Some(Seconds::ZERO),
        };
        Ok(())
    }
}

pub(super) fn response(role: JwtRole) -> Value {
    let mut fields = RoleFields::load(&role);
    if role.refuses_merge_requests() {
        fields.refuse_merge_requests = Switch(Some(true));
    }
    merged([
        json!(fields),
        json!(TokenFields::new(&role.token)),
        inert::values(INERT, role.inert.as_ref()).into(),
        // A maximum authentication age is rejected.
        json!({"max_age": 0}),
    ])
}

pub(super) fn apply(old: Option<JwtRole>, fields: &Fields<'_>) -> Result<JwtRole, AuthError> {
    let new = old.as_ref().map(RoleFields::load).unwrap_or_default().updated(fields)?;
    let mut role = old.unwrap_or_else(|| JwtRole {
        is_interactive: !new.allowed_redirect_uris.is_empty(),
        ..JwtRole::default()
    });
    let had_groups = role.groups_claim.is_some();
    let refused_merge_requests = role.refuses_merge_requests();
    new.store(&mut role)?;
    role.token = token_fields::read(fields)?.apply(role.token)?;
    role.inert = inert::read(INERT, fields)?.apply(role.inert);
    if role.groups_claim.is_some() && !had_groups {
        GROUPS_REQUIRED_DEFAULT.set(&mut role.token.inert, &true);
    }
    // Binding a further claim narrows a role, so it must not admit merge requests.
    let field = JwtRole::MERGE_REQUESTS_FIELD;
    if refused_merge_requests && !role.refuses_merge_requests() && fields.text(field)?.is_none() {
        role.token.inert = InertChange(vec![(field, Some(true.to_string()))]).apply(role.token.inert.take());
    }
    check(&role)?;
    Ok(role)
}

fn check(role: &JwtRole) -> Result<(), AuthError> {
    if role.user_claim.is_empty() {
        return Err(invalid(
            "user_claim",
            "is required; set it to the claim that identifies the user, such as sub",
        ));
    }
    check_redirects(role)?;
    // The client ID is the audience of an OIDC role.
    if !role.has_bindings()
        && !role.is_interactive
        && role.token.allowed_ips.as_ref().is_none_or(Vec::is_empty)
    {
        let message = "a role must have bound_audiences, bound_subject or bound_claims to restrict which tokens it accepts";
        return Err(AuthError::Invalid(message.to_owned()));
    }
    if role.bound_claims.values().any(|values| values.is_empty() || values.len() > CLAIMS_MAX) {
        return Err(invalid("bound_claims", format_args!("needs 1 to {CLAIMS_MAX} values for each claim")));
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
    // Plain HTTP only causes a warning.
    uris.iter().filter(|_| role.is_interactive).try_for_each(|uri| {
        checked_url("allowed_redirect_uris", &uri.replacen("http://", "https://", 1)).map(drop)
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn edit(old: &JwtRole, body: Value) -> Result<JwtRole, AuthError> {
        apply(Some(old.clone()), &Fields::parse(body.to_string().as_bytes()).unwrap())
    }

    fn create(body: Value) -> Result<JwtRole, AuthError> {
        apply(
            None,
            &Fields::parse(merged([json!({"user_claim": "sub"}), body]).to_string().as_bytes()).unwrap(),
        )
    }

    #[test]
    fn rejects_role_without_bindings() {
        assert!(create(json!({"bound_audiences": ["vault"]})).is_ok());
        for bad in [
            json!({}),
            json!({"bound_audiences": ["vault"], "user_claim": null}),
            json!({"bound_audiences": []}),
            json!({"bound_audiences": [""]}),
            json!({"bound_subject": ""}),
            json!({"bound_claims": {"ref": []}}),
            json!({"bound_claims": {"ref": "a"}, "bound_claims_type": "any"}),
            json!({"bound_claims": {"ref": "a"}, "role_type": "oidc"}),
        ] {
            assert!(create(bad.clone()).is_err(), "{bad}");
        }
    }

    #[test]
    fn validates_oidc_roles() {
        let people = |more| {
            let base = json!({"allowed_redirect_uris": "https://vault.example/ui/signed-in", "groups_claim": "groups"});
            create(merged([base, more]))
        };
        let role = people(json!({})).unwrap();
        assert!(role.is_interactive);
        assert_eq!(edit(&role, json!({})).unwrap(), role);
        assert!(people(json!({"policies": "shop", "bound_audiences": "vault"})).is_ok());
        for bad in [
            json!({"role_type": "jwt"}),
            json!({"allowed_redirect_uris": "ftp://vault.example/ui/signed-in"}),
            json!({"role_type": "oidc", "allowed_redirect_uris": null}),
        ] {
            assert!(people(bad.clone()).is_err(), "{bad}");
        }
    }

    #[test]
    fn unused_redirect_uris_are_checked_when_the_type_changes() {
        let body = json!({"role_type": "jwt", "bound_subject": "a", "allowed_redirect_uris": "unused"});
        let role = create(body).unwrap();
        assert!(!edit(&role, json!({})).unwrap().is_interactive);
        assert!(!edit(&role, json!({"role_type": ""})).unwrap().is_interactive);
        assert!(edit(&role, json!({"role_type": "oidc"})).is_err());
    }

    #[test]
    fn rejects_removing_last_binding() {
        let bound = create(json!({"bound_claims": {"ref": "main"}})).unwrap();
        assert!(edit(&bound, json!({"bound_claims": {}})).is_err());
        assert_eq!(edit(&bound, json!({})).unwrap(), bound);
    }

    #[test]
    fn groups_requirement_is_stored_as_released_nodes_read_it() {
        let stored = |role: &JwtRole| {
            let inert = role.token.inert.as_ref().unwrap();
            json!([inert.get("groups_claim_required"), inert.get("groups_claim_required_default")])
        };
        let role = create(json!({"bound_subject": "a", "groups_claim": "groups"})).unwrap();
        assert_eq!(stored(&role), json!([null, "true"]));
        let exempt = edit(&role, json!({"groups_claim_required": false})).unwrap();
        assert_eq!(stored(&exempt), json!(["false", "true"]));
        assert_eq!(edit(&exempt, json!({})).unwrap(), exempt);
    }
}
