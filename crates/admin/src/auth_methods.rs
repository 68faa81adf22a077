//! Auth methods and their configuration.

use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_auth::{Declaration, Purpose};
use hyperion_vault_auth_methods::DECLARATIONS;
use hyperion_vault_core::auth::SettingKind;
use serde::Serialize;
use serde_json::Value;

use crate::error::{invalid, not_found, unless_denied};
use crate::listing::text;
use crate::mounts::is_exact;
use crate::{Admin, AdminError, Body, Fields, Result};

/// Where most methods keep their configuration, and presumably one that only a newer server knows.
const CONFIG: &str = "config";
const CLIENT_SECRET: &str = "oidc_client_secret";
const REVIEWER_JWT: &str = "token_reviewer_jwt";
/// Appears only in responses.
const REVIEWER_JWT_SET: &str = "token_reviewer_jwt_set";

#[derive(Debug, Serialize)]
pub struct AuthMethod {
    pub path: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub description: String,
    pub accessor: String,
    /// In seconds, or 0 for the server's default, as is `max_lease_ttl`.
    pub default_lease_ttl: u64,
    pub max_lease_ttl: u64,
}

#[derive(Debug, Serialize)]
pub struct AuthMethodDetails {
    #[serde(flatten)]
    pub method: AuthMethod,
    /// Contains no credentials. `None` if there is no configuration or the token cannot read it.
    pub config: Option<Fields>,
}

/// `None` leaves a setting unchanged.
#[derive(Debug, Clone, Default)]
pub struct AuthTuning {
    pub description: Option<String>,
    pub default_ttl_secs: Option<u64>,
    pub max_ttl_secs: Option<u64>,
}

impl AuthTuning {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.body().is_empty()
    }

    fn body(&self) -> Body {
        Body::default()
            .with_optional("description", self.description.clone())
            .with_optional("default_lease_ttl", self.default_ttl_secs)
            .with_optional("max_lease_ttl", self.max_ttl_secs)
    }
}

impl AuthMethod {
    /// Whether the vault stores its users and their passwords.
    pub(crate) fn has_users(&self) -> bool {
        folder_of(&self.kind, SettingKind::User).is_some()
    }

    /// Whether its users are accounts in a directory.
    pub(crate) fn has_directory(&self) -> bool {
        folder_of(&self.kind, SettingKind::UserMapping).is_some()
    }

    fn new(path: &str, entry: &Fields) -> AuthMethod {
        let ttl =
            |name| entry.get("config").and_then(|config| config.get(name)?.as_u64()).unwrap_or_default();
        AuthMethod {
            path: path.trim_end_matches('/').to_owned(),
            kind: text(entry, "type").to_owned(),
            description: text(entry, "description").to_owned(),
            accessor: text(entry, "accessor").to_owned(),
            default_lease_ttl: ttl("default_lease_ttl"),
            max_lease_ttl: ttl("max_lease_ttl"),
        }
    }
}

/// Returns the types that can be enabled, in alphabetical order.
#[must_use]
pub fn auth_types() -> Vec<&'static str> {
    let mut types =
        Vec::from_iter(DECLARATIONS.iter().flat_map(|declared| declared.types).map(|(kind, _)| *kind));
    types.sort_unstable();
    types
}

/// Describes what a method of this type stores.
#[must_use]
pub fn auth_contents(kind: &str) -> &'static str {
    if declaration(kind).is_some_and(|declared| declared.has(Purpose::SecretIds)) {
        return "login roles and secret IDs";
    }
    let contents = [
        (SettingKind::User, "users and their passwords"),
        (SettingKind::Crl, "configuration, login roles and CRLs"),
        (SettingKind::UserMapping, "configuration and its group and user mappings"),
        (SettingKind::Group, "configuration, login roles and group mappings"),
    ];
    let found = contents.into_iter().find(|(rows, _)| folder_of(kind, *rows).is_some());
    found.map_or("configuration and login roles", |(_, text)| text)
}

fn declaration(kind: &str) -> Option<&'static Declaration> {
    DECLARATIONS.into_iter().find(|declared| declared.types.iter().any(|(own, _)| *own == kind))
}

/// Returns where a method of this type keeps such rows, or `None` if it has none.
pub(crate) fn folder_of(kind: &str, rows: SettingKind) -> Option<&'static str> {
    Some(declaration(kind)?.route_for(rows)?.folder())
}

fn has_config(kind: &str) -> bool {
    declaration(kind).map_or(kind != "token", |declared| declared.config_path().is_some())
}

fn config_path(path: &str, kind: &str) -> String {
    format!("auth/{path}/{}", declaration(kind).and_then(Declaration::config_path).unwrap_or(CONFIG))
}

/// Trims slashes. A path that ends with `tune` would select another route.
pub(crate) fn auth_path(path: &str) -> Result<&str> {
    let path = path.trim_matches('/');
    if path.is_empty() || path.ends_with("/tune") {
        return Err(invalid("the path of an auth method must not be empty or end with /tune"));
    }
    Ok(path)
}

fn item(path: &str) -> String {
    format!("auth method {path}")
}

fn no_config(path: &str) -> AdminError {
    invalid(format!("{} has no configuration; set such fields on its login roles or users", item(path)))
}

impl Admin {
    pub async fn auth_methods(&self) -> Result<Vec<AuthMethod>> {
        let entries: Fields = self.get("sys/auth").await?.unwrap_or_default();
        Ok(entries
            .iter()
            .filter_map(|(path, entry)| Some(AuthMethod::new(path, entry.as_object()?)))
            .collect())
    }

