//! Describes and tunes all mounts, and enables auth methods. Responses include unused fields, because typed clients reject a whole list if
//! one entry lacks a field.

use std::collections::BTreeMap;

use hyperion_vault_app::access::auth_mounts::{NamedMount, TOKEN_MOUNT};
use hyperion_vault_app::access::logins::LOGIN_TTL_DEFAULT;
use hyperion_vault_app::cluster_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::MountChange;
use hyperion_vault_core::auth::{AuthMount, InertFields, KvMount, SecretsMount, TokenType};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::mount::{self, BUILT_IN_MOUNT, CUBBYHOLE_MOUNT, FixedMount, MountId};
use hyperion_vault_core::policy::Capability;
use hyperion_vault_core::policy::call::{
    DisableAuthMethod, EnableAuthMethod, TuneAuthMethod, TuneMount, TuneRoute,
};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::SYSTEM_TTL_MAX;
use hyperion_vault_engine::nulls;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use crate::error::{invalid, rejected};
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::kv::resolved;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;
use crate::{VaultApi, query, secret_mounts};

const KV: &str = "kv";
/// The former name of `kv`. If the built-in mount was enabled with it, an inert field of this name says so.
pub(crate) const GENERIC: &str = "generic";
/// An alias for the `jwt` type, used for browser logins.
const OIDC: &str = "oidc";
const SUPPORTED: &str = "supported";
/// As in Vault, a warning makes the status of an upgrade 200, which the Java driver requires.
const UPGRADED: &str =
    "Upgraded the mount from version 1 to version 2, which has other paths in requests and policies.";
const KV_DESCRIPTION: &str = "key/value secret storage";

const INERT_TUNING: &inert::Table = &[
    ("allowed_managed_keys", Kind::List),
    ("allowed_response_headers", Kind::List),
    ("audit_non_hmac_request_keys", Kind::List),
    ("audit_non_hmac_response_keys", Kind::List),
    ("delegated_auth_accessors", Kind::List),
    ("listing_visibility", Kind::Choice(&["", "hidden", "unauth"])),
    ("passthrough_request_headers", Kind::List),
];
/// Stored among the inert fields, where [`TokenType`] reads it.
const INERT_AUTH_TUNING: &inert::Table =
    &[("token_type", Kind::Choice(&["default-service", "default-batch", "service", "batch"]))];
/// Set only when a mount is enabled.
const INERT_OPTIONS: &inert::Table = &[
    ("local", Kind::Flag(false)),
    ("seal_wrap", Kind::Flag(false)),
    ("external_entropy_access", Kind::Flag(false)),
];
/// Part of `config`, but also set only then.
const INERT_CACHE: &inert::Table = &[("force_no_cache", Kind::Flag(false))];

#[derive(Serialize)]
struct Mount {
    accessor: String,
    config: MountConfig,
    deprecation_status: &'static str,
    description: String,
    options: Option<BTreeMap<String, String>>,
    #[serde(rename = "type")]
    kind: String,
    uuid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(flatten)]
    inert: inert::Values,
}

#[derive(Serialize)]
struct MountConfig {
    default_lease_ttl: u64,
    max_lease_ttl: u64,
    #[serde(flatten)]
    inert: inert::Values,
}

/// The mount that a `sys/` path refers to.
#[derive(Clone, Copy, PartialEq)]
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

    /// As in Vault, a read of a path below a mount describes that mount, provided that the caller may know of it.
    fn enclosing(self, api: &VaultApi, call: &mut Call) -> Result<MountPath<'a>, RequestError> {
        let (MountPath::Secrets(path) | MountPath::Auth(path)) = self;
        for name in mount::enclosing_paths(path).filter(|name| *name != path) {
            let (found, full) = match self {
                MountPath::Secrets(_) if api.secret_mounts.any_at(name)?.is_some() => {
                    (MountPath::Secrets(name), name.to_owned())
                }
                MountPath::Auth(_)
                    if api.mounts.login(name)?.is_some() && api.mounts.login(path)?.is_none() =>
                {
                    (MountPath::Auth(name), format!("auth/{name}"))
                }
                _ => continue,
            };
            let acl = &call.principal()?.acl;
            if acl.has_access_under(&format!("{full}/"))
                || acl.permits(&format!("sys/mounts/{full}"), Capability::Read)
            {
                return Ok(found);
            }
        }
        Ok(self)
    }
}

fn seconds(ttl: Option<Seconds>) -> u64 {
    ttl.unwrap_or(Seconds::ZERO).get()
}

