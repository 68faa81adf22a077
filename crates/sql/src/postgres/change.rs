//! SQL statements that change a role's password on the primary.

use std::fmt;
use std::time::Duration;

use bytes::BytesMut;
use hyperion_vault_core::target::DatabaseIdentifier;
use tokio::time::Instant;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};
use zeroize::Zeroizing;

use super::fault::PostgresError;
use super::session::Session;
use crate::STATEMENT_SECONDS_MAX;
use crate::accounts::{Dialect, identifier, literal};

/// Queries whether the role can log in, and the server's current time. `pg_roles` is publicly readable. A `NULL`
/// `rolvaliduntil` means no expiry.
const ROLE: &str = "SELECT rolcanlogin AND coalesce(rolvaliduntil > pg_catalog.now(), true), \
     pg_catalog.date_part('epoch', pg_catalog.clock_timestamp()) \
     FROM pg_catalog.pg_roles WHERE rolname = $1";
/// The function may depend on the default search path of the database or login role.
pub(super) const RESET_SEARCH_PATH: &str = "SET LOCAL search_path TO DEFAULT";
/// The SQLSTATE with which [`ChangeDeadline::guard`] fails.
const DIVISION_BY_ZERO: &str = "22012";
const ROTATE_CREDENTIAL: &str = "SELECT replica.rotate_credential($1, $2)";

/// The latest time at which a password change may start, in Unix seconds on the server's clock. Prevents a statement
/// delayed in the network from overwriting a newer password.
#[derive(Debug, Clone, Copy)]
pub(super) struct ChangeDeadline(f64);

impl ChangeDeadline {
    /// Returns the latest start time that lets the server, whose clock shows `now`, finish a statement by `deadline`.
    fn new(now: f64, deadline: Instant) -> ChangeDeadline {
        let work = Duration::from_secs(STATEMENT_SECONDS_MAX);
        let left = deadline.saturating_duration_since(Instant::now()).saturating_sub(work);
        ChangeDeadline(now + left.as_secs_f64())
    }

    /// Reads the server's clock.
    pub(super) async fn query(
        session: &mut Session,
        deadline: Instant,
    ) -> Result<ChangeDeadline, PostgresError> {
        let fields =
            session.fields("SELECT pg_catalog.date_part('epoch', pg_catalog.clock_timestamp())").await?;
        let now = fields.first().and_then(|now| now.as_ref()?.parse().ok());
        let now = now.ok_or_else(|| PostgresError::Protocol { host: session.host.clone() })?;
        Ok(ChangeDeadline::new(now, deadline))
    }

    /// Commits the session's transaction, unless the deadline has passed.
    pub(super) async fn commit(self, session: &mut Session) -> Result<(), PostgresError> {
        match session.execute_and_commit(&self.guard()).await {
            Err(PostgresError::Other { sqlstate, host }) if sqlstate == DIVISION_BY_ZERO => {
                Err(PostgresError::StatementTimedOut { host })
            }
            result => result,
        }
    }

    /// Returns a statement that aborts the transaction after the deadline.
    fn guard(self) -> String {
        format!("SELECT 1 / ({})::int", self.condition())
    }

    /// Returns an SQL condition that is true until the deadline.
    fn condition(self) -> String {
        format!("pg_catalog.clock_timestamp() < pg_catalog.to_timestamp({})", self.0)
    }
}

/// Queries whether the server would log statement parameters. These settings are publicly readable, and are `NULL` if
/// unsupported. Before version 13, logged statements always include their parameters. `auto_explain` and `pgaudit` have
/// separate settings.
const LOGS_PARAMETERS: &str = "SELECT \
     (coalesce(current_setting('log_parameter_max_length', true), '-1') <> '0' \
       AND (current_setting('log_statement') = 'all' \
         OR current_setting('log_min_duration_statement') <> '-1' \
         OR coalesce(current_setting('log_min_duration_sample', true), '-1') <> '-1' \
         OR coalesce(current_setting('log_transaction_sample_rate', true), '0') <> '0')) \
     OR (coalesce(current_setting('auto_explain.log_min_duration', true), '-1') <> '-1' \
       AND coalesce(current_setting('auto_explain.log_parameter_max_length', true), '0') <> '0') \
     OR coalesce(current_setting('pgaudit.log_parameter', true), 'off') <> 'off'";
/// Requires superuser or the SET privilege on this parameter.
const LOG_NO_PARAMETERS: &str = "SET LOCAL log_parameter_max_length = 0";
/// Requires no privileges. Servers before version 13 lack this setting, but do not log parameters on error.
const LOG_NO_PARAMETERS_ON_ERROR: &str = "SET LOCAL log_parameter_max_length_on_error = 0";

