//! Database connections, their roles and their credentials.

use hyperion_vault_api::client::PathVerb;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::text::SecretText;
use serde::{Deserialize, Serialize};

use crate::engine::{Engine, Named};
use crate::error::{invalid, unless_denied};
use crate::{Admin, Body, Fields, Response, Result};

const PASSWORD_PLACEHOLDER: &str = "{{password}}";

/// A database mount.
pub struct Database<'a>(Engine<'a>);

/// The kinds of record in a database mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseRecord {
    Connection,
    Role,
    StaticRole,
}

/// `None` leaves a setting unchanged.
pub struct ConnectionSettings {
    /// Such as `postgresql-database-plugin`.
    pub plugin: Option<String>,
    pub url: Option<String>,
    pub username: Option<String>,
    pub password: Option<SecretText>,
    pub allowed_roles: Option<Vec<String>>,
}

/// `None` leaves a setting unchanged. An empty statement restores the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoleSettings {
    pub connection: Option<String>,
    pub creation_sql: Option<String>,
    pub revocation_sql: Option<String>,
    pub renewal_sql: Option<String>,
    pub default_ttl_secs: Option<u64>,
    pub max_ttl_secs: Option<u64>,
}

/// See [`RoleSettings`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StaticRoleSettings {
    pub connection: Option<String>,
    pub username: Option<String>,
    pub rotation_period_secs: Option<u64>,
    pub rotation_sql: Option<String>,
}

/// The result of a set-up check.
#[derive(Debug, Serialize, Deserialize)]
pub struct SetupCheck {
    /// Whether no step failed.
    pub passed: bool,
    pub steps: Vec<SetupStep>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct SetupStep {
    pub action: String,
    /// `passed`, `failed` or `untested`.
    pub outcome: String,
    pub remark: String,
}

impl DatabaseRecord {
    #[must_use]
    pub fn noun(self) -> &'static str {
        match self {
            DatabaseRecord::Connection => "connection",
            DatabaseRecord::Role => "role",
            DatabaseRecord::StaticRole => "static role",
        }
    }

    fn folder(self) -> &'static str {
        match self {
            DatabaseRecord::Connection => "config",
            DatabaseRecord::Role => "roles",
            DatabaseRecord::StaticRole => "static-roles",
        }
    }

    fn route(self) -> String {
        format!("{}/{{}}", self.folder())
    }

    fn named(self, name: &str) -> Named<'_> {
        Named { noun: self.noun(), name }
    }
}

impl ConnectionSettings {
    #[must_use]
    pub fn body(&self) -> Body {
        let body = Body::default()
            .with_optional("plugin_name", self.plugin.clone())
            .with_optional("connection_url", self.url.clone())
            .with_optional("username", self.username.clone())
            .with_optional("allowed_roles", self.allowed_roles.clone());
        match &self.password {
            Some(password) => body.with_secret("password", password.expose()),
            None => body,
        }
    }
}

impl RoleSettings {
    #[must_use]
    pub fn body(&self) -> Body {
        Body::default()
            .with_optional("db_name", self.connection.clone())
            .with_optional("creation_statements", self.creation_sql.as_deref().map(statements))
            .with_optional("revocation_statements", self.revocation_sql.as_deref().map(statements))
            .with_optional("renew_statements", self.renewal_sql.as_deref().map(statements))
            .with_optional("default_ttl", self.default_ttl_secs)
            .with_optional("max_ttl", self.max_ttl_secs)
    }
}

impl StaticRoleSettings {
    #[must_use]
    pub fn body(&self) -> Body {
        Body::default()
            .with_optional("db_name", self.connection.clone())
            .with_optional("username", self.username.clone())
            .with_optional("rotation_period", self.rotation_period_secs)
            .with_optional("rotation_statements", self.rotation_sql.as_deref().map(statements))
    }
}

fn statements(sql: &str) -> Vec<&str> {
    Vec::from_iter(Some(sql).filter(|sql| !sql.trim().is_empty()))
}

impl Admin {
    /// Makes no request.
    pub fn database<'a>(&'a self, mount: &'a str) -> Result<Database<'a>> {
        Engine::new(self, "database", mount).map(Database)
    }

    /// Gets credentials at `MOUNT/creds/ROLE` or `MOUNT/sts/ROLE`.
    pub async fn issue_credentials(&self, path: &str) -> Result<Response> {
        if path.rsplit('/').nth(1) == Some("sts") {
            return self.read(path, &[]).await;
        }
        let (mount, role) =
            path.rsplit_once("/creds/").ok_or_else(|| invalid("the path must be MOUNT/creds/ROLE"))?;
        self.database(mount)?.credentials(role, false).await
    }
}

