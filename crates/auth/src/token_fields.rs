//! The `token_*` fields shared by the roles and users of all auth methods.

use hyperion_vault_core::auth::{InertChange, TokenSettings};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::Field;
use hyperion_vault_engine::FieldKind::{Duration, Flag, Json, List, Number, Text};
use hyperion_vault_engine::fields::Fields;
use serde::Serialize;
use serde_json::json;

use crate::inert::{self, Kind};
use crate::{AuthError, TokenSettingsInput};

/// What [`read`] takes. The fields without help are deprecated or have no effect.
pub const FIELDS: &[Field] = &[
    Field::new("token_roles", List, "Roles. Only admins can assign an admin role.").api_only(),
    Field::new("token_policies", List, "Policies.").cleared_by_null().api_only(),
    Field::new("token_no_default_policy", Flag, "Omits the `default` policy.").api_only(),
    Field::new("token_ttl", Duration, "The initial TTL. Defaults to the mount's tuning, or 1 hour.")
        .api_only(),
    Field::new(
        "token_max_ttl",
        Duration,
        "The lifetime including renewals. Defaults to the mount's tuning, or 32 days, or 10 hours for people with OIDC or LDAP.",
    )
    .api_only(),
    Field::new(
        "token_period",
        Duration,
        "The TTL after each renewal. The token can then be renewed indefinitely.",
    )
    .api_only(),
    Field::new("token_explicit_max_ttl", Duration, "A lifetime that not even a periodic token exceeds.")
        .api_only(),
    Field::new("token_num_uses", Number, "The maximum number of requests.").api_only(),
    Field::new(
        "token_bound_cidrs",
        List,
        "The addresses from which the token can be used and, except with AppRole, issued.",
    )
    .api_only(),
    Field::new("token_type", Text, "`default`, `service` or `batch`.").api_only(),
    Field::new("alias_metadata", Json, "").api_only(),
    Field::new("bound_cidrs", List, "").api_only(),
    Field::new("max_ttl", Duration, "").api_only(),
    Field::new("num_uses", Number, "").api_only(),
    Field::new("period", Duration, "").api_only(),
    Field::new("policies", List, "").cleared_by_null().api_only(),
    Field::new("ttl", Duration, "").api_only(),
];

const POLICIES: &str = "token_policies";
const INERT: &inert::Table = &[("alias_metadata", Kind::Map)];
/// Deprecated field names and their replacements.
const DEPRECATED: [(&str, &str); 6] = [
    ("bound_cidrs", "token_bound_cidrs"),
    ("max_ttl", "token_max_ttl"),
    ("num_uses", "token_num_uses"),
    ("period", "token_period"),
    ("policies", POLICIES),
    ("ttl", "token_ttl"),
];

/// Parses the token settings, accepting the deprecated field names that some clients still send.
pub fn read(fields: &Fields<'_>) -> Result<TokenSettingsInput, AuthError> {
    let seconds = |name, old_name| {
        let value = fields.seconds(name)?;
        let legacy_value = fields.seconds(old_name)?;
        Ok::<_, AuthError>(value.or(legacy_value))
    };
    let uses_max = count(fields, "token_num_uses")?;
    let legacy_uses_max = count(fields, "num_uses")?;
    Ok(TokenSettingsInput {
        policies: policies(fields)?,
        roles: fields.strings("token_roles")?,
        no_default_policy: fields.flag("token_no_default_policy")?,
        ttl: seconds("token_ttl", "ttl")?,
        max_ttl: seconds("token_max_ttl", "max_ttl")?,
        explicit_max_ttl: fields.seconds("token_explicit_max_ttl")?,
        period: seconds("token_period", "period")?,
        uses_max: uses_max.or(legacy_uses_max),
        allowed_ips: strings(fields, "token_bound_cidrs", "bound_cidrs")?,
        token_type: fields.text("token_type")?,
        inert: as_written(fields)?,
    })
}

