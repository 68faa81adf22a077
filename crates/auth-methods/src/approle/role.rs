//! Reads, validates and writes roles.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::token_fields::{self, TokenFields, secs};
use hyperion_vault_auth::token_input::{addresses, lifetime};
use hyperion_vault_auth::{AuthError, Host, Request, Response, invalid, merged, name, required};
use hyperion_vault_core::auth::{AppRole, AppRoleId, AuthName, TokenSettings};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{Inputs, Span, inputs};
use serde::Serialize;
use serde_json::{Value, json};

inputs! {
    #[derive(Serialize)]
    pub(super) struct RoleFields {
        secret_id_ttl: Span => labeled("Secret ID lifetime") zero_label("unlimited"),
        /// Leave empty for no limit.
        secret_id_num_uses: u64 => labeled("Logins per secret ID") keyed("secret_id_uses"),
        /// Replaces the random role ID.
        #[serde(skip)]
        role_id: String => api_only credential,
        /// Whether a login needs a secret ID. Defaults to true.
        bind_secret_id: bool = "true" => api_only,
        /// The addresses that may log in.
        secret_id_bound_cidrs: Option<Vec<String>> => api_only,
        // The deprecated name of that field.
        #[serde(skip)]
        bound_cidr_list: Option<Vec<String>> => api_only,
    }
}

impl RoleFields {
    fn of(role: &AppRole) -> RoleFields {
        RoleFields {
            secret_id_ttl: Span(secs(role.secret_id_ttl)),
            secret_id_num_uses: role.secret_id_uses_max.unwrap_or_default(),
            bind_secret_id: role.needs_secret_id,
            secret_id_bound_cidrs: role.secret_id_allowed_ips.clone(),
            ..RoleFields::default()
        }
    }
}

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "role/{}") => request.read(response),
        (Write, "role/{}") => write_role(request).await,
        (Write, "role/{}/role-id") => set_role_id(request).await,
        _ => Err(AuthError::undeclared()),
    }
}

async fn write_role(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let fields = request.fields;
    let requested = RoleFields::default().updated(fields)?;
    token_fields::read(fields)?;
    let new = AppRole {
        id: AppRoleId::from_bytes(request.host.random()),
        role_id: random_id(request.host)?,
        needs_secret_id: requested.bind_secret_id,
        token: TokenSettings::default(),
        secret_id_ttl: None,
        secret_id_uses_max: None,
        secret_id_allowed_ips: None,
        fallback: None,
    };
    request.change(|old| apply(old.unwrap_or_else(|| new.clone()), fields)).await
}

async fn set_role_id(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let role_id = required(request.fields.text("role_id")?, "role_id")?;
    let change = |old: Option<AppRole>| {
        let old = old.ok_or(AuthError::NotFound("no such role"))?;
        Ok(AppRole { role_id: name("role_id", &role_id)?, ..old })
    };
    request.change(change).await
}

/// Generates a random ID in the UUID format that clients expect.
pub(crate) fn random_id(host: &dyn Host) -> Result<AuthName, AuthError> {
    let bytes: [u8; 16] = host.random();
    let hex = hex::encode(bytes);
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| hex.get(part).unwrap_or_default());
    name("role_id", &parts.join("-"))
}

pub(super) fn apply(old: AppRole, fields: &Fields<'_>) -> Result<AppRole, AuthError> {
    let new = RoleFields::of(&old).updated(fields)?;
    let legacy_cidrs = new.bound_cidr_list.filter(|_| fields.raw("secret_id_bound_cidrs").is_none());
    let cidrs = legacy_cidrs.or(new.secret_id_bound_cidrs).unwrap_or_default();
    let role = AppRole {
        role_id: if new.role_id.is_empty() { old.role_id } else { name("role_id", &new.role_id)? },
        needs_secret_id: new.bind_secret_id,
        token: token_fields::read(fields)?.apply(old.token)?,
        secret_id_ttl: lifetime("secret_id_ttl", Some(new.secret_id_ttl.seconds()), None)?,
        secret_id_uses_max: Some(new.secret_id_num_uses).filter(|uses| *uses > 0),
        secret_id_allowed_ips: addresses("secret_id_bound_cidrs", &cidrs)?,
        ..old
    };
    let has_address = role.secret_id_allowed_ips.is_some() || role.token.allowed_ips.is_some();
    if !role.needs_secret_id && !has_address {
        return Err(invalid(
            "a role without secret IDs",
            "requires secret_id_bound_cidrs or token_bound_cidrs",
        ));
    }
    Ok(role)
}

pub(super) fn response(role: AppRole) -> Value {
    merged([
        json!(RoleFields::of(&role)),
        json!(TokenFields::new(&role.token)),
        json!({"local_secret_ids": false}),
    ])
}