/// Checks that the role exists and can log in, since the new password could not be verified otherwise.
///
/// Returns the latest start time that lets the server finish the change by `deadline`.
pub(super) async fn check_role(
    session: &mut Session,
    role: &DatabaseIdentifier,
    deadline: Instant,
) -> Result<ChangeDeadline, PostgresError> {
    let rows = session.query(ROLE, &[(&role.as_str(), Type::NAME)]).await?;
    let host = || session.host.clone();
    let row = rows.first().ok_or_else(|| PostgresError::NoSuchRole { host: host() })?;
    match (row.try_get(0), row.try_get::<_, f64>(1)) {
        (Ok(true), Ok(now)) => Ok(ChangeDeadline::new(now, deadline)),
        (Ok(false), _) => Err(PostgresError::RoleCannotLogIn { host: host() }),
        _ => Err(PostgresError::Protocol { host: host() }),
    }
}

/// Sets a password's verifier and commits, in one round trip. After the deadline, a division by zero aborts the transaction.
pub(super) async fn set_verifier(
    session: &mut Session,
    role: &DatabaseIdentifier,
    verifier: &str,
    until: ChangeDeadline,
) -> Result<(), PostgresError> {
    session.execute_and_commit(&format!("{}; {}", until.guard(), *alter_role(role, verifier))).await
}

/// Sets a plaintext password and commits. The statement goes alone, because whatever makes the server log one statement
/// of a query logs the text of all.
pub(super) async fn set_plaintext(
    session: &mut Session,
    role: &DatabaseIdentifier,
    password: &str,
    until: ChangeDeadline,
) -> Result<(), PostgresError> {
    session.run_with_password(&alter_role(role, password), PostgresError::classify_commit).await?;
    until.commit(session).await
}

/// `ALTER ROLE` takes no bind parameters.
fn alter_role(role: &DatabaseIdentifier, password: &str) -> Zeroizing<String> {
    Zeroizing::new(format!("ALTER ROLE {} PASSWORD {}", quoted(role), *literal(Dialect::Postgres, password)))
}

/// Calls `replica.rotate_credential` with the password as a parameter, after ensuring that it will not be logged.
pub(super) async fn rotate_credential(
    session: &mut Session,
    role: &DatabaseIdentifier,
    password: &str,
    until: ChangeDeadline,
) -> Result<(), PostgresError> {
    disable_parameter_logging(session).await?;
    session.execute(RESET_SEARCH_PATH).await?;
    let parameters: [(&(dyn ToSql + Sync), Type); 2] =
        [(&role.as_str(), Type::TEXT), (&RedactedParameter(password), Type::TEXT)];
    let statement = format!("{ROTATE_CREDENTIAL} WHERE {}", until.condition());
    session.query_and_commit(&statement, &parameters).await
}

/// Tries to disable parameter logging. Permission errors are ignored because the settings are checked again afterwards.
async fn disable_parameter_logging(session: &mut Session) -> Result<(), PostgresError> {
    ignore_rejection(session.attempt(LOG_NO_PARAMETERS_ON_ERROR).await)?;
    if logs_parameters(session).await? {
        ignore_rejection(session.attempt(LOG_NO_PARAMETERS).await)?;
        if logs_parameters(session).await? {
            return Err(PostgresError::WouldBeLogged { host: session.host.clone() });
        }
    }
    Ok(())
}

/// Ignores a rejected `SET` statement but propagates connection errors.
fn ignore_rejection(result: Result<(), PostgresError>) -> Result<(), PostgresError> {
    match result {
        Err(
            PostgresError::NotPermitted { .. }
            | PostgresError::NoSuchRole { .. }
            | PostgresError::Other { .. },
        ) => Ok(()),
        result => result,
    }
}

async fn logs_parameters(session: &mut Session) -> Result<bool, PostgresError> {
    let fields = session.fields(LOGS_PARAMETERS).await?;
    Ok(!matches!(fields.as_slice(), [Some(logs)] if logs == "f"))
}

/// Quotes an identifier like PostgreSQL's `quote_identifier`, but unconditionally. Only double quotes need escaping.
pub(super) fn quoted(role: &DatabaseIdentifier) -> String {
    identifier(Dialect::Postgres, role.as_str())
}

/// A parameter with redacted `Debug` output, because the client library logs parameters.
struct RedactedParameter<'a>(&'a str);

impl fmt::Debug for RedactedParameter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

impl ToSql for RedactedParameter<'_> {
    fn to_sql(
        &self,
        kind: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        self.0.to_sql(kind, out)
    }

    fn accepts(kind: &Type) -> bool {
        <&str as ToSql>::accepts(kind)
    }

    to_sql_checked!();
}
