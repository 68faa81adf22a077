//! `auth/token/roles/…`: token roles, which constrain the tokens created with them.

use std::sync::OnceLock;

use hyperion_vault_app::access::auth_mounts::TOKEN_MOUNT;
use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_core::auth::{AuthName, SettingName, TokenRole, TokenSettings, TokenType};
use hyperion_vault_core::permissions::parse_roles;
use hyperion_vault_core::policy::call::{DeleteSetting, ListSettings, ReadSetting};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::{Field, FieldKind, nulls};
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;
use serde_json::json;

use crate::VaultApi;
use crate::error::invalid;
use crate::fields::{Fields, InvalidFields};
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;
use crate::{auth, inert, unknown_fields};

/// Fields that clients send but that are ignored with a warning. A token's TTL and policies come from the request that
/// creates it.
const IGNORED_FIELDS: [&str; 3] = ["token_max_ttl", "token_policies", "token_ttl"];
/// Releases stored this list without applying it. It is read back from there, and takes effect when it is written.
const INERT: &inert::Table = &[("allowed_entity_aliases", inert::Kind::List)];
/// A role without allowed policies and roles passes on all of its caller's, so those lists are restrictions.
const GRANTS: &[Field] = &[
    Field::new("allowed_entity_aliases", FieldKind::List, "").cleared_by_null(),
    Field::new("orphan", FieldKind::Flag, "").cleared_by_null(),
    Field::new("renewable", FieldKind::Flag, "").cleared_by_null(),
];

#[derive(Serialize)]
struct RoleResponse {
    allowed_policies: Vec<String>,
    allowed_policies_glob: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allowed_roles: Vec<String>,
    disallowed_policies: Vec<String>,
    disallowed_policies_glob: Vec<String>,
    explicit_max_ttl: u64,
    name: String,
    orphan: bool,
    path_suffix: String,
    period: u64,
    renewable: bool,
    token_bound_cidrs: Vec<String>,
    token_explicit_max_ttl: u64,
    token_no_default_policy: bool,
    token_num_uses: u64,
    token_period: u64,
    token_type: String,
    #[serde(flatten)]
    inert: inert::Values,
}

impl RoleResponse {
    fn new(name: &AuthName, role: TokenRole) -> RoleResponse {
        let names = |names: &PolicyNames| names.iter().map(ToString::to_string).collect();
        let secs = |ttl: Option<Seconds>| ttl.unwrap_or(Seconds::ZERO).get();
        let TokenSettings { explicit_max_ttl, period, no_default_policy, uses_max, .. } = role.token;
        RoleResponse {
            inert: inert::stored_values(INERT, role.token.inert.as_ref()),
            allowed_policies: names(&role.allowed_policies),
            allowed_policies_glob: names(&role.allowed_policies_glob),
            allowed_roles: role.token.roles.iter().map(ToString::to_string).collect(),
            disallowed_policies: names(&role.disallowed_policies),
            disallowed_policies_glob: names(&role.disallowed_policies_glob),
            explicit_max_ttl: 0,
            name: name.to_string(),
            orphan: role.is_orphan,
            path_suffix: role.path_suffix.map(|text| text.to_string()).unwrap_or_default(),
            period: 0,
            renewable: role.is_renewable,
            token_bound_cidrs: role.token.allowed_ips.unwrap_or_default(),
            token_explicit_max_ttl: secs(explicit_max_ttl),
            token_no_default_policy: no_default_policy,
            token_num_uses: uses_max.unwrap_or_default(),
            token_period: secs(period),
            token_type: role
                .token
                .token_type
                .map_or_else(|| "default-service".to_owned(), |text| text.to_string()),
        }
    }
}

pub(crate) async fn list(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    #[derive(Serialize)]
    struct Keys {
        keys: Vec<String>,
    }
    let roles = SettingName::<TokenRole>::for_mount(auth_name(TOKEN_MOUNT)?);
    let permit = call.principal()?.permit(ListSettings(roles))?;
    let keys = api.cluster_settings.list(&permit)?;
    Ok(if keys.is_empty() { Reply::not_found() } else { Reply::json(&Keys { keys }) })
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(ReadSetting(role_name(call)?))?;
    let role = api.cluster_settings.read(&permit)?;
    Ok(role
        .map_or_else(Reply::not_found, |role| Reply::json(&RoleResponse::new(permit.target().name(), role))))
}