    /// Uses whichever of the three routes the token may.
    pub(crate) async fn auth_method(&self, path: &str) -> Result<AuthMethod> {
        let path = auth_path(path)?;
        let missing = || not_found(item(path));
        let denied = match self.auth_methods().await {
            Err(error) if error.is_denied() => error,
            methods => return methods?.into_iter().find(|method| method.path == path).ok_or_else(missing),
        };
        for route in ["sys/mounts/auth", "sys/auth"] {
            let entry = self.get::<Fields>(&format!("{route}/{path}")).await;
            let entry = entry.map_err(|error| error.missing_if(ErrorCode::MountNotFound, item(path)));
            if let Some(entry) = unless_denied(entry)? {
                return Ok(AuthMethod::new(path, &entry.filter(is_exact).ok_or_else(missing)?));
            }
        }
        Err(denied)
    }

    /// Returns the method's type, or `None` if the token cannot read it. Fails if the method is known to be missing.
    pub async fn auth_type(&self, path: &str) -> Result<Option<String>> {
        Ok(unless_denied(self.auth_method(path).await)?.map(|method| method.kind))
    }

    pub async fn auth_method_details(&self, path: &str) -> Result<AuthMethodDetails> {
        let method = self.auth_method(path).await?;
        if !has_config(&method.kind) {
            return Ok(AuthMethodDetails { method, config: None });
        }
        let path = config_path(&method.path, &method.kind);
        // An LDAP method without a configuration reports the defaults, which name no server.
        let is_set = |config: &Fields| method.kind != "ldap" || !text(config, "url").is_empty();
        let config = unless_denied(self.get::<Fields>(&path).await)?.map(|found| found.filter(is_set));
        match config {
            None => {
                self.warn(&format!("the configuration is not shown, because the token lacks read on {path}"))
            }
            Some(None) => self.warn(&format!("{} is not configured yet", item(&method.path))),
            Some(Some(_)) => {}
        }
        Ok(AuthMethodDetails { method, config: config.flatten() })
    }

    /// Enables and configures a method. If the configuration is rejected, the method is removed again.
    pub async fn create_auth_method(
        &self,
        path: &str,
        kind: &str,
        tuning: &AuthTuning,
        config: &Body,
    ) -> Result<()> {
        let path = auth_path(path)?;
        if !config.is_empty() && !has_config(kind) {
            return Err(no_config(path));
        }
        let entry = format!("sys/auth/{path}");
        self.put(&entry, &Body::default().with("type", kind).with_object("config", &tuning.body())).await?;
        if !config.is_empty()
            && let Err(error) = self.put(&config_path(path, kind), config).await
        {
            return Err(self.roll_back(&item(path), &entry, error).await);
        }
        Ok(())
    }

    /// Changes the named settings and configuration fields.
    pub async fn edit_auth_method(&self, path: &str, tuning: &AuthTuning, config: Body) -> Result<()> {
        let path = auth_path(path)?;
        let changes_config = !config.is_empty();
        if changes_config {
            self.edit_config(path, config).await?;
        }
        if tuning.is_empty() {
            return Ok(());
        }
        self.tune(path, &tuning.body()).await.inspect_err(|_| {
            if changes_config {
                self.warn("only the configuration was changed");
            }
        })
    }

    /// The server replaces the whole configuration, so the current fields are sent again.
    async fn edit_config(&self, path: &str, config: Body) -> Result<()> {
        let config_path = match self.auth_type(path).await? {
            Some(kind) => config_path(path, &kind),
            None => self.probe_config_path(path).await,
        };
        let revision = match self.revision(&config_path).await {
            Err(error) if error.is_unsupported() => return Err(no_config(path)),
            revision => revision?,
        };
        let mut current: Fields = self.get(&config_path).await?.unwrap_or_default();
        let has_reviewer = current.remove(REVIEWER_JWT_SET) == Some(Value::Bool(true));
        // The response doesn't say whether a client has a secret.
        let has_client = !text(&current, "oidc_client_id").is_empty();
        for (field, may_be_set) in [(REVIEWER_JWT, has_reviewer), (CLIENT_SECRET, has_client)] {
            if may_be_set && !config.contains(field) {
                return Err(AdminError::SecretRequired { field });
            }
        }
        self.put_if(&config_path, &revision, &config.with_defaults(&current)).await.map(drop)
    }

    /// For a token that cannot read the method's type: tries the paths that only one type has.
    async fn probe_config_path(&self, path: &str) -> String {
        for config in DECLARATIONS.into_iter().filter_map(Declaration::config_path) {
            let candidate = format!("auth/{path}/{config}");
            if config != CONFIG && self.get::<Fields>(&candidate).await.is_ok() {
                return candidate;
            }
        }
        format!("auth/{path}/{CONFIG}")
    }

    /// Prefers the route that needs no `sudo`.
    async fn tune(&self, path: &str, tuning: &Body) -> Result<()> {
        self.auth_type(path).await?;
        match unless_denied(self.put(&format!("sys/mounts/auth/{path}/tune"), tuning).await)? {
            Some(()) => Ok(()),
            None => self.put(&format!("sys/auth/{path}/tune"), tuning).await,
        }
    }

    /// Moves a method with its configuration, users and roles, and revokes its tokens.
    pub async fn move_auth_method(&self, from: &str, to: &str) -> Result<()> {
        let source = format!("auth/{}", auth_path(from)?);
        let target = format!("auth/{}", auth_path(to)?);
        let body = Body::default().with("from", source.as_str()).with("to", target.as_str());
        self.put("sys/remount", &body)
            .await
            .map_err(|error| error.missing_if(ErrorCode::MountNotFound, item(from)))
    }

    /// Permanently deletes a method with its configuration, users and roles, and revokes its tokens.
    pub async fn disable_auth_method(&self, path: &str) -> Result<()> {
        self.delete(&format!("sys/auth/{}", auth_path(path)?)).await.map(drop)
    }
}
