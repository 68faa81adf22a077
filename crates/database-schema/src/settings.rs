//! The settings of roles and connections.

use hyperion_vault_engine::FieldKind::{Choice, Duration, Lines, Text};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Field, FieldKind, Input, Span, WriteOnly, inputs};
use serde::{Deserialize, Serialize};

/// Limits one field of statements. Each lease stores two such fields.
const STATEMENTS_BYTES_MAX: usize = 12 * 1024;
const PLUGINS: &[&str] = &[
    "postgresql-database-plugin",
    "mysql-database-plugin",
    "mysql-aurora-database-plugin",
    "mysql-rds-database-plugin",
    "mysql-legacy-database-plugin",
];

inputs! {
    /// A dynamic role. A TTL of zero selects the setting of the mount.
    #[derive(Serialize, Deserialize)]
    #[serde(default)]
    pub struct Role {
        /// The name of a connection that allows this role.
        db_name: String => required labeled("Connection"),
        /// The lifetime of a lease unless it is renewed.
        default_ttl: Span => common,
        /// The lifetime of a lease including renewals.
        max_ttl: Span => common,
        /// SQL that creates an account and grants its privileges. In PostgreSQL, start with CREATE ROLE "{{name}}"
        /// LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'.
        creation_statements: Sql => common cleared_by_null,
        /// SQL that extends an account to {{expiration}}.
        renew_statements: Sql,
        /// SQL for the end of a lease. The account stays if it disables the login, and is otherwise dropped.
        revocation_statements: Sql,
        /// SQL that runs after a failed creation.
        rollback_statements: Sql,
    }
}

inputs! {
    /// A write to a static role. An omitted field keeps its stored value.
    pub struct StaticRoleChange {
        /// The name of a connection that allows this role.
        db_name: String => required labeled("Connection"),
        /// An existing account. In MySQL, app changes for every host, and 'app'@'10.%' for one.
        username: String => required,
        /// The time between password changes. Required unless there is a schedule.
        rotation_period: Option<Span> => common,
        /// Instead of a period: a five-field cron expression in UTC.
        rotation_schedule: Option<String>,
        /// How long after a scheduled time a rotation may start.
        rotation_window: Option<Span>,
        /// SQL that gives {{name}} the password {{password}}.
        rotation_statements: Option<Sql>,
    }
}

inputs! {
    /// A write to a connection, apart from its [`Details`]. An omitted field keeps its stored value.
    pub struct ConnectionChange {
        /// The MySQL plugins also serve MariaDB.
        plugin_name: Option<String> => required shown_as(Choice(PLUGINS)) labeled("Plugin"),
        /// Such as postgresql://{{username}}:{{password}}@db/shop?sslmode=verify-full, or for MySQL
        /// {{username}}:{{password}}@tcp(db:3306)/?tls=true.
        connection_url: Option<ConnectionUrl> => required credential,
        /// Its current password. Rotate it afterwards.
        password: WriteOnly => common,
        /// The roles that may use the connection. * matches any characters.
        allowed_roles: Option<Vec<String>> => common cleared_by_null,
        /// The password policy for every password that the vault generates.
        password_policy: Option<String>,
        /// SQL that changes the connection's own password.
        root_rotation_statements: Option<Sql>,
        /// Logs in before saving.
        verify_connection: bool = "true",
        /// Confirms that changed hosts are new addresses of the same server.
        same_server: bool,
    }
}

inputs! {
    /// The settings that a read returns as `connection_details`, if they were ever written.
    ///
    /// Four have no effect, because there is no pool and credentials are not substituted into the URL.
    /// Terraform sends them and expects them back.
    #[derive(Serialize, Deserialize)]
    pub struct Details {
        /// The vault's own account, which manages the others.
        username: Option<String> => common,
        /// Such as {{.RoleName}}-{{random 8}}.
        username_template: Option<String>,
        /// In PEM format. They turn on verification.
        tls_ca: Option<String> => shown_as(Lines) labeled("CA certificates"),
        /// For MySQL: the name in the server's certificate.
        tls_server_name: Option<String>,
        /// For MySQL: accepts any certificate.
        tls_skip_verify: Option<bool> => cleared_by_null,
        /// For MySQL: accepts any certificate from the CA. Cloud SQL's have no host name.
        tls_skip_host_name: Option<bool> => cleared_by_null,
        /// Stored for Vault clients, but has no effect.
        max_open_connections: Option<i64> => api_only,
        /// Stored for Vault clients, but has no effect.
        max_idle_connections: Option<i64> => api_only,
        /// Stored for Vault clients, but has no effect.
        max_connection_lifetime: Option<String> => api_only shown_as(Duration),
        /// Stored for Vault clients, but has no effect.
        disable_escaping: Option<bool> => api_only,
        /// For PostgreSQL: scram-sha-256, the default, sends hashes. Use password if the server refuses them, as
        /// Neon does. Its logs may then show passwords.
        password_authentication: Option<String>,
    }
}

/// Forms show the URL, but it is zeroized because it may contain a password.
#[derive(Default)]
pub struct ConnectionUrl(pub WriteOnly);

impl Input for ConnectionUrl {
    const KIND: FieldKind = Text;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        Ok(WriteOnly::read(fields, field)?.map(ConnectionUrl))
    }
}

/// A list of statements. Unlike other lists, a single string is not split at commas.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Sql(pub Vec<String>);

impl Input for Sql {
    const KIND: FieldKind = Lines;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        let name = field.name;
        let is_list = fields.raw(name).is_some_and(|value| value.get().starts_with('['));
        let texts = if is_list { fields.strings(name)? } else { fields.text(name)?.map(|text| vec![text]) };
        let Some(mut texts) = texts else { return Ok(None) };
        texts.retain(|text| !text.trim().is_empty());
        if texts.iter().map(String::len).sum::<usize>() > STATEMENTS_BYTES_MAX {
            return Err(EngineError::Invalid(format!("{name} must be at most {STATEMENTS_BYTES_MAX} bytes")));
        }
        Ok(Some(Sql(texts)))
    }
}
