//! Reads, validates and writes roles.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::token_fields::{self, TokenFields, count, secs};
use hyperion_vault_auth::token_input::{addresses, lifetime};
use hyperion_vault_auth::{AuthError, Host, Request, Response, TokenSettingsInput, invalid, name, required};
use hyperion_vault_core::auth::{AppRole, AppRoleId, AuthName, TokenSettings};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use serde::Serialize;

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "role/{}") => request.read(RoleResponse::new),
        (Write, "role/{}") => write_role(request).await,
        (Write, "role/{}/role-id") => set_role_id(request).await,
        _ => Err(AuthError::undeclared()),
    }
}

async fn write_role(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let input = role_input(request.fields)?;
    let new = AppRole {
        id: AppRoleId::from_bytes(request.host.random()),
        role_id: random_id(request.host)?,
        needs_secret_id: true,
        token: TokenSettings::default(),
        secret_id_ttl: None,
        secret_id_uses_max: None,
        secret_id_allowed_ips: None,
        fallback: None,
    };
    request.change(|old| input.apply(old, &new)).await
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

fn role_input(fields: &Fields<'_>) -> Result<AppRoleInput, AuthError> {
    // `bound_cidr_list` is the deprecated name.
    let (cidrs, legacy_cidrs) =
        (fields.strings("secret_id_bound_cidrs")?, fields.strings("bound_cidr_list")?);
    Ok(AppRoleInput {
        token: token_fields::read(fields)?,
        needs_secret_id: fields.flag("bind_secret_id")?,
        secret_id_ttl: fields.seconds("secret_id_ttl")?,
        secret_id_uses_max: count(fields, "secret_id_num_uses")?,
        secret_id_allowed_ips: cidrs.or(legacy_cidrs),
        role_id: fields.text("role_id")?.filter(|id| !id.is_empty()),
    })
}

/// An update to a role. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
struct AppRoleInput {
    token: TokenSettingsInput,
    needs_secret_id: Option<bool>,
    secret_id_ttl: Option<Seconds>,
    /// 0 means unlimited.
    secret_id_uses_max: Option<u64>,
    secret_id_allowed_ips: Option<Vec<String>>,
    /// The ID that clients log in with. Random by default.
    role_id: Option<String>,
}

impl AppRoleInput {
    /// `new` supplies the IDs and defaults if the role does not exist yet.
    fn apply(&self, old: Option<AppRole>, new: &AppRole) -> Result<AppRole, AuthError> {
        let old = old.unwrap_or_else(|| new.clone());
        let role = AppRole {
            id: old.id,
            fallback: old.fallback,
            role_id: self.role_id.as_deref().map_or(Ok(old.role_id), |id| name("role_id", id))?,
            needs_secret_id: self.needs_secret_id.unwrap_or(old.needs_secret_id),
            token: self.token.apply(old.token)?,
            secret_id_ttl: lifetime("secret_id_ttl", self.secret_id_ttl, old.secret_id_ttl)?,
            secret_id_uses_max: match self.secret_id_uses_max {
                Some(uses) => Some(uses).filter(|uses| *uses > 0),
                None => old.secret_id_uses_max,
            },
            secret_id_allowed_ips: match &self.secret_id_allowed_ips {
                Some(entries) => addresses("secret_id_bound_cidrs", entries)?,
                None => old.secret_id_allowed_ips,
            },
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
}

#[derive(Serialize)]
struct RoleResponse {
    bind_secret_id: bool,
    local_secret_ids: bool,
    secret_id_bound_cidrs: Option<Vec<String>>,
    secret_id_num_uses: u64,
    secret_id_ttl: u64,
    #[serde(flatten)]
    token: TokenFields,
}

impl RoleResponse {
    fn new(role: AppRole) -> RoleResponse {
        RoleResponse {
            bind_secret_id: role.needs_secret_id,
            local_secret_ids: false,
            secret_id_bound_cidrs: role.secret_id_allowed_ips,
            secret_id_num_uses: role.secret_id_uses_max.unwrap_or_default(),
            secret_id_ttl: secs(role.secret_id_ttl),
            token: TokenFields::new(&role.token),
        }
    }
}
