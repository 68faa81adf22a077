//! Vault's plugin names, which select the SQL dialect and the form of usernames.

use hyperion_vault_engine::EngineError;
use hyperion_vault_sql::accounts::Dialect;

pub(crate) struct Plugin {
    name: &'static str,
    pub(crate) dialect: Dialect,
    pub(crate) default_template: &'static str,
}

/// The variants of the MySQL plugin differ only in their shorter default usernames.
const fn mysql_variant(name: &'static str) -> Plugin {
    let default_template = r#"{{ printf "v-%s-%s" (.RoleName | truncate 4) (random 20) | truncate 16 }}"#;
    Plugin { name, dialect: Dialect::MySql, default_template }
}

static PLUGINS: [Plugin; 5] = [
    Plugin {
        name: "postgresql-database-plugin",
        dialect: Dialect::Postgres,
        default_template: r#"{{ printf "v-%s-%s-%s-%s" (.DisplayName | truncate 8) (.RoleName | truncate 8) (random 20) (unix_time) | truncate 63 }}"#,
    },
    Plugin {
        default_template: r#"{{ printf "v-%s-%s-%s-%s" (.DisplayName | truncate 10) (.RoleName | truncate 10) (random 20) (unix_time) | truncate 32 }}"#,
        ..mysql_variant("mysql-database-plugin")
    },
    mysql_variant("mysql-aurora-database-plugin"),
    mysql_variant("mysql-rds-database-plugin"),
    mysql_variant("mysql-legacy-database-plugin"),
];

impl Plugin {
    pub(crate) fn named(name: &str) -> Result<&'static Plugin, EngineError> {
        PLUGINS.iter().find(|plugin| plugin.name == name).ok_or_else(|| {
            let names: Vec<&str> = PLUGINS.iter().map(|plugin| plugin.name).collect();
            let problem = if name.is_empty() { "empty plugin name" } else { "unsupported plugin" };
            EngineError::Invalid(format!("{problem}: plugin_name must be one of {}", names.join(", ")))
        })
    }
}
