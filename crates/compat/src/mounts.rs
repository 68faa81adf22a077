//! The KV mount and auth method mounts. Responses include unused fields, because typed clients reject a whole list if
//! one entry lacks a field.

use std::collections::BTreeMap;

use hyperion_vault_app::auth_settings::auth_name;
use hyperion_vault_app::mounts::{MountChange, NamedMount, TOKEN_MOUNT};
use hyperion_vault_core::auth::{AuthMethod, AuthMount, SecretsMount};
use hyperion_vault_core::policy::SECRETS_MOUNT;
use hyperion_vault_core::policy::call::{
    DisableAuthMethod, EnableAuthMethod, TuneAuthMethod, TuneRoute, TuneSecretsMount,
};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::SYSTEM_TTL_MAX;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

const KV: &str = "kv";
/// An alias for the `jwt` type, used for browser logins.
const OIDC: &str = "oidc";
const SUPPORTED: &str = "supported";
const KV_DESCRIPTION: &str = "key/value secret storage";

const INERT_TUNING: &inert::Table = &[
    ("allowed_response_headers", Kind::List),
    ("audit_non_hmac_request_keys", Kind::List),
    ("audit_non_hmac_response_keys", Kind::List),
    ("listing_visibility", Kind::Choice(&["", "hidden", "unauth"])),
    ("passthrough_request_headers", Kind::List),
];
/// Every token is a service token.
const INERT_AUTH_TUNING: &inert::Table =
    &[("token_type", Kind::Choice(&["default-service", "default-batch", "service", "batch"]))];
/// Set only when a mount is enabled.
const INERT_OPTIONS: &inert::Table = &[("local", Kind::Flag(false)), ("seal_wrap", Kind::Flag(false))];

#[derive(Serialize)]
struct Mount {
    accessor: String,
    config: MountConfig,
    deprecation_status: &'static str,
    description: String,
    external_entropy_access: bool,
    options: Option<BTreeMap<&'static str, &'static str>>,
    #[serde(rename = "type")]
    kind: &'static str,
    uuid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<&'static str>,
    #[serde(flatten)]
    inert: inert::Values,
}

#[derive(Serialize)]
struct MountConfig {
    default_lease_ttl: u64,
    force_no_cache: bool,
    max_lease_ttl: u64,
    #[serde(flatten)]
    inert: inert::Values,
}

