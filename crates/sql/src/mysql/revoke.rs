//! Revokes every MySQL or MariaDB account with a given username. Each step can be repeated, and the accounts stay locked
//! even if a later step fails. The role's own statements run even if the vault's steps are not permitted.

use futures::future::join_all;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;

use super::server::{Server, Sessions, close};
use super::session::{Session, account};
use super::{definers, privileges, terminate};
use crate::DatabaseError;
use crate::accounts::{Call, Dialect, Rendered, Values, literal};

/// While a statement waits for a view or routine, every later use of it waits too. MySQL allows no shorter time.
const WAIT_BRIEFLY: &str = "SET SESSION lock_wait_timeout = 1";
/// The errors of a `REVOKE` that an earlier attempt has already carried out.
const NO_SUCH_GRANT: [u16; 4] = [1141, 1147, 1403, 1962];

pub(crate) async fn revoke(call: Call<'_>) -> Result<Vec<String>, DatabaseError> {
    let Sessions { mut primary, mut replicas, failures } = Server::of(call.endpoint).sessions().await?;
    let unchecked =
        |failure| format!("a host was not checked for connections: {}", DatabaseError::from(failure).detail);
    let mut warnings: Vec<String> = failures.into_iter().map(unchecked).collect();
    let removed = remove(&mut primary, call, &mut warnings).await;
    // A login that was in progress during the lock may have completed since.
    let ended = terminate::end(&mut primary, call.username).await;
    let ended = ended.map_err(|error| error.with_context("the account can't log in, but is still connected"));
    let on_replicas =
        join_all(replicas.iter_mut().map(|replica| terminate::end_on_replica(replica, call.username))).await;
    replicas.push(primary);
    close(replicas).await;
    on_replicas.into_iter().fold(removed.and(ended), Result::and).map(|()| warnings)
}

async fn remove(
    session: &mut Session,
    call: Call<'_>,
    warnings: &mut Vec<String>,
) -> Result<(), DatabaseError> {
    let user = call.username;
    let statements = call.statements.render(Dialect::MySql, Values::of(user)).unwrap_or_else(|error| {
        warnings.push(format!("the revocation statements were skipped: {}", error.detail));
        Vec::new()
    });
    session.execute(WAIT_BRIEFLY).await?;
    privileges::act_as_manager(session).await?;
    let is_missing = session.account_hosts(user).await.is_ok_and(|hosts| hosts.is_empty());
    // Account statements cannot be rolled back, so only running a procedure first shows whether it locks the account.
    let has_call = statements.iter().any(|statement| statement.outline.starts_with("call "));
    let is_locked = !has_call && lock(session, user, "").await.is_ok();
    // The caller tries again and reports a failure.
    drop(terminate::end(session, user).await);
    let failure = run_statements(session, user, &statements, is_locked, warnings).await.err();
    warnings.extend(
        failure
            .iter()
            .filter(|_| !is_missing)
            .map(|error| format!("the revocation statements failed at {}", error.detail)),
    );
    privileges::act_as_manager(session).await?;
    let hosts = session.account_hosts(user).await?;
    let is_done =
        hosts.is_empty() || (failure.is_none() && has_call && is_locked_by_others(session, user).await?);
    if !is_done {
        let locked = lock(session, user, if has_call { "PASSWORD EXPIRE" } else { "" }).await;
        locked
            .map_err(|error| failure.clone().unwrap_or(error).with_context("the account may still log in"))?;
    }
    let stays =
        failure.is_none() && statements.iter().any(|statement| statement.outline.contains("account lock"));
    failure.filter(|error| error.fault.is_unavailability()).map_or(Ok(()), Err)?;
    if !is_missing {
        privileges::check_process(session).await?;
    }
    if is_done || stays {
        return Ok(());
    }
    definers::transfer(session, user, &hosts)
        .await
        .map_err(|error| error.with_context("the account is locked, but can't be dropped yet"))?;
    Ok(session.change(&format!("DROP USER IF EXISTS {}", accounts(user, &hosts))).await?)
}

/// After a procedure, the vault marks its own lock by also expiring the password, so that a retry can tell them apart.
async fn is_locked_by_others(
    session: &mut Session,
    user: &DatabaseIdentifier,
) -> Result<bool, DatabaseError> {
    let marked = format!(
        "SELECT 1 FROM mysql.user WHERE password_expired = 'Y' AND User = {}",
        *literal(Dialect::MySql, user.as_str())
    );
    Ok(session.is_unlocked(user).await? == Some(false)
        && (session.rows::<1>(&marked).await?.is_empty() || !privileges::act_as_manager(session).await?))
}

async fn lock(session: &mut Session, user: &DatabaseIdentifier, mark: &str) -> Result<(), DatabaseError> {
    let hosts = session.account_hosts(user).await?;
    if hosts.is_empty() {
        return Ok(());
    }
    let statement = format!("ALTER USER IF EXISTS {} ACCOUNT LOCK {mark}", accounts(user, &hosts));
    let locked = session.change(&statement).await;
    locked.map_err(|error| {
        DatabaseError::from(error).needing(
            "CREATE USER, or SELECT on mysql.* and revocation_statements that drop or lock the account",
        )
    })
}

fn accounts(user: &DatabaseIdentifier, hosts: &[String]) -> String {
    hosts.iter().map(|host| account(user, host)).collect::<Vec<_>>().join(", ")
}

/// Runs statements until one fails.
async fn run_statements(
    session: &mut Session,
    user: &DatabaseIdentifier,
    statements: &[Rendered],
    is_locked: bool,
    warnings: &mut Vec<String>,
) -> Result<(), DatabaseError> {
    for (at, statement) in statements.iter().enumerate() {
        if statement.outline.starts_with("drop user")
            && let Ok(hosts) = session.account_hosts(user).await
        {
            match definers::transfer(session, user, &hosts).await {
                Err(error) if is_locked && error.fault == RotationFault::TimedOut => {
                    return Err(error.in_statement(at));
                }
                Err(error) => warnings.push(format!("its stored objects may stop working: {}", error.detail)),
                Ok(()) => {}
            }
        }
        match session.change(&statement.sql).await {
            Err(error) if !error.code.is_some_and(|code| NO_SUCH_GRANT.contains(&code)) => {
                return Err(statement.failed(Dialect::MySql, at, error.into()));
            }
            _ => {}
        }
    }
    Ok(())
}