impl VaultApi {
    fn kv_mount(&self, mount: &mount::Mount) -> Result<Mount, RequestError> {
        Ok(match mount.id() {
            Some(MountId::Kv(id)) => {
                additional_mount(&self.secret_mounts.record(&id)?.ok_or(AppError::NO_SUCH_MOUNT)?)
            }
            Some(MountId::Cubbyhole(_)) => {
                secrets_mount(CUBBYHOLE_MOUNT, self.cluster_id()?, &SecretsMount::default())
            }
            None => {
                let settings = self.secret_mounts.settings(mount)?;
                let is_generic = settings.inert.as_ref().is_some_and(|inert| inert.get(GENERIC).is_some());
                let mut found =
                    secrets_mount(if is_generic { GENERIC } else { KV }, self.cluster_id()?, &settings);
                let version = if settings.served_version == Some(mount::KvVersion::V1) { "1" } else { "2" };
                // Version 1 is the default, and Terraform would plan to remove an option that it did not send.
                if version == "2" || settings.options.is_none() {
                    found.options.get_or_insert_default().insert("version".to_owned(), version.to_owned());
                }
                let description = settings.description.as_ref().map_or(KV_DESCRIPTION, TokenText::as_str);
                Mount { description: description.to_owned(), ..found }
            }
        })
    }

    fn kv_mount_at(&self, path: &str) -> Result<Option<Mount>, RequestError> {
        self.secret_mounts.any_at(path)?.map(|mount| self.kv_mount(&mount)).transpose()
    }
}

fn additional_mount(mount: &KvMount) -> Mount {
    secrets_mount(type_name(mount), uuid(&mount.id), &mount.settings)
}

fn type_name(mount: &KvMount) -> &str {
    mount.engine.as_ref().map_or(if mount.is_generic { GENERIC } else { KV }, |kind| kind.as_str())
}

pub(crate) fn accessor(mount: &KvMount) -> String {
    additional_mount(mount).accessor
}

fn secrets_mount(kind: &str, uuid: String, settings: &SecretsMount) -> Mount {
    let options = settings.options.iter().flat_map(|options| options.iter());
    let options: BTreeMap<_, _> = options.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    Mount {
        accessor: format!("{kind}_{}", uuid.get(..8).unwrap_or_default()),
        config: MountConfig {
            default_lease_ttl: seconds(settings.default_ttl),
            max_lease_ttl: seconds(settings.max_ttl),
            inert: inert_config(settings.inert.as_ref()),
        },
        deprecation_status: SUPPORTED,
        description: settings.description.as_ref().map(ToString::to_string).unwrap_or_default(),
        options: (!options.is_empty()).then_some(options),
        inert: inert::values(INERT_OPTIONS, settings.inert.as_ref()),
        kind: kind.to_owned(),
        uuid,
        path: None,
    }
}

fn inert_config(stored: Option<&InertFields>) -> inert::Values {
    inert::stored_values(INERT_TUNING, stored).into_iter().chain(inert::values(INERT_CACHE, stored)).collect()
}

