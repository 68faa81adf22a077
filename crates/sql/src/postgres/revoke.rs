//! Removes a PostgreSQL role and keeps its objects. Each step commits separately and can be repeated, so the role stays
//! locked out even if a later step fails.

use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseHost, DatabaseIdentifier, Target};
use tokio::time::sleep;
use tokio_postgres::types::Type;

use super::accounts::{Step, connect, transact};
use super::change::quoted;
use super::fault::PostgresError;
use super::session::Session;
use crate::DatabaseError;
use crate::accounts::{Call, Dialect, Values};

const EXISTS: &str = "SELECT rolname::text FROM pg_roles WHERE rolname = $1";
/// Returns the statements that give an administrator who is not a superuser the role's privileges, which ending its
/// sessions and reassigning its objects require. Memberships cannot be circular, so those that lead back are revoked.
const JOIN_ROLE: &str = "SELECT statement FROM ( \
       SELECT 1 AS step, format('REVOKE %s FROM %I', m.roleid::regrole, r.rolname) AS statement \
       FROM pg_auth_members m JOIN pg_roles r ON r.oid = m.member \
       WHERE r.rolname = $1 AND pg_has_role(m.roleid, current_user, 'MEMBER') \
       UNION ALL SELECT 2, format('GRANT %I TO %I', $1, current_user) || CASE \
         WHEN current_setting('server_version_num')::int >= 160000 THEN ' WITH INHERIT TRUE' ELSE '' END \
     ) steps WHERE NOT pg_has_role($1, 'USAGE') ORDER BY step";
const TERMINATE: &str = "SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE usename = $1";
const OTHER_DATABASES: &str = "SELECT DISTINCT d.datname::text FROM pg_shdepend s \
     JOIN pg_database d ON d.oid = s.dbid JOIN pg_roles r ON r.oid = s.refobjid \
     WHERE s.refclassid = 'pg_authid'::regclass AND r.rolname = $1 AND d.datname <> current_database()";
/// Returns the statements that make the role's routines and views run with the caller's privileges. They would otherwise
/// gain those of their new owner.
const USE_INVOKER: &str = "SELECT format('ALTER %s %s SECURITY INVOKER', \
         CASE WHEN current_setting('server_version_num')::int >= 110000 THEN 'ROUTINE' ELSE 'FUNCTION' END, \
         p.oid::regprocedure) \
       FROM pg_proc p JOIN pg_roles r ON r.oid = p.proowner WHERE r.rolname = $1 AND p.prosecdef \
     UNION ALL SELECT format('ALTER VIEW %s SET (security_invoker = true)', c.oid::regclass) \
       FROM pg_class c JOIN pg_roles r ON r.oid = c.relowner WHERE r.rolname = $1 AND c.relkind = 'v' \
       AND current_setting('server_version_num')::int >= 150000";
const POLLS_MAX: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(30);

pub(super) async fn revoke(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    let existed = exists(session, call).await?;
    let Err(error) = remove(session, call, existed).await else { return Ok(()) };
    // A request and the worker may revoke the same role at once, and the slower one then fails to find it.
    let is_gone =
        existed && session.roll_back().await.is_ok() && matches!(exists(session, call).await, Ok(false));
    if is_gone { Ok(()) } else { Err(error) }
}

async fn remove(session: &mut Session, call: Call<'_>, existed: bool) -> Result<(), DatabaseError> {
    let role = quoted(call.username);
    if existed {
        lock_out(session, call).await?;
    }
    run_custom(session, call).await?;
    if !exists(session, call).await? {
        return Ok(());
    }
    for database in texts(session, OTHER_DATABASES, call).await? {
        release_database(session.host.clone(), call, &database).await?;
    }
    // A login that was in progress during the first step may have completed since.
    end_sessions(session, call).await?;
    let statements = format!("{}; DROP ROLE IF EXISTS {role}", release(session, call).await?);
    transact(session, call, Step::Own(&statements)).await
}

