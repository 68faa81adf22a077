//! Creates and changes PostgreSQL roles for the database secrets engine. Each change is one transaction.

use std::time::Duration;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::target::{DatabaseIdentifier, Target};
use tokio::time::sleep;

use super::change::{self, ChangeDeadline, quoted};
use super::fault::PostgresError;
use super::login_watch::PasswordExchange;
use super::scram::{SALT_BYTES, verifier};
use super::session::{Account, Session};
use super::tls::TlsModes;
use super::{primary, revoke, validate_password};
use crate::accounts::{Call, Change, Connection, Dialect, Rendered, Values, expiration, literal};
use crate::{DatabaseError, Verification};

/// Concurrent grants on one object fail with "tuple concurrently updated", so all nodes take turns. Any user could hold
/// this lock, so a transaction continues without it after a second. The key is "hyperion" in ASCII.
const TAKE_TURN: &str = "SET LOCAL lock_timeout = '1s'; \
     SELECT pg_catalog.pg_advisory_xact_lock(7528171833140014958); SET LOCAL lock_timeout TO DEFAULT";
pub(super) const PIN_SEARCH_PATH: &str = "SET LOCAL search_path = pg_catalog";
/// Attempts of a transaction that conflicts with another client's changes to the catalog.
const ATTEMPTS_MAX: u32 = 8;
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// One step of a transaction.
#[derive(Clone, Copy)]
pub(super) enum Step<'a> {
    /// The vault's own statements.
    Own(&'a str),
    Custom(&'a [Rendered]),
    /// Custom statements that end at the first one that the server rejects. The earlier ones are kept.
    CustomUntilRejected(&'a [Rendered]),
}

pub(crate) async fn verify_connection(connection: &Connection) -> Result<(), DatabaseError> {
    connect(connection, &connection.target).await?.close().await;
    Ok(())
}

pub(crate) async fn verify_password(
    connection: &Connection,
    role: &DatabaseIdentifier,
    password: &str,
) -> Result<Verification, DatabaseError> {
    // Custom statements may have stored an MD5 hash.
    let account = Account { role, password: password.as_bytes(), exchange: PasswordExchange::Md5 };
    let results = primary::probe_hosts(&connection.target, account, &tls(connection)?).await;
    Ok(primary::verification(connection.hosts(), results).await?)
}

pub(crate) async fn change(
    call: Call<'_>,
    change: Change<'_>,
    entropy: &dyn Entropy,
) -> Result<(), DatabaseError> {
    let mut session = connect(call.connection, &call.connection.target).await?;
    let changed = apply(&mut session, call, change, entropy).await;
    session.close().await;
    changed
}

async fn apply(
    session: &mut Session,
    call: Call<'_>,
    change: Change<'_>,
    entropy: &dyn Entropy,
) -> Result<(), DatabaseError> {
    let (password, expires_at) = match change {
        Change::Create { password, expires_at } => (Some(password), Some(expires_at)),
        Change::Extend { expires_at } => (None, Some(expires_at)),
        Change::SetPassword { password } => {
            change::check_role(session, call.username, call.deadline).await?;
            (Some(password), None)
        }
        Change::Revoke => return revoke::revoke(session, call).await,
    };
    let hash = match password {
        Some(password) if call.statements.is_empty() || call.statements.mentions_password() => {
            let mut salt = [0; SALT_BYTES];
            entropy.fill(&mut salt);
            Some(verifier(password.as_bytes(), &salt).await)
        }
        _ => None,
    };
    if call.statements.is_empty() {
        let setting = match (&hash, expires_at) {
            (Some(hash), _) => format!("PASSWORD '{hash}'"),
            (None, Some(expires_at)) => format!("VALID UNTIL '{}'", expiration(expires_at)),
            (None, None) => return Ok(()),
        };
        let statement = format!("ALTER ROLE {} {setting}", quoted(call.username));
        return transact(session, call, Step::Own(&statement)).await;
    }
    let values = Values { name: call.username, password, password_hash: hash.as_deref(), expires_at };
    transact(session, call, Step::Custom(&call.statements.render(Dialect::Postgres, values)?)).await
}

/// Logs in to the primary of `target` with the connection's account. The session has an open transaction.
pub(super) async fn connect(connection: &Connection, target: &Target) -> Result<Session, DatabaseError> {
    let login = connection.login();
    let password = validate_password(&login.password)?;
    let account = Account { role: &login.username, password, exchange: PasswordExchange::Md5 };
    let results = primary::probe_hosts(target, account, &tls(connection)?).await;
    Ok(primary::primary(&target.hosts, results).await?)
}

fn tls(connection: &Connection) -> Result<TlsModes, PostgresError> {
    TlsModes::with_certificates(&connection.ca_certificates).ok_or(PostgresError::NoCaFile)
}

/// Runs `step` in the session's transaction, or in a new one, and commits it. Retries after a conflict.
pub(super) async fn transact(
    session: &mut Session,
    call: Call<'_>,
    step: Step<'_>,
) -> Result<(), DatabaseError> {
    let mut attempt = 1;
    loop {
        match transact_once(session, call, step).await {
            Ok(()) => return Ok(()),
            Err((_, PostgresError::Conflict { .. })) if attempt < ATTEMPTS_MAX => session.roll_back().await?,
            Err((Some(at), error)) => return Err(DatabaseError::from(error).in_statement(at)),
            Err((None, error)) => return Err(error.into()),
        }
        sleep(RETRY_DELAY * attempt).await;
        attempt += 1;
    }
}

/// An error, with the index of the custom statement that caused it.
type StepError = (Option<usize>, PostgresError);

async fn transact_once(session: &mut Session, call: Call<'_>, step: Step<'_>) -> Result<(), StepError> {
    let own = |error| (None, error);
    let until = begin(session, call).await.map_err(own)?;
    match step {
        Step::Own(statements) => session.run(statements).await.map_err(own)?,
        Step::Custom(statements) | Step::CustomUntilRejected(statements) => {
            session.execute(&custom_search_path(call.connection)).await.map_err(own)?;
            let may_fail = matches!(step, Step::CustomUntilRejected(_));
            run_custom(session, statements, may_fail).await?;
        }
    }
    session.execute_and_commit(&format!("{PIN_SEARCH_PATH}; {}", until.guard())).await.map_err(|error| {
        match error {
            PostgresError::Other { sqlstate, host } if sqlstate == change::DIVISION_BY_ZERO => {
                own(PostgresError::StatementTimedOut { host })
            }
            error => own(error),
        }
    })
}

async fn begin(session: &mut Session, call: Call<'_>) -> Result<ChangeDeadline, PostgresError> {
    session.ensure_transaction().await?;
    match session.attempt(TAKE_TURN).await {
        Ok(()) | Err(PostgresError::StatementTimedOut { .. } | PostgresError::NotPermitted { .. }) => {}
        Err(error) => return Err(error),
    }
    ChangeDeadline::query(session, call.deadline).await
}

async fn run_custom(session: &mut Session, statements: &[Rendered], may_fail: bool) -> Result<(), StepError> {
    for (at, statement) in statements.iter().enumerate() {
        if may_fail {
            session.execute("SAVEPOINT custom").await.map_err(|error| (None, error))?;
        }
        match session.run(&statement.sql).await {
            Ok(()) => {}
            Err(error @ (PostgresError::Rejected { .. } | PostgresError::NotPermitted { .. }))
                if may_fail =>
            {
                tracing::warn!(
                    "revocation statement {} failed; dropping the role regardless: {error}",
                    at + 1
                );
                return session.execute("ROLLBACK TO SAVEPOINT custom").await.map_err(|error| (None, error));
            }
            Err(error) => return Err((Some(at), error)),
        }
    }
    Ok(())
}

/// Custom statements may name tables without a schema.
fn custom_search_path(connection: &Connection) -> String {
    match &connection.search_path {
        Some(path) => {
            format!(
                "SELECT pg_catalog.set_config('search_path', {}, true)",
                *literal(Dialect::Postgres, path)
            )
        }
        None => change::RESET_SEARCH_PATH.to_owned(),
    }
}
