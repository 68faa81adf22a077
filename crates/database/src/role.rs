//! Dynamic roles: the statements and lifetimes of the accounts that `creds/{role}` creates.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Response, Table, Transaction};
use hyperion_vault_sql::accounts::{Dialect, Statements};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::connection::Config;
use crate::input::{self, parse_statements, update};
use crate::store::{ROLES, STATIC_ROLES, Stored};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Role {
    pub(crate) db_name: String,
    /// In seconds. Zero selects the setting of the mount.
    pub(crate) default_ttl: u64,
    pub(crate) max_ttl: u64,
    pub(crate) creation_statements: Vec<String>,
    pub(crate) renew_statements: Vec<String>,
    pub(crate) revocation_statements: Vec<String>,
    pub(crate) rollback_statements: Vec<String>,
}

impl Role {
    /// Validates all statements, so that no account is created whose statements fail to parse at revocation. Returns
    /// those for creation and for rollback.
    pub(crate) fn parse_statements(&self, dialect: Dialect) -> Result<(Statements, Statements), EngineError> {
        parse_statements(dialect, "renew_statements", &self.renew_statements)?;
        parse_statements(dialect, "revocation_statements", &self.revocation_statements)?;
        Ok((
            parse_statements(dialect, "creation_statements", &self.creation_statements)?,
            parse_statements(dialect, "rollback_statements", &self.rollback_statements)?,
        ))
    }

    fn apply(&mut self, fields: &Fields<'_>) -> Result<(), EngineError> {
        update(&mut self.db_name, fields.text("db_name")?);
        update(&mut self.default_ttl, fields.seconds("default_ttl")?.map(Seconds::get));
        update(&mut self.max_ttl, fields.seconds("max_ttl")?.map(Seconds::get));
        update(&mut self.creation_statements, input::statements(fields, "creation_statements")?);
        update(&mut self.renew_statements, input::statements(fields, "renew_statements")?);
        update(&mut self.revocation_statements, input::statements(fields, "revocation_statements")?);
        update(&mut self.rollback_statements, input::statements(fields, "rollback_statements")?);
        Ok(())
    }
}

pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Option<Role>, EngineError> {
    host.get(&ROLES, name)?.map(|row| row.decode()).transpose()
}

pub(crate) fn read(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    let role = load(host, name)?.ok_or(EngineError::NotFound)?;
    Response::json(&json!({
        "creation_statements": role.creation_statements,
        "credential_type": "password",
        "db_name": role.db_name,
        "default_ttl": role.default_ttl,
        "max_ttl": role.max_ttl,
        "renew_statements": role.renew_statements,
        "revocation_statements": role.revocation_statements,
        "rollback_statements": role.rollback_statements,
    }))
}

pub(crate) async fn write(host: &dyn Host, name: &str, fields: &Fields<'_>) -> Result<Response, EngineError> {
    input::check_name("a role name", name)?;
    input::check_credential_type(fields)?;
    let row = host.get(&ROLES, name)?;
    let mut role: Role = row.as_ref().map(|row| row.decode()).transpose()?.unwrap_or_default();
    role.apply(fields)?;
    if role.db_name.is_empty() {
        return Err(EngineError::invalid("database name is required: set db_name to a connection"));
    }
    input::check_name("db_name", &role.db_name)?;
    // As in Vault, a role may be written before its connection.
    if let Some(config) = Stored::<Config>::load(host, &role.db_name)? {
        role.parse_statements(config.value.plugin()?.dialect)?;
    }
    let mut transaction = Transaction::default();
    if row.is_none() {
        transaction = require_unused_name(host, &STATIC_ROLES, name, transaction)?;
    }
    host.commit(transaction.put(&ROLES, name, row.map(|row| row.revision), &role, None)?).await?;
    Ok(Response::empty())
}

/// Fails if `table` has a role of this name. `allowed_roles` could not tell a dynamic and a static one apart.
pub(crate) fn require_unused_name(
    host: &dyn Host,
    table: &'static Table,
    name: &str,
    transaction: Transaction,
) -> Result<Transaction, EngineError> {
    match host.get(table, name)? {
        Some(_) => Err(EngineError::invalid("Role and Static Role names must be unique")),
        None => Ok(transaction.require(table, name, None)),
    }
}

/// The role's leases can no longer be renewed, but they contain the statements that revoke them.
pub(crate) async fn delete(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    if let Some(row) = host.get(&ROLES, name)? {
        host.commit(Transaction::default().delete(&ROLES, name, row.revision)).await?;
    }
    Ok(Response::empty())
}