async fn lock_out(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    let no_login = format!("SET LOCAL lock_timeout = '1s'; ALTER ROLE {} NOLOGIN", quoted(call.username));
    match transact(session, call, Step::Own(&no_login)).await {
        // The role can lock its own row by changing its password in a transaction that it leaves open.
        Err(error) if error.fault == RotationFault::TimedOut => {
            session.roll_back().await?;
            join_role(session, call).await?;
            end_sessions(session, call).await?;
            transact(session, call, Step::Own(&no_login)).await?;
        }
        result => result?,
    }
    join_role(session, call).await?;
    end_sessions(session, call).await
}

async fn join_role(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    let statements = texts(session, JOIN_ROLE, call).await?;
    if statements.is_empty() {
        Ok(())
    } else {
        transact(session, call, Step::Own(&statements.join("; "))).await
    }
}

async fn exists(session: &mut Session, call: Call<'_>) -> Result<bool, PostgresError> {
    Ok(!texts(session, EXISTS, call).await?.is_empty())
}

/// Runs a query about the role and returns its first column.
async fn texts(session: &mut Session, query: &str, call: Call<'_>) -> Result<Vec<String>, PostgresError> {
    session.ensure_transaction().await?;
    let rows = session.query(query, &[(&call.username.as_str(), Type::NAME)]).await?;
    let texts: Result<_, _> = rows.iter().map(|row| row.try_get(0)).collect();
    texts.map_err(|_| PostgresError::Protocol { host: session.host.clone() })
}

async fn end_sessions(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    for _ in 0..POLLS_MAX {
        let signalled = texts(session, TERMINATE, call).await?;
        // A transaction sees one snapshot of `pg_stat_activity`.
        session.roll_back().await?;
        if signalled.is_empty() {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(DatabaseError::new(RotationFault::TimedOut, "the role's sessions have not ended yet"))
}

async fn run_custom(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    let statements =
        call.statements.render(Dialect::Postgres, Values::of(call.username)).unwrap_or_else(|error| {
            tracing::warn!("revocation statements skipped; dropping the role regardless: {}", error.detail);
            Vec::new()
        });
    if statements.is_empty() {
        return Ok(());
    }
    // `DROP OWNED` is often used just to remove privileges, but it also drops the objects that the role still owns.
    let mentions = |words: &str| statements.iter().position(|statement| statement.outline.contains(words));
    let drops_objects =
        mentions("drop owned").is_some_and(|drop| mentions("reassign owned").is_none_or(|at| at > drop));
    if drops_objects && exists(session, call).await? {
        let reassign = reassign(session, call).await?;
        transact(session, call, Step::Own(&reassign)).await?;
    }
    transact(session, call, Step::CustomUntilRejected(&statements)).await
}

async fn release_database(host: DatabaseHost, call: Call<'_>, name: &str) -> Result<(), DatabaseError> {
    let database = DatabaseIdentifier::parse(name).map_err(|error| {
        DatabaseError::new(
            RotationFault::Refused,
            format!("the role has objects in a database whose name {error}"),
        )
    })?;
    let target = Target { hosts: vec![host], database, ..call.connection.target.clone() };
    let released = async {
        let mut other = connect(call.connection, &target).await?;
        let released = match release(&mut other, call).await {
            Ok(statements) => transact(&mut other, call, Step::Own(&statements)).await,
            Err(error) => Err(error.into()),
        };
        other.close().await;
        released
    };
    released.await.map_err(|error: DatabaseError| {
        DatabaseError::new(error.fault, format!("in database {name}: {}", error.detail))
    })
}

/// Returns the statements that transfer the role's objects in the session's database to the administrator.
async fn reassign(session: &mut Session, call: Call<'_>) -> Result<String, PostgresError> {
    let mut statements = texts(session, USE_INVOKER, call).await?;
    statements.push(format!("REASSIGN OWNED BY {} TO CURRENT_USER", quoted(call.username)));
    Ok(statements.join("; "))
}

/// Like [`reassign`], but also removes the role's privileges. By then it owns nothing that `DROP OWNED` could drop.
async fn release(session: &mut Session, call: Call<'_>) -> Result<String, PostgresError> {
    Ok(format!("{}; DROP OWNED BY {}", reassign(session, call).await?, quoted(call.username)))
}