impl Database<'_> {
    /// Creates a record, or changes the fields in `body`.
    pub async fn set(&self, kind: DatabaseRecord, name: &str, body: &Body) -> Result<()> {
        self.0.send(PathVerb::Write, &kind.route(), kind.named(name), Some(body)).await.map(drop)
    }

    pub async fn list(&self, kind: DatabaseRecord) -> Result<Vec<String>> {
        self.0.list(kind.folder()).await
    }

    /// The result has no password.
    pub async fn record(&self, kind: DatabaseRecord, name: &str) -> Result<Fields> {
        self.0.call(PathVerb::Read, &kind.route(), kind.named(name), None).await
    }

    /// Fails if the record is known to be missing, which [`Database::delete`] would report as a success.
    pub async fn reject_missing(&self, kind: DatabaseRecord, name: &str) -> Result<()> {
        unless_denied(self.record(kind, name).await).map(drop)
    }

    pub async fn delete(&self, kind: DatabaseRecord, name: &str) -> Result<()> {
        self.0.send(PathVerb::Delete, &kind.route(), kind.named(name), None).await.map(drop)
    }

    /// Issues, uses and revokes a trial account.
    pub async fn check_role(&self, name: &str) -> Result<SetupCheck> {
        let role = DatabaseRecord::Role.named(name);
        let checked = self.0.call(PathVerb::Write, "roles/{}/check", role, Some(&Body::default())).await;
        checked.map_err(|error| error.missing_if(ErrorCode::NotFound, role))
    }

    /// Logs in, and reports whether a static role could manage the account `username`.
    pub async fn check_connection(&self, name: &str, username: Option<&str>) -> Result<SetupCheck> {
        let body = Body::default().with_optional("username", username);
        self.0
            .call(PathVerb::Write, "config/{}/check", DatabaseRecord::Connection.named(name), Some(&body))
            .await
    }

    /// Gives the connection's own account a password that only the server knows.
    pub async fn rotate_connection(&self, name: &str) -> Result<()> {
        let connection = DatabaseRecord::Connection.named(name);
        self.0.send(PathVerb::Write, "rotate-root/{}", connection, Some(&Body::default())).await.map(drop)
    }

    pub async fn rotate_static_role(&self, name: &str) -> Result<()> {
        let role = DatabaseRecord::StaticRole.named(name);
        let rotated = self.0.send(PathVerb::Write, "rotate-role/{}", role, Some(&Body::default())).await;
        rotated.map(drop).map_err(|error| error.missing_if(ErrorCode::NotFound, role))
    }

    /// Creates an account with a lease, or reads the current password of a static role.
    pub async fn credentials(&self, name: &str, is_static: bool) -> Result<Response> {
        let (route, role) = match is_static {
            true => ("static-creds/{}", DatabaseRecord::StaticRole.named(name)),
            false => ("creds/{}", DatabaseRecord::Role.named(name)),
        };
        self.0
            .send(PathVerb::Read, route, role, None)
            .await
            .map_err(|error| error.missing_if(ErrorCode::NotFound, role))
    }
}

/// Whether a connection URL, MySQL DSN or list of settings contains a password instead of its placeholder.
/// The `url` crate reads only the first of these, and only with a single host.
#[must_use]
pub fn contains_password(url: &str) -> bool {
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    let in_login = address.rsplit_once('@').and_then(|(login, _)| login.split_once(':'));
    let compact = url.to_ascii_lowercase().replace([' ', '\''], "");
    in_login.is_some_and(|(_, password)| !matches!(password, "" | PASSWORD_PLACEHOLDER))
        || compact.split("password=").skip(1).any(|value| !value.starts_with(PASSWORD_PLACEHOLDER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_passwords_in_every_url_format() {
        for template in [
            "postgresql://{{username}}:PW@db:5432/shop?sslmode=require",
            "postgresql://db/shop?user=vault&password=PW",
            "host=db Password = 'PW' user=vault",
            "vault:PW@tcp(db:3306)/",
        ] {
            assert!(contains_password(&template.replace("PW", "p@ss:word")), "{template}");
            assert!(!contains_password(&template.replace("PW", PASSWORD_PLACEHOLDER)), "{template}");
        }
        assert!(!contains_password("postgresql://vault@db:5432/shop"));
    }
}
