//! The fields of the routes, from which the host derives help and forms.

use hyperion_vault_engine::FieldKind::{
    Choice, Duration, Flag, Json, Lines, List, Number, Text, Time, Verdict,
};
use hyperion_vault_engine::{Field, FieldKind};

/// A setting of Vault that clients send empty when they don't use it.
const fn unsupported(name: &'static str, kind: FieldKind) -> Field {
    Field::new(name, kind, "Not supported. Only an empty value is accepted.").api_only()
}

const fn stored_only(name: &'static str, kind: FieldKind) -> Field {
    Field::new(name, kind, "Stored for Vault clients, but has no effect.").api_only()
}

const fn output(name: &'static str, kind: FieldKind) -> Field {
    Field::new(name, kind, "")
}

const PLUGIN: Field = Field::new(
    "plugin_name",
    Choice(&[
        "postgresql-database-plugin",
        "mysql-database-plugin",
        "mysql-aurora-database-plugin",
        "mysql-rds-database-plugin",
        "mysql-legacy-database-plugin",
    ]),
    "The MySQL plugins also serve MariaDB.",
)
.labeled("Plugin")
.required();
const ALLOWED_ROLES: Field =
    Field::new("allowed_roles", List, "The roles that may use the connection. * matches any characters.");
const PASSWORD_POLICY: Field =
    Field::new("password_policy", Text, "The password policy for every password that the vault generates.")
        .advanced();

pub(crate) const CONNECTION: &[Field] = &[
    PLUGIN,
    Field::new(
        "connection_url",
        Text,
        "Such as postgresql://{{username}}:{{password}}@db/shop?sslmode=verify-full, or for MySQL \
         {{username}}:{{password}}@tcp(db:3306)/?tls=true.",
    )
    .required(),
    Field::new("username", Text, "The vault's own account, which manages the others."),
    Field::new("password", Text, "Its current password. Rotate it afterwards.").secret(),
    ALLOWED_ROLES,
    Field::new("tls_ca", Lines, "In PEM format. They turn on verification.")
        .labeled("CA certificates")
        .advanced(),
    Field::new("tls_server_name", Text, "For MySQL: the name in the server's certificate.").advanced(),
    Field::new("tls_skip_verify", Flag, "For MySQL: accepts any certificate.").advanced(),
    Field::new("username_template", Text, "Such as {{.RoleName}}-{{random 8}}.").advanced(),
    PASSWORD_POLICY,
    Field::new("root_rotation_statements", Lines, "SQL that changes the connection's own password.")
        .advanced(),
    Field::new("verify_connection", Flag, "Logs in before saving.").with_default("true").advanced(),
    Field::new("same_server", Flag, "Confirms that changed hosts are new addresses of the same server.")
        .advanced(),
    stored_only("max_open_connections", Number),
    stored_only("max_idle_connections", Number),
    stored_only("max_connection_lifetime", Duration),
    stored_only("disable_escaping", Flag),
    stored_only("password_authentication", Text),
    unsupported("plugin_version", Text),
    unsupported("tls_certificate", Lines),
    unsupported("tls_certificate_key", Lines),
    unsupported("private_key", Lines),
    unsupported("auth_type", Text),
    unsupported("service_account_json", Text),
    unsupported("use_private_ip", Flag),
    unsupported("use_psc", Flag),
    unsupported("self_managed", Flag),
    unsupported("skip_static_role_import_rotation", Flag),
    unsupported("rotation_period", Duration),
    unsupported("rotation_schedule", Text),
    unsupported("rotation_window", Duration),
];
pub(crate) const CONNECTION_OUTPUTS: &[Field] = &[
    PLUGIN,
    output("connection_details.username", Text),
    ALLOWED_ROLES,
    output("connection_details.connection_url", Text),
    output("connection_details.username_template", Text),
    PASSWORD_POLICY,
    output("connection_details.tls_server_name", Text),
    output("connection_details.tls_skip_verify", Flag),
    output("connection_details.tls_ca", Lines).labeled("CA certificates"),
    output("root_credentials_rotate_statements", Lines).labeled("Root rotation statements"),
];

