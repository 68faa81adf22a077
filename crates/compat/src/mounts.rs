//! Mounts: that of the secrets, and those of the login methods. Typed clients refuse a whole list for one member that one of them
//! lacks.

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
use crate::asked::Asked;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};

const KV: &str = "kv";
/// What `jwt` is called by those who think of people.
const OIDC: &str = "oidc";
const SUPPORTED: &str = "supported";
const KV_DESCRIPTION: &str = "key/value secret storage";

#[derive(Serialize)]
struct Mount {
    accessor: String,
    config: MountConfig,
    deprecation_status: &'static str,
    description: String,
    external_entropy_access: bool,
    local: bool,
    options: Option<BTreeMap<&'static str, &'static str>>,
    seal_wrap: bool,
    #[serde(rename = "type")]
    kind: &'static str,
    uuid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<&'static str>,
}

#[derive(Serialize)]
struct MountConfig {
    default_lease_ttl: u64,
    force_no_cache: bool,
    max_lease_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    token_type: Option<&'static str>,
}

/// What a path below `sys/` is about.
enum Subject<'a> {
    Secrets(&'a str),
    Login(&'a str),
}

impl<'a> Subject<'a> {
    fn of(path: &'a str) -> Subject<'a> {
        let path = path.strip_suffix("/tune").unwrap_or(path);
        let login = path.strip_prefix("sys/auth/").or_else(|| path.strip_prefix("sys/mounts/auth/"));
        match login {
            Some(name) => Subject::Login(name),
            None => Subject::Secrets(path.strip_prefix("sys/mounts/").unwrap_or(path)),
        }
    }
}

/// The name of the secrets' mount, without its slash.
fn is_secrets(name: &str) -> bool {
    SECRETS_MOUNT.strip_suffix('/') == Some(name)
}

fn seconds(life: Option<Seconds>) -> u64 {
    life.unwrap_or(Seconds::ZERO).get()
}

impl VaultApi {
    fn secrets_mount(&self) -> Result<Mount, RequestError> {
        let SecretsMount { default_ttl, max_ttl, description, .. } = self.mounts.secrets()?;
        let id = self.cluster_id()?;
        Ok(Mount {
            accessor: format!("{KV}_{}", id.get(..8).unwrap_or_default()),
            config: MountConfig {
                default_lease_ttl: seconds(default_ttl),
                force_no_cache: false,
                max_lease_ttl: seconds(max_ttl),
                token_type: None,
            },
            deprecation_status: SUPPORTED,
            description: description.map_or_else(|| KV_DESCRIPTION.to_owned(), |text| text.to_string()),
            external_entropy_access: false,
            local: false,
            options: Some(BTreeMap::from([("version", "2")])),
            seal_wrap: false,
            kind: KV,
            uuid: id,
            path: None,
        })
    }
}

fn login_mount(mount: &AuthMount) -> Mount {
    let kind = if mount.is_oidc() { OIDC } else { type_of(mount.method) };
    let accessor = mount.accessor.to_string();
    Mount {
        accessor: format!("auth_{kind}_{}", accessor.get(..8).unwrap_or_default()),
        config: MountConfig {
            default_lease_ttl: seconds(mount.default_ttl),
            force_no_cache: false,
            max_lease_ttl: seconds(mount.max_ttl),
            token_type: Some("default-service"),
        },
        deprecation_status: SUPPORTED,
        description: mount.description.to_string(),
        external_entropy_access: false,
        local: false,
        options: None,
        seal_wrap: false,
        kind,
        uuid: uuid(mount.accessor.as_bytes()),
        path: None,
    }
}

/// Random bytes in the form of a UUID.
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

const fn type_of(method: AuthMethod) -> &'static str {
    match method {
        AuthMethod::Token => "token",
        AuthMethod::AppRole => "approle",
        AuthMethod::Jwt => "jwt",
        AuthMethod::Kubernetes => "kubernetes",
        AuthMethod::UserPass => "userpass",
        AuthMethod::Certificate => "cert",
    }
}

pub(crate) async fn list_secrets(api: &VaultApi, _: &Asked, _: &mut Call) -> Replied {
    Ok(Reply::at_both_levels(&BTreeMap::from([(SECRETS_MOUNT, api.secrets_mount()?)])))
}

pub(crate) async fn list_logins(api: &VaultApi, _: &Asked, _: &mut Call) -> Replied {
    let mounts = api.mounts.logins()?;
    let mounts = mounts.iter().map(|NamedMount { name, mount }| (format!("{name}/"), login_mount(mount)));
    Ok(Reply::at_both_levels(&mounts.collect::<BTreeMap<_, _>>()))
}

pub(crate) async fn read(api: &VaultApi, asked: &Asked, _: &mut Call) -> Replied {
    // By these texts Terraform knows that what it had made was removed.
    match Subject::of(&asked.path) {
        Subject::Secrets(name) if is_secrets(name) => Ok(Reply::at_both_levels(&api.secrets_mount()?)),
        Subject::Secrets(name) => Err(invalid(format!("No secret engine mount at {name}/"))),
        Subject::Login(name) => match api.mounts.login(name)? {
            Some(mount) => Ok(Reply::at_both_levels(&login_mount(&mount))),
            None => Err(invalid(format!("No auth engine at {name}/"))),
        },
    }
}

/// The mount of a path: what `kv` commands ask before anything else. Told to whoever may do something below it; to others it
/// isn't said whether there is one.
pub(crate) async fn of_path(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let principal = call.principal()?;
    let path = call.parameter.as_str();
    let is_below = path.starts_with(SECRETS_MOUNT) || is_secrets(path);
    if !is_below || !principal.acl.reaches_below(SECRETS_MOUNT) {
        let text = format!(
            "preflight capability check returned 403, please ensure client's policies grant access to path {path:?}"
        );
        return Ok(Reply::errors(403, &[&text]));
    }
    Ok(Reply::of(&Mount { path: Some(SECRETS_MOUNT), ..api.secrets_mount()? }))
}

#[derive(Serialize)]
struct Tuning {
    default_lease_ttl: u64,
    description: String,
    force_no_cache: bool,
    max_lease_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<BTreeMap<&'static str, &'static str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    token_type: Option<&'static str>,
}

pub(crate) async fn read_tuning(api: &VaultApi, asked: &Asked, _: &mut Call) -> Replied {
    let mount = match Subject::of(&asked.path) {
        Subject::Secrets(name) if is_secrets(name) => Some(api.secrets_mount()?),
        Subject::Secrets(_) => None,
        Subject::Login(name) => api.mounts.login(name)?.as_ref().map(login_mount),
    };
    let mount =
        mount.ok_or_else(|| invalid("cannot fetch sysview for this path: nothing is mounted there"))?;
    let shown = |life| if life == 0 { SYSTEM_TTL_MAX.get() } else { life };
    Ok(Reply::at_both_levels(&Tuning {
        default_lease_ttl: shown(mount.config.default_lease_ttl),
        description: mount.description,
        force_no_cache: false,
        max_lease_ttl: shown(mount.config.max_lease_ttl),
        options: mount.options,
        token_type: mount.config.token_type,
    }))
}

pub(crate) async fn tune(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = asked.body(call).await?;
    let change = mount_change(&Fields::parse(&body)?)?;
    match Subject::of(&asked.path) {
        Subject::Secrets(name) if is_secrets(name) => {
            api.mounts.tune_secrets(&caller.permit(TuneSecretsMount(()))?, &change, &mut call.audit).await?;
        }
        Subject::Secrets(name) => return Err(invalid(format!("no mount at {name}/"))),
        Subject::Login(name) => {
            let route = if asked.path.starts_with("sys/auth/") { TuneRoute::Auth } else { TuneRoute::Mounts };
            let permit = caller.permit(TuneAuthMethod((route, auth_name(name)?)))?;
            api.mounts.tune(&permit, &change, &mut call.audit).await?;
        }
    }
    Ok(Reply::nothing())
}

fn mount_change(fields: &Fields<'_>) -> Result<MountChange, RequestError> {
    let description = fields.text("description")?;
    let description = description.map(|text| TokenText::parse(&text)).transpose();
    Ok(MountChange {
        default_ttl: life(fields, "default_lease_ttl")?,
        max_ttl: life(fields, "max_lease_ttl")?,
        description: description.map_err(|error| invalid(format!("description {error}")))?,
    })
}

/// An empty text says nothing of it.
fn life(fields: &Fields<'_>, name: &'static str) -> Result<Option<Seconds>, RequestError> {
    let is_empty = fields.text(name)?.is_some_and(|text| text.is_empty());
    Ok(if is_empty { None } else { fields.seconds(name)? })
}

pub(crate) async fn enable_login(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = asked.body(call).await?;
    let fields = Fields::parse(&body)?;
    let Subject::Login(name) = Subject::of(&asked.path) else { return Ok(Reply::missing()) };
    if name == TOKEN_MOUNT {
        return Err(invalid(format!("path is already in use at {name}/")));
    }
    let kind = fields.text("type")?.unwrap_or_default();
    let method = LOGIN_METHODS.iter().find(|(known, _)| *known == kind).map(|(_, method)| *method);
    let method = method.ok_or_else(|| invalid("plugin not found in the catalog: unknown login method"))?;
    let config = fields.object("config")?;
    let mut change = config.as_ref().map(mount_change).transpose()?.unwrap_or_default();
    change.description = mount_change(&fields)?.description.or(change.description);
    let permit = caller.permit(EnableAuthMethod(auth_name(name)?))?;
    api.mounts.enable(&permit, (method, kind == OIDC), &change, &mut call.audit).await?;
    Ok(Reply::nothing())
}

/// Those that can be enabled.
const LOGIN_METHODS: [(&str, AuthMethod); 6] = [
    ("approle", AuthMethod::AppRole),
    ("cert", AuthMethod::Certificate),
    ("jwt", AuthMethod::Jwt),
    ("kubernetes", AuthMethod::Kubernetes),
    (OIDC, AuthMethod::Jwt),
    ("userpass", AuthMethod::UserPass),
];

pub(crate) async fn disable_login(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let Subject::Login(name) = Subject::of(&asked.path) else { return Ok(Reply::missing()) };
    let permit = call.principal()?.permit(DisableAuthMethod(auth_name(name)?))?;
    api.mounts.disable(&permit, &mut call.audit).await?;
    Ok(Reply::nothing())
}

pub(crate) async fn enable_secrets(_: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (_, body) = asked.body(call).await?;
    let Subject::Secrets(name) = Subject::of(&asked.path) else { return Ok(Reply::missing()) };
    let kind = Fields::parse(&body)?.text("type")?.unwrap_or_default();
    Err(invalid(no_mount(name, &kind)))
}

/// Why nothing can be mounted.
fn no_mount(name: &str, kind: &str) -> String {
    if is_secrets(name) {
        format!("path is already in use at {name}/")
    } else if ["", KV, "kv-v1", "kv-v2", "generic"].contains(&kind) {
        format!("there is one mount, {SECRETS_MOUNT}: give the secrets a folder there")
    } else {
        format!("there is no secrets engine {kind:?} here, only {KV}, and that is at {SECRETS_MOUNT} already")
    }
}

pub(crate) async fn disable_secrets(_: &VaultApi, asked: &Asked, _: &mut Call) -> Replied {
    match Subject::of(&asked.path) {
        Subject::Secrets(name) if is_secrets(name) => {
            Err(invalid("this mount is always there: delete the secrets below it"))
        }
        _ => Ok(Reply::nothing()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_about_the_secrets_or_a_login_method() {
        let logins = ["sys/auth/jwt", "sys/auth/jwt/tune", "sys/mounts/auth/jwt/tune"];
        assert!(logins.iter().all(|path| matches!(Subject::of(path), Subject::Login("jwt"))));
        let secrets = ["sys/mounts/secret", "sys/mounts/secret/tune"];
        assert!(secrets.iter().all(|path| matches!(Subject::of(path), Subject::Secrets("secret"))));
    }

    /// Whoever asked for `transit` was told to make a folder.
    #[test]
    fn an_engine_that_is_not_there_is_not_taken_for_a_folder() {
        assert!(no_mount("team", "kv-v2").contains("a folder there"));
        assert!(no_mount("transit", "transit").contains("no secrets engine \"transit\""));
        assert!(no_mount("secret", "kv").contains("already in use"));
    }

    #[test]
    fn random_bytes_have_the_form_of_a_uuid() {
        let bytes = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];
        assert_eq!(uuid(&bytes), "00010203-0405-0607-0809-0a0b0c0d0e0f");
    }
}