pub(crate) async fn write(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let permit = api.cluster_settings.permit_write(&caller, role_name(call)?)?;
    let fields = nulls::clear(Fields::parse(&body)?, GRANTS);
    let inert = inert::read(INERT, &fields)?;
    let written = OnceLock::new();
    let former = OnceLock::new();
    let change = |role: Option<TokenRole>| {
        former.get_or_init(|| role.clone());
        let mut role = apply_fields(role.unwrap_or_else(TokenRole::unrestricted), &fields)?;
        role.token.inert = inert.apply(role.token.inert);
        written.get_or_init(|| role.clone());
        Ok(role)
    };
    // A dry run validates the fields and marks them as read before the check for unknown ones.
    apply_fields(TokenRole::default(), &fields)?;
    let mut warnings = unknown_fields::check(&fields, &IGNORED_FIELDS)?;
    if !warnings.is_empty() {
        call.audit.set_success_status(200);
    }
    let stored = api.service_tokens.token_role(permit.target().name());
    api.cluster_settings.write(&permit, &mut call.audit, change).await?;
    let after = written.into_inner().map(shown);
    if let Some((before, after)) = former.into_inner().flatten().map(shown).zip(after.as_ref()) {
        let [before, after] = [&before, after].map(|role| json!(role).to_string());
        let records = [before.as_bytes(), after.as_bytes()];
        nulls::removal_warnings(&fields, records, permit.can_read()).into_iter().for_each(request::notify);
    }
    warnings.extend(warn_of_renewals(api, call, permit.target().name(), stored).await);
    Ok(Reply::no_content()
        .with_warnings(warnings)
        .with_warnings(after.map(|role| null_warnings(&fields, role)).unwrap_or_default()))
}

/// Tells the caller if replacing or deleting `former` has stopped renewals. Returns the warnings that belong in the body.
async fn warn_of_renewals(
    api: &VaultApi,
    call: &mut Call,
    name: &AuthName,
    former: Option<TokenRole>,
) -> Vec<String> {
    if let Some(former) = former
        && let Some(warning) = Box::pin(api.service_tokens.stopped_renewals(name, &former)).await
    {
        request::notify(warning);
    }
    auth::notices_for_body(call)
}

fn shown(role: TokenRole) -> RoleResponse {
    RoleResponse::new(&AuthName::default(), role)
}

/// Leaves out the durations, for which Vault ignores `null` too.
fn null_warnings(fields: &Fields<'_>, shown: RoleResponse) -> Vec<String> {
    nulls::warnings_among(
        fields,
        &json!(RoleResponse { token_explicit_max_ttl: 0, token_period: 0, ..shown }),
    )
}

pub(crate) async fn delete(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DeleteSetting(role_name(call)?))?;
    let name = permit.target().name();
    let former = api.service_tokens.token_role(name);
    api.cluster_settings.delete(&permit, &mut call.audit).await?;
    Ok(Reply::no_content().with_warnings(warn_of_renewals(api, call, name, former).await))
}

fn role_name(call: &Call) -> Result<SettingName<TokenRole>, RequestError> {
    SettingName::parse(auth_name(TOKEN_MOUNT)?, &call.parameter)
        .map_err(|error| invalid(format!("role name {error}")))
}