/// Records the order of the policies and the use of deprecated names. Vault returns both, and Terraform compares them.
fn as_written(fields: &Fields<'_>) -> Result<InertChange, AuthError> {
    let mut change = inert::read(INERT, fields)?;
    for (old_name, name) in DEPRECATED {
        if fields.has(old_name) || fields.has(name) {
            change.0.push((old_name, fields.has(old_name).then(|| true.to_string())));
        }
    }
    if policies(fields)?.is_some() {
        let names = fields.strings(POLICIES)?.filter(|names| !names.is_sorted());
        change.0.push((POLICIES, names.map(|names| json!(names).to_string())));
    }
    Ok(change)
}

/// Returns the policies in the order in which they were written.
fn policy_list(settings: &TokenSettings) -> Vec<String> {
    let written = settings.inert.as_ref().and_then(|stored| serde_json::from_str(stored.get(POLICIES)?).ok());
    let written: Vec<String> = written.unwrap_or_default();
    let mut names: Vec<String> = settings.policies.iter().map(ToString::to_string).collect();
    names.sort_by_cached_key(|name| written.iter().position(|other| other.trim().eq_ignore_ascii_case(name)));
    names
}

pub fn policies(fields: &Fields<'_>) -> Result<Option<Vec<String>>, AuthError> {
    strings(fields, "token_policies", "policies")
}

/// Whether a login gets a role, or a policy other than `default`.
#[must_use]
pub fn grants_rights(token: &TokenSettings) -> bool {
    !token.roles.is_empty() || token.policies.as_slice().iter().any(|policy| !policy.is_default())
}

/// Always reads both names, so that neither is reported as an unknown field.
fn strings(
    fields: &Fields<'_>,
    name: &'static str,
    old_name: &'static str,
) -> Result<Option<Vec<String>>, AuthError> {
    let value = fields.strings(name)?;
    let legacy_value = fields.strings(old_name)?;
    Ok(value.or(legacy_value))
}

/// Parses a non-negative integer.
pub fn count(fields: &Fields<'_>, name: &'static str) -> Result<Option<u64>, AuthError> {
    let number = fields.number(name)?.map(u64::try_from).transpose();
    number.map_err(|_| AuthError::invalid(format!("{name} must not be negative")))
}

/// The token settings in a role or user response.
#[derive(Serialize)]
pub struct TokenFields {
    token_bound_cidrs: Vec<String>,
    token_explicit_max_ttl: u64,
    token_max_ttl: u64,
    token_no_default_policy: bool,
    token_num_uses: u64,
    token_period: u64,
    token_policies: Vec<String>,
    /// Native API roles. This field is an extension to Vault's API.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    token_roles: Vec<String>,
    token_ttl: u64,
    token_type: String,
    #[serde(flatten)]
    inert: inert::Values,
}

impl TokenFields {
    pub fn new(settings: &TokenSettings) -> TokenFields {
        let token_type = settings.token_type.as_ref().map(ToString::to_string).unwrap_or_default();
        let mut fields = TokenFields {
            inert: inert::stored_values(INERT, settings.inert.as_ref()),
            token_bound_cidrs: settings.allowed_ips.clone().unwrap_or_default(),
            token_explicit_max_ttl: secs(settings.explicit_max_ttl),
            token_max_ttl: secs(settings.max_ttl),
            token_no_default_policy: settings.no_default_policy,
            token_num_uses: settings.uses_max.unwrap_or_default(),
            token_period: secs(settings.period),
            token_policies: policy_list(settings),
            token_roles: settings.roles.iter().map(ToString::to_string).collect(),
            token_ttl: secs(settings.ttl),
            token_type: if token_type.is_empty() { "default".to_owned() } else { token_type },
        };
        let current = json!(fields);
        for (old_name, name) in DEPRECATED {
            let value =
                settings.inert.as_ref().and_then(|stored| stored.get(old_name)).and(current.get(name));
            fields.inert.extend(value.map(|value| (old_name.to_owned(), value.clone())));
        }
        fields
    }
}

/// Returns the duration in seconds, or 0 if it is not set.
pub fn secs(ttl: Option<Seconds>) -> u64 {
    ttl.unwrap_or(Seconds::ZERO).get()
}