fn auth_mount(mount: &AuthMount) -> Mount {
    let mut tuning = inert_config(mount.inert.as_ref());
    tuning.extend(inert::values(INERT_AUTH_TUNING, mount.inert.as_ref()));
    Mount {
        accessor: mount.api_accessor(),
        config: MountConfig {
            default_lease_ttl: seconds(mount.default_ttl),
            max_lease_ttl: seconds(mount.max_ttl),
            inert: tuning,
        },
        deprecation_status: SUPPORTED,
        description: mount.description.to_string(),
        options: None,
        inert: inert::values(INERT_OPTIONS, mount.inert.as_ref()),
        kind: mount.type_name().to_owned(),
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

fn secrets_mounts(api: &VaultApi) -> Result<BTreeMap<String, Mount>, RequestError> {
    let additional = api.secret_mounts.managed()?;
    let mut mounts: BTreeMap<_, _> =
        additional.iter().map(|mount| (format!("{}/", mount.path), additional_mount(mount))).collect();
    mounts.insert(format!("{BUILT_IN_MOUNT}/"), api.kv_mount(&mount::Mount::default())?);
    Ok(mounts)
}

fn auth_mounts(api: &VaultApi) -> Result<BTreeMap<String, Mount>, RequestError> {
    let mounts = api.mounts.logins()?;
    Ok(mounts.iter().map(|NamedMount { name, mount }| (format!("{name}/"), auth_mount(mount))).collect())
}

pub(crate) async fn list_secrets(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let mut mounts = secrets_mounts(api)?;
    // Set-up scripts expect it to be gone, but it stays usable, so `migrate` and `mount list` ask for it.
    if !query::has_flag(call.raw_query(), "include_built_in") && api.secret_mounts.is_built_in_hidden()? {
        mounts.remove(&format!("{BUILT_IN_MOUNT}/"));
    }
    Ok(Reply::flattened(&mounts))
}

pub(crate) async fn list_auth_methods(api: &VaultApi, _: &RouteMatch, _: &mut Call) -> HandlerResult {
    Ok(Reply::flattened(&auth_mounts(api)?))
}

/// Returns the mounts and auth methods below which the caller has any capability.
pub(crate) async fn list_visible(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    let mut secret = secrets_mounts(api)?;
    let mut auth = auth_mounts(api)?;
    secret.retain(|path, _| caller.acl.has_access_under(path));
    auth.retain(|path, _| caller.acl.has_access_under(&format!("auth/{path}")));
    Ok(Reply::json(&BTreeMap::from([("auth", auth), ("secret", secret)])))
}

pub(crate) async fn read(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let named = MountPath::new(&matched.path);
    let path = if matched.path.starts_with("sys/mounts/") { named.enclosing(api, call)? } else { named };
    // Our CLI asks whether a mount is at exactly this path, so one that only encloses it says where it is.
    let describe = |mount: Mount, name: &str| {
        Reply::flattened(&Mount { path: (path != named).then(|| format!("{name}/")), ..mount })
    };
    // Terraform matches these messages to detect a removed mount.
    match path {
        MountPath::Secrets(name) => match api.kv_mount_at(name)? {
            Some(mount) => Ok(describe(mount, name)),
            None => {
                // Otherwise a second `terraform destroy` would forget the mount, and delete the vault's own key.
                api.engines.host.check_disable_finished(name.trim_matches('/')).await?;
                Err(rejected(ErrorCode::MountNotFound, format!("No secret engine mount at {name}/")))
            }
        },
        MountPath::Auth(name) => match api.mounts.login(name)? {
            Some(mount) => Ok(describe(auth_mount(&mount), name)),
            None if matched.path.starts_with("sys/mounts/") => {
                Err(rejected(ErrorCode::MountNotFound, format!("No secret engine mount at auth/{name}/")))
            }
            None => Err(rejected(ErrorCode::MountNotFound, format!("No auth engine at {name}/"))),
        },
    }
}

/// Returns the mount of a path, which `kv` commands request first. A caller without any capability below the mount gets
/// the same 403 as for a missing mount.
pub(crate) async fn read_for_path(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let path = call.parameter.as_str();
    if let Some(fixed) = FixedMount::containing(path).filter(|fixed| principal.can_see_mount(fixed.path)) {
        let mount = secrets_mount(fixed.kind, api.cluster_id()?, &SecretsMount::default());
        return Ok(Reply::json(&Mount { path: Some(format!("{}/", fixed.path)), ..mount }));
    }
    let resolved = path.strip_prefix(resolved::ROOT);
    let mount = match path.split('/').next() {
        _ if let Some(rest) = resolved => api.secret_mounts.containing(rest)?,
        Some(CUBBYHOLE_MOUNT) => Some(mount::Mount::cubbyhole(principal.fingerprint)),
        _ => api.secret_mounts.any_containing(path)?,
    };
    let Some(mount) = mount.filter(|mount| principal.can_see_mount(mount.path())) else {
        let text = format!(
            "preflight capability check returned 403, please ensure client's policies grant access to path {path:?}"
        );
        return Ok(Reply::errors(403, ErrorCode::Denied, &[&text]));
    };
    let mut found = Mount { path: Some(format!("{}/", mount.path())), ..api.kv_mount(&mount)? };
    if resolved.is_some() {
        found.path = found.path.map(|path| [resolved::ROOT, &path].concat());
        found.kind = KV.to_owned();
        found.options = Some([("version".to_owned(), "2".to_owned())].into());
    }
    Ok(Reply::json(&found))
}

#[derive(Serialize)]
struct Tuning {
    default_lease_ttl: u64,
    description: String,
    max_lease_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<BTreeMap<String, String>>,
    #[serde(flatten)]
    inert: inert::Values,
}

pub(crate) async fn read_tuning(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let path = MountPath::new(&matched.path).enclosing(api, call)?;
    let mount = match path {
        MountPath::Secrets(CUBBYHOLE_MOUNT) => {
            Some(secrets_mount(CUBBYHOLE_MOUNT, api.cluster_id()?, &SecretsMount::default()))
        }
        MountPath::Secrets(name) => api.kv_mount_at(name)?,
        MountPath::Auth(name) => api.mounts.login(name)?.as_ref().map(auth_mount),
    };
    let mount = mount.ok_or_else(|| {
        // Clients look for Vault's words, which are the last ones.
        let message =
            "cannot fetch sysview for this path: nothing is mounted there (cannot fetch sysview for path)";
        rejected(ErrorCode::MountNotFound, message)
    })?;
    let inherited = match path {
        MountPath::Auth(name) if name != TOKEN_MOUNT => LOGIN_TTL_DEFAULT,
        _ => SYSTEM_TTL_MAX,
    };
    // Tools compare a TTL that they have set with what they read, so only an unset one is computed.
    let set_or = |ttl: u64, default: u64| if ttl == 0 { default } else { ttl };
    let max_lease_ttl = set_or(mount.config.max_lease_ttl, SYSTEM_TTL_MAX.get());
    Ok(Reply::flattened(&Tuning {
        default_lease_ttl: set_or(mount.config.default_lease_ttl, inherited.get().min(max_lease_ttl)),
        description: mount.description,
        max_lease_ttl,
        options: mount.options,
        inert: mount.config.inert,
    }))
}

pub(crate) async fn tune(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = matched.body(call).await?;
    match MountPath::new(&matched.path) {
        MountPath::Secrets(name) => {
            let mount = api
                .secret_mounts
                .any_at(name)?
                .ok_or_else(|| rejected(ErrorCode::MountNotFound, format!("no mount at {name}/")))?;
            let change = secret_mounts::change(&Fields::parse(&body)?)?;
            let warning = is_upgrade(&api.kv_mount(&mount)?, &change.options).then(|| UPGRADED.to_owned());
            let kept = null_warnings(&body, Some(api.kv_mount(&mount)?))?;
            if warning.is_some() || !kept.is_empty() {
                call.audit.set_success_status(200);
            }
            api.secret_mounts.tune(&caller.permit(TuneMount(mount))?, &change, &mut call.audit).await?;
            Ok(Reply::no_content().with_warnings(warning).with_warnings(kept))
        }
        MountPath::Auth(name) => {
            let change = auth_mount_change(&Fields::parse(&body)?)?;
            let route =
                if matched.path.starts_with("sys/auth/") { TuneRoute::Auth } else { TuneRoute::Mounts };
            let permit = caller.permit(TuneAuthMethod((route, auth_name(name)?)))?;
            let kept = null_warnings(&body, api.mounts.login(name)?.as_ref().map(auth_mount))?;
            if !kept.is_empty() {
                call.audit.set_success_status(200);
            }
            api.mounts.tune(&permit, &change, &mut call.audit).await?;
            Ok(Reply::no_content().with_warnings(kept))
        }
    }
}

fn null_warnings(body: &[u8], mount: Option<Mount>) -> Result<Vec<String>, RequestError> {
    let Some(mount) = mount else { return Ok(Vec::new()) };
    let mut kept = mount.config.inert;
    kept.insert("description".to_owned(), mount.description.into());
    Ok(nulls::warnings_among(&Fields::parse(body)?, &kept.into()))
}

fn is_upgrade(mount: &Mount, options: &[(String, String)]) -> bool {
    let is_versioned = |key: &str, value: &str| key == "version" && value == "2";
    matches!(mount.kind.as_str(), KV | GENERIC)
        && options.iter().any(|(key, value)| is_versioned(key, value))
        && !mount.options.iter().flatten().any(|(key, value)| is_versioned(key, value))
}

pub(crate) fn mount_change(fields: &Fields<'_>) -> Result<MountChange, RequestError> {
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
    change.inert.0.extend(fields.text("token_type")?.iter().flat_map(|text| TokenType::marker(text).0));
    Ok(change)
}

/// Parses the body of a request that enables a mount. `tuning` parses its `config`.
pub(crate) fn enabling_change(
    fields: &Fields<'_>,
    tuning: fn(&Fields<'_>) -> Result<MountChange, RequestError>,
) -> Result<MountChange, RequestError> {
    let mut change = MountChange::default();
    if let Some(config) = fields.object("config")? {
        change = tuning(&config)?;
        change.inert.0.extend(inert::read(INERT_CACHE, &config)?.0);
    }
    change.description = mount_change(fields)?.description.or(change.description);
    change.inert.0.extend(inert::read(INERT_OPTIONS, fields)?.0);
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
    let method = api.logins.method_of_type(&kind);
    let method = method.ok_or_else(|| invalid("plugin not found in the catalog: unknown auth method"))?;
    let change = enabling_change(&fields, auth_mount_change)?;
    let permit = caller.permit(EnableAuthMethod(auth_name(name)?))?;
    api.mounts.enable(&permit, (method, kind == OIDC), &change, &mut call.audit).await?;
    Ok(Reply::no_content())
}

pub(crate) async fn disable_auth_method(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let permit = call.principal()?.permit(DisableAuthMethod(auth_name(&call.parameter)?))?;
    api.engines.host.disable_auth_method(&api.mounts, &permit, &mut call.audit).await?;
    Ok(Reply::no_content())
}