/// The mount that a `sys/` path refers to.
enum MountPath<'a> {
    Secrets(&'a str),
    Auth(&'a str),
}

impl<'a> MountPath<'a> {
    fn new(path: &'a str) -> MountPath<'a> {
        let path = path.strip_suffix("/tune").unwrap_or(path);
        let login = path.strip_prefix("sys/auth/").or_else(|| path.strip_prefix("sys/mounts/auth/"));
        match login {
            Some(name) => MountPath::Auth(name),
            None => MountPath::Secrets(path.strip_prefix("sys/mounts/").unwrap_or(path)),
        }
    }
}

/// Returns whether `name`, without a trailing slash, is the KV mount.
fn is_kv_mount(name: &str) -> bool {
    SECRETS_MOUNT.strip_suffix('/') == Some(name)
}

fn seconds(ttl: Option<Seconds>) -> u64 {
    ttl.unwrap_or(Seconds::ZERO).get()
}

impl VaultApi {
    fn secrets_mount(&self) -> Result<Mount, RequestError> {
        let SecretsMount { default_ttl, max_ttl, description, inert, .. } = self.mounts.secrets()?;
        let id = self.cluster_id()?;
        Ok(Mount {
            accessor: format!("{KV}_{}", id.get(..8).unwrap_or_default()),
            config: MountConfig {
                default_lease_ttl: seconds(default_ttl),
                force_no_cache: false,
                max_lease_ttl: seconds(max_ttl),
                inert: inert::stored_values(INERT_TUNING, inert.as_ref()),
            },
            deprecation_status: SUPPORTED,
            description: description.map_or_else(|| KV_DESCRIPTION.to_owned(), |text| text.to_string()),
            external_entropy_access: false,
            options: Some(BTreeMap::from([("version", "2")])),
            inert: inert::values(INERT_OPTIONS, None),
            kind: KV,
            uuid: id,
            path: None,
        })
    }
}

fn auth_mount(mount: &AuthMount) -> Mount {
    let kind = if mount.is_oidc() { OIDC } else { type_name(mount.method) };
    let accessor = mount.accessor.to_string();
    let mut tuning = inert::stored_values(INERT_TUNING, mount.inert.as_ref());
    tuning.extend(inert::values(INERT_AUTH_TUNING, mount.inert.as_ref()));
    Mount {
        accessor: format!("auth_{kind}_{}", accessor.get(..8).unwrap_or_default()),
        config: MountConfig {
            default_lease_ttl: seconds(mount.default_ttl),
            force_no_cache: false,
            max_lease_ttl: seconds(mount.max_ttl),
            inert: tuning,
        },
        deprecation_status: SUPPORTED,
        description: mount.description.to_string(),
        external_entropy_access: false,
        options: None,
        inert: inert::values(INERT_OPTIONS, mount.inert.as_ref()),
        kind,
        uuid: uuid(mount.accessor.as_bytes()),
        path: None,
    }
}

/// Formats 16 bytes as a UUID.
pub(crate) fn uuid(bytes: &[u8; 16]) -> String {
    let number = u128::from_be_bytes(*bytes);
    let part = |from: u32, digits: u32| (number >> (128 - from - digits * 4)) & ((1 << (digits * 4)) - 1);
    format!(
        "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        part(0, 8),
        part(32, 4),
        part(48, 4),
        part(64, 4),
        part(80, 12)
    )
}

const fn type_name(method: AuthMethod) -> &'static str {
    match method {
        AuthMethod::Token => "token",
        AuthMethod::AppRole => "approle",
        AuthMethod::Jwt => "jwt",
        AuthMethod::Kubernetes => "kubernetes",
        AuthMethod::UserPass => "userpass",
        AuthMethod::Certificate => "cert",
    }
}

pub(crate) async fn list_secrets(api: &VaultApi, _: &RouteMatch, _: &mut Call) -> HandlerResult {
    Ok(Reply::flattened(&BTreeMap::from([(SECRETS_MOUNT, api.secrets_mount()?)])))
}

pub(crate) async fn list_auth_methods(api: &VaultApi, _: &RouteMatch, _: &mut Call) -> HandlerResult {
    let mounts = api.mounts.logins()?;
    let mounts = mounts.iter().map(|NamedMount { name, mount }| (format!("{name}/"), auth_mount(mount)));
    Ok(Reply::flattened(&mounts.collect::<BTreeMap<_, _>>()))
}

pub(crate) async fn read(api: &VaultApi, matched: &RouteMatch, _: &mut Call) -> HandlerResult {
    // Terraform matches these messages to detect a removed mount.
    match MountPath::new(&matched.path) {
        MountPath::Secrets(name) if is_kv_mount(name) => Ok(Reply::flattened(&api.secrets_mount()?)),
        MountPath::Secrets(name) => Err(invalid(format!("No secret engine mount at {name}/"))),
        MountPath::Auth(name) => match api.mounts.login(name)? {
            Some(mount) => Ok(Reply::flattened(&auth_mount(&mount))),
            None if matched.path.starts_with("sys/mounts/") => {
                Err(invalid(format!("No secret engine mount at auth/{name}/")))
            }
            None => Err(invalid(format!("No auth engine at {name}/"))),
        },
    }
}

/// Returns the mount of a path, which `kv` commands request first. A caller without any capability below the mount gets
/// the same 403 as for a missing mount.
pub(crate) async fn read_for_path(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let path = call.parameter.as_str();
    let is_below = path.starts_with(SECRETS_MOUNT) || is_kv_mount(path);
    if !is_below || !principal.acl.has_access_under(SECRETS_MOUNT) {
        let text = format!(
            "preflight capability check returned 403, please ensure client's policies grant access to path {path:?}"
        );
        return Ok(Reply::errors(403, &[&text]));
    }
    Ok(Reply::json(&Mount { path: Some(SECRETS_MOUNT), ..api.secrets_mount()? }))
}

#[derive(Serialize)]
struct Tuning {
    default_lease_ttl: u64,
    description: String,
    force_no_cache: bool,
    max_lease_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<BTreeMap<&'static str, &'static str>>,
    #[serde(flatten)]
    inert: inert::Values,
}

pub(crate) async fn read_tuning(api: &VaultApi, matched: &RouteMatch, _: &mut Call) -> HandlerResult {
    let mount = match MountPath::new(&matched.path) {
        MountPath::Secrets(name) if is_kv_mount(name) => Some(api.secrets_mount()?),
        MountPath::Secrets(_) => None,
        MountPath::Auth(name) => api.mounts.login(name)?.as_ref().map(auth_mount),
    };
    let mount =
        mount.ok_or_else(|| invalid("cannot fetch sysview for this path: nothing is mounted there"))?;
    let or_default = |ttl| if ttl == 0 { SYSTEM_TTL_MAX.get() } else { ttl };
    Ok(Reply::flattened(&Tuning {
        default_lease_ttl: or_default(mount.config.default_lease_ttl),
        description: mount.description,
        force_no_cache: false,
        max_lease_ttl: or_default(mount.config.max_lease_ttl),
        options: mount.options,
        inert: mount.config.inert,
    }))
}

pub(crate) async fn tune(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    match MountPath::new(&matched.path) {
        MountPath::Secrets(name) if is_kv_mount(name) => {
            let change = mount_change(&Fields::parse(&body)?)?;
            api.mounts.tune_secrets(&caller.permit(TuneSecretsMount(()))?, &change, &mut call.audit).await?;
        }
        MountPath::Secrets(name) => return Err(invalid(format!("no mount at {name}/"))),
        MountPath::Auth(name) => {
            let change = auth_mount_change(&Fields::parse(&body)?)?;
            let route =
                if matched.path.starts_with("sys/auth/") { TuneRoute::Auth } else { TuneRoute::Mounts };
            let permit = caller.permit(TuneAuthMethod((route, auth_name(name)?)))?;
            api.mounts.tune(&permit, &change, &mut call.audit).await?;
        }
    }
    Ok(Reply::no_content())
}

fn mount_change(fields: &Fields<'_>) -> Result<MountChange, RequestError> {
    let description = fields.text("description")?;
    let description = description.map(|text| TokenText::parse(&text)).transpose();
    Ok(MountChange {
        default_ttl: ttl(fields, "default_lease_ttl")?,
        max_ttl: ttl(fields, "max_lease_ttl")?,
        description: description.map_err(|error| invalid(format!("description {error}")))?,
        inert: inert::read(INERT_TUNING, fields)?,
    })
}

fn auth_mount_change(fields: &Fields<'_>) -> Result<MountChange, RequestError> {
    let mut change = mount_change(fields)?;
    change.inert.0.extend(inert::read(INERT_AUTH_TUNING, fields)?.0);
    Ok(change)
}

/// Parses a TTL, treating an empty string as absent.
fn ttl(fields: &Fields<'_>, name: &'static str) -> Result<Option<Seconds>, RequestError> {
    let is_empty = fields.text(name)?.is_some_and(|text| text.is_empty());
    Ok(if is_empty { None } else { fields.seconds(name)? })
}

pub(crate) async fn enable_auth_method(
    api: &VaultApi,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    let MountPath::Auth(name) = MountPath::new(&matched.path) else { return Ok(Reply::not_found()) };
    if name == TOKEN_MOUNT {
        return Err(invalid(format!("path is already in use at {name}/")));
    }
    let kind = fields.text("type")?.unwrap_or_default();
    let method = AUTH_METHODS.iter().find(|(known, _)| *known == kind).map(|(_, method)| *method);
    let method = method.ok_or_else(|| invalid("plugin not found in the catalog: unknown auth method"))?;
    let config = fields.object("config")?;
    let mut change = config.as_ref().map(auth_mount_change).transpose()?.unwrap_or_default();
    change.description = mount_change(&fields)?.description.or(change.description);
    change.inert.0.extend(inert::read(INERT_OPTIONS, &fields)?.0);
    let permit = caller.permit(EnableAuthMethod(auth_name(name)?))?;
    api.mounts.enable(&permit, (method, kind == OIDC), &change, &mut call.audit).await?;
    Ok(Reply::no_content())
}

/// The auth method types that can be enabled.
const AUTH_METHODS: [(&str, AuthMethod); 6] = [
    ("approle", AuthMethod::AppRole),
    ("cert", AuthMethod::Certificate),
    ("jwt", AuthMethod::Jwt),
    ("kubernetes", AuthMethod::Kubernetes),
    (OIDC, AuthMethod::Jwt),
    ("userpass", AuthMethod::UserPass),
];

pub(crate) async fn disable_auth_method(
    api: &VaultApi,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    let MountPath::Auth(name) = MountPath::new(&matched.path) else { return Ok(Reply::not_found()) };
    let permit = call.principal()?.permit(DisableAuthMethod(auth_name(name)?))?;
    api.mounts.disable(&permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn enable_secrets(_: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (_, body) = matched.body(call).await?;
    let MountPath::Secrets(name) = MountPath::new(&matched.path) else { return Ok(Reply::not_found()) };
    let kind = Fields::parse(&body)?.text("type")?.unwrap_or_default();
    Err(invalid(enable_error(name, &kind)))
}

/// Explains why a secrets engine cannot be enabled.
fn enable_error(name: &str, kind: &str) -> String {
    if is_kv_mount(name) {
        format!("path is already in use at {name}/")
    } else if ["", KV, "kv-v1", "kv-v2", "generic"].contains(&kind) {
        format!("additional KV mounts are not supported; use a folder under {SECRETS_MOUNT} instead")
    } else {
        format!("unsupported secrets engine {kind:?}: only {KV} is available, at {SECRETS_MOUNT}")
    }
}

pub(crate) async fn disable_secrets(_: &VaultApi, matched: &RouteMatch, _: &mut Call) -> HandlerResult {
    match MountPath::new(&matched.path) {
        MountPath::Secrets(name) if is_kv_mount(name) => {
            Err(invalid("the KV mount cannot be disabled; delete its secrets instead"))
        }
        _ => Ok(Reply::no_content()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_mount_paths() {
        let logins = ["sys/auth/jwt", "sys/auth/jwt/tune", "sys/mounts/auth/jwt/tune"];
        assert!(logins.iter().all(|path| matches!(MountPath::new(path), MountPath::Auth("jwt"))));
        let secrets = ["sys/mounts/secret", "sys/mounts/secret/tune"];
        assert!(secrets.iter().all(|path| matches!(MountPath::new(path), MountPath::Secrets("secret"))));
    }

    #[test]
    fn suggests_folder_only_for_kv_mounts() {
        assert!(enable_error("team", "kv-v2").contains("use a folder"));
        assert!(enable_error("transit", "transit").contains("unsupported secrets engine \"transit\""));
        assert!(enable_error("secret", "kv").contains("already in use"));
    }

    #[test]
    fn formats_uuid() {
        let bytes = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];
        assert_eq!(uuid(&bytes), "00010203-0405-0607-0809-0a0b0c0d0e0f");
    }
}