/// Applies the request's fields to the role. Absent fields keep their values.
fn apply_fields(mut role: TokenRole, fields: &Fields<'_>) -> Result<TokenRole, AppError> {
    let invalid_field = |error: InvalidFields| AppError::Invalid(error.to_string());
    for (name, policies) in [
        ("allowed_policies", &mut role.allowed_policies),
        ("allowed_policies_glob", &mut role.allowed_policies_glob),
        ("disallowed_policies", &mut role.disallowed_policies),
        ("disallowed_policies_glob", &mut role.disallowed_policies_glob),
    ] {
        if let Some(names) = fields.strings(name).map_err(invalid_field)? {
            *policies = policy_names(&names)?;
        }
    }
    if let Some(names) = fields.strings("allowed_roles").map_err(invalid_field)? {
        role.token.roles = parse_roles(&names)?;
    }
    if let Some(patterns) = fields.strings("allowed_entity_aliases").map_err(invalid_field)? {
        role.entity_aliases = alias_patterns(&patterns)?;
    }
    role.is_orphan = fields.flag("orphan").map_err(invalid_field)?.unwrap_or(role.is_orphan);
    role.is_renewable = fields.flag("renewable").map_err(invalid_field)?.unwrap_or(role.is_renewable);
    if let Some(text) = fields.text("path_suffix").map_err(invalid_field)? {
        role.path_suffix = short_text("path_suffix", &text)?;
    }
    // Some clients still send the deprecated names.
    for (name, old_name, ttl) in [
        ("token_explicit_max_ttl", "explicit_max_ttl", &mut role.token.explicit_max_ttl),
        ("token_period", "period", &mut role.token.period),
    ] {
        let legacy_value = fields.seconds(old_name).map_err(invalid_field)?;
        let value = fields.seconds(name).map_err(invalid_field)?.or(legacy_value);
        *ttl = value.map_or(*ttl, |value| Some(value).filter(|value| *value > Seconds::ZERO));
    }
    let no_default = fields.flag("token_no_default_policy").map_err(invalid_field)?;
    role.token.no_default_policy = no_default.unwrap_or(role.token.no_default_policy);
    if let Some(uses) = fields.number("token_num_uses").map_err(invalid_field)? {
        let uses = u64::try_from(uses)
            .map_err(|_| AppError::Invalid("token_num_uses must not be negative".to_owned()))?;
        role.token.uses_max = Some(uses).filter(|uses| *uses > 0);
    }
    if let Some(text) = fields.text("token_type").map_err(invalid_field)? {
        role.token.token_type = short_text("token_type", &text)?;
        role.token.inert = TokenType::marker(&text).apply(role.token.inert);
    }
    let legacy = fields.strings("bound_cidrs").map_err(invalid_field)?;
    if let Some(addresses) = fields.strings("token_bound_cidrs").map_err(invalid_field)?.or(legacy) {
        role.token.allowed_ips = allowed_ips(addresses)?;
    }
    Ok(role)
}

fn policy_names(names: &[String]) -> Result<PolicyNames, AppError> {
    let names = names.iter().map(|name| PolicyName::parse(name.trim()));
    let names = names.collect::<Result<Vec<_>, _>>();
    let names = names.map_err(|error| AppError::Invalid(format!("policy name {error}")))?;
    PolicyNames::new(names).map_err(|error| AppError::Invalid(format!("a role {error}")))
}

fn alias_patterns(patterns: &[String]) -> Result<Option<Vec<TokenText>>, AppError> {
    let parse =
        |text: &String| short_text("allowed_entity_aliases", &text.trim().to_ascii_lowercase()).transpose();
    let patterns: Vec<_> = patterns.iter().filter_map(parse).collect::<Result<_, _>>()?;
    Ok((!patterns.is_empty()).then_some(patterns))
}

fn short_text(field: &str, text: &str) -> Result<Option<TokenText>, AppError> {
    let parsed = TokenText::parse(text).map_err(|error| AppError::Invalid(format!("{field} {error}")))?;
    Ok((!text.is_empty()).then_some(parsed))
}

fn allowed_ips(addresses: Vec<String>) -> Result<Option<Vec<String>>, AppError> {
    use hyperion_vault_core::allowlist::Allowlist;
    if addresses.is_empty() {
        return Ok(None);
    }
    Allowlist::parse(&addresses.join(",")).map_err(|_| {
        AppError::Invalid("token_bound_cidrs must contain only IP addresses or CIDR blocks".to_owned())
    })?;
    Ok(Some(addresses))
}