const DB_NAME: Field = Field::new("db_name", Text, "The name of a connection that allows this role.")
    .labeled("Connection")
    .required();
const CREDENTIAL_TYPE: Field =
    Field::new("credential_type", Choice(&["password"]), "Only passwords can be issued.").api_only();
const CREDENTIAL_CONFIG: Field = unsupported("credential_config", Json);
const DEFAULT_TTL: Field =
    Field::new("default_ttl", Duration, "The lifetime of a lease unless it is renewed.");
const MAX_TTL: Field = Field::new("max_ttl", Duration, "The lifetime of a lease including renewals.");
const CREATION: Field = Field::new(
    "creation_statements",
    Lines,
    "SQL that creates an account and grants its privileges. In PostgreSQL, start with CREATE ROLE \"{{name}}\" \
     LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'.",
);
const REVOCATION: Field = Field::new(
    "revocation_statements",
    Lines,
    "SQL for the end of a lease. The account stays if it disables the login, and is otherwise dropped.",
)
.advanced();
const RENEWAL: Field =
    Field::new("renew_statements", Lines, "SQL that extends an account to {{expiration}}.").advanced();
const ROLLBACK: Field =
    Field::new("rollback_statements", Lines, "SQL that runs after a failed creation.").advanced();

pub(crate) const ROLE: &[Field] = &[
    DB_NAME,
    CREATION,
    DEFAULT_TTL,
    MAX_TTL,
    REVOCATION,
    RENEWAL,
    ROLLBACK,
    CREDENTIAL_TYPE,
    CREDENTIAL_CONFIG,
];
pub(crate) const ROLE_OUTPUTS: &[Field] = &[
    DB_NAME,
    DEFAULT_TTL.with_default("mount default"),
    MAX_TTL.with_default("mount default"),
    CREATION,
    REVOCATION,
    RENEWAL,
    ROLLBACK,
];

const USERNAME: Field = Field::new(
    "username",
    Text,
    "An existing account. In MySQL, app changes for every host, and 'app'@'10.%' for one.",
)
.required();
const PERIOD: Field = Field::new(
    "rotation_period",
    Duration,
    "The time between password changes. Required unless there is a schedule.",
);
const SCHEDULE: Field =
    Field::new("rotation_schedule", Text, "Instead of a period: a five-field cron expression in UTC.")
        .advanced();
const WINDOW: Field =
    Field::new("rotation_window", Duration, "How long after a scheduled time a rotation may start.")
        .advanced();
const ROTATION: Field =
    Field::new("rotation_statements", Lines, "SQL that gives {{name}} the password {{password}}.").advanced();
const LAST_ROTATION: Field = output("last_vault_rotation", Time).labeled("Last rotation");
const PASSWORD: Field = output("password", Text).secret();

pub(crate) const STATIC_ROLE: &[Field] = &[
    DB_NAME,
    USERNAME,
    PERIOD,
    SCHEDULE,
    WINDOW,
    ROTATION,
    CREDENTIAL_TYPE,
    CREDENTIAL_CONFIG,
    unsupported("skip_import_rotation", Flag),
    unsupported("password", Text).secret(),
    unsupported("self_managed_password", Text).secret(),
];
pub(crate) const STATIC_ROLE_OUTPUTS: &[Field] =
    &[DB_NAME, USERNAME, LAST_ROTATION, PERIOD, SCHEDULE, WINDOW, ROTATION];

pub(crate) const CREDENTIALS: &[Field] = &[output("username", Text), PASSWORD];
pub(crate) const STATIC_CREDENTIALS: &[Field] =
    &[output("username", Text), PASSWORD, output("ttl", Duration).labeled("Changes in")];

pub(crate) const PLUGIN_PATH: &[Field] = &[PLUGIN];
pub(crate) const CHECKED_ACCOUNT: &[Field] =
    &[Field::new("username", Text, "An existing account for which you plan a static role.")];
pub(crate) const CHECK_OUTPUTS: &[Field] = &[
    output("passed", Verdict("The check found no problem.", "The check found a problem.")),
    output("steps", Json),
];
