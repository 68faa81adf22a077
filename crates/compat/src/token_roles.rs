//! `auth/token/roles/…`: what a token may be that is created with a role.

use hyperion_vault_app::auth_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::TOKEN_MOUNT;
use hyperion_vault_core::auth::{AuthName, SettingName, TokenRole, TokenSettings};
use hyperion_vault_core::policy::call::{DeleteSetting, ListSettings, ReadSetting};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use crate::VaultApi;
use crate::asked::Asked;
use crate::error::invalid;
use crate::fields::{Fields, InvalidFields};
use crate::reply::{Replied, Reply};
use crate::unknown_fields;

/// What clients send for these roles too and what limits nothing here: there are no entities, and the life and the policies of a
/// token are up to whoever makes it.
const HARMLESS: [&str; 4] = ["allowed_entity_aliases", "token_max_ttl", "token_policies", "token_ttl"];

#[derive(Serialize)]
struct Shown {
    allowed_policies: Vec<String>,
    allowed_policies_glob: Vec<String>,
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
}

impl Shown {
    fn of(name: &AuthName, role: TokenRole) -> Shown {
        let names = |names: &PolicyNames| names.iter().map(ToString::to_string).collect();
        let secs = |life: Option<Seconds>| life.unwrap_or(Seconds::ZERO).get();
        let TokenSettings { explicit_max_ttl, period, no_default_policy, uses_max, .. } = role.token;
        Shown {
            allowed_policies: names(&role.allowed_policies),
            allowed_policies_glob: names(&role.allowed_policies_glob),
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

pub(crate) async fn list(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    #[derive(Serialize)]
    struct Keys {
        keys: Vec<String>,
    }
    let roles = SettingName::<TokenRole>::of_mount(auth_name(TOKEN_MOUNT)?);
    let permit = call.principal()?.permit(ListSettings(roles))?;
    let keys = api.auth_settings.list(&permit)?;
    Ok(if keys.is_empty() { Reply::missing() } else { Reply::of(&Keys { keys }) })
}

pub(crate) async fn read(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(ReadSetting(role_name(call)?))?;
    let role = api.auth_settings.read(&permit)?;
    Ok(role.map_or_else(Reply::missing, |role| Reply::of(&Shown::of(permit.target().name(), role))))
}

pub(crate) async fn write(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = asked.body(call).await?;
    let permit = api.auth_settings.permit_write(&caller, role_name(call)?)?;
    let fields = Fields::parse(&body)?;
    let change = |role: Option<TokenRole>| changed(role.unwrap_or_else(TokenRole::unrestricted), &fields);
    // Once before anything is done: what is wrong with the fields is wrong with every role.
    changed(TokenRole::default(), &fields)?;
    let warnings = unknown_fields::check(&fields, &HARMLESS)?;
    if !warnings.is_empty() {
        call.audit.succeeds_with(200);
    }
    api.auth_settings.write(&permit, &mut call.audit, change).await?;
    Ok(Reply::nothing().warning(warnings))
}

pub(crate) async fn delete(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let permit = call.principal()?.permit(DeleteSetting(role_name(call)?))?;
    api.auth_settings.delete(&permit, &mut call.audit).await?;
    Ok(Reply::nothing())
}

fn role_name(call: &Call) -> Result<SettingName<TokenRole>, RequestError> {
    SettingName::parse(auth_name(TOKEN_MOUNT)?, &call.parameter)
        .map_err(|error| invalid(format!("the role's name {error}")))
}

/// The role with what the fields say; what they don't name stays.
fn changed(mut role: TokenRole, fields: &Fields<'_>) -> Result<TokenRole, AppError> {
    let wrong = |error: InvalidFields| AppError::Invalid(error.to_string());
    for (name, policies) in [
        ("allowed_policies", &mut role.allowed_policies),
        ("allowed_policies_glob", &mut role.allowed_policies_glob),
        ("disallowed_policies", &mut role.disallowed_policies),
        ("disallowed_policies_glob", &mut role.disallowed_policies_glob),
    ] {
        if let Some(names) = fields.texts(name).map_err(wrong)? {
            *policies = policy_names(&names)?;
        }
    }
    role.is_orphan = fields.flag("orphan").map_err(wrong)?.unwrap_or(role.is_orphan);
    role.is_renewable = fields.flag("renewable").map_err(wrong)?.unwrap_or(role.is_renewable);
    if let Some(text) = fields.text("path_suffix").map_err(wrong)? {
        role.path_suffix = short_text(&text)?;
    }
    // The older names of these are still sent.
    for (name, old_name, life) in [
        ("token_explicit_max_ttl", "explicit_max_ttl", &mut role.token.explicit_max_ttl),
        ("token_period", "period", &mut role.token.period),
    ] {
        let given_before = fields.seconds(old_name).map_err(wrong)?;
        let given = fields.seconds(name).map_err(wrong)?.or(given_before);
        *life = given.map_or(*life, |given| Some(given).filter(|given| *given > Seconds::ZERO));
    }
    let no_default = fields.flag("token_no_default_policy").map_err(wrong)?;
    role.token.no_default_policy = no_default.unwrap_or(role.token.no_default_policy);
    if let Some(uses) = fields.number("token_num_uses").map_err(wrong)? {
        let uses =
            u64::try_from(uses).map_err(|_| AppError::Invalid("token_num_uses is negative".to_owned()))?;
        role.token.uses_max = Some(uses).filter(|uses| *uses > 0);
    }
    if let Some(text) = fields.text("token_type").map_err(wrong)? {
        role.token.token_type = short_text(&text)?;
    }
    let legacy = fields.texts("bound_cidrs").map_err(wrong)?;
    if let Some(addresses) = fields.texts("token_bound_cidrs").map_err(wrong)?.or(legacy) {
        role.token.allowed_ips = allowed_ips(addresses)?;
    }
    Ok(role)
}

fn policy_names(names: &[String]) -> Result<PolicyNames, AppError> {
    let names = names.iter().map(|name| PolicyName::parse(name.trim()));
    let names = names.collect::<Result<Vec<_>, _>>();
    let names = names.map_err(|error| AppError::Invalid(format!("a policy's name {error}")))?;
    PolicyNames::new(names).map_err(|error| AppError::Invalid(format!("a role {error}")))
}

fn short_text(text: &str) -> Result<Option<TokenText>, AppError> {
    let parsed = TokenText::parse(text).map_err(|error| AppError::Invalid(format!("a text {error}")))?;
    Ok((!text.is_empty()).then_some(parsed))
}

fn allowed_ips(addresses: Vec<String>) -> Result<Option<Vec<String>>, AppError> {
    use hyperion_vault_core::allowlist::Allowlist;
    if addresses.is_empty() {
        return Ok(None);
    }
    Allowlist::parse(&addresses.join(",")).map_err(|_| {
        AppError::Invalid("token_bound_cidrs has an entry that is no address or network".to_owned())
    })?;
    Ok(Some(addresses))
}
