//! Removes every MySQL or MariaDB account with a given username. Each step can be repeated, and the accounts stay locked
//! even if a later step fails.

use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use tokio::time::sleep;

use super::definers;
use super::fault::{MySqlError, NO_SUCH_THREAD};
use super::session::{Session, account};
use crate::DatabaseError;
use crate::accounts::{Call, Dialect, Rendered, Values, literal};

/// Fails without the `PROCESS` privilege, whereas the process list would just omit other users' connections.
const NEEDS_PROCESS: &str = "SELECT COUNT(*) FROM information_schema.INNODB_TRX";
const POLLS_MAX: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// Checks that a revocation could find the account and its connections, so that none is created otherwise.
pub(super) async fn check_privileges(
    session: &mut Session,
    user: &DatabaseIdentifier,
) -> Result<(), DatabaseError> {
    session.account_hosts(user).await?;
    Ok(check_process_privilege(session).await?)
}

async fn check_process_privilege(session: &mut Session) -> Result<(), MySqlError> {
    match session.rows::<1>(NEEDS_PROCESS).await {
        Err(error) if error.fault == RotationFault::NotPermitted => {
            Err(MySqlError { reason: "the user needs the PROCESS privilege to find connections", ..error })
        }
        checked => checked.map(drop),
    }
}

pub(super) async fn revoke(session: &mut Session, call: Call<'_>) -> Result<(), DatabaseError> {
    let user = call.username;
    let hosts = session.account_hosts(user).await?;
    if !hosts.is_empty() {
        let locked =
            session.change(&format!("ALTER USER IF EXISTS {} ACCOUNT LOCK", accounts(user, &hosts))).await;
        // One of the account's own connections may hold the lock that the statement waited for.
        if locked.as_ref().is_err_and(|error| error.fault == RotationFault::TimedOut) {
            end_connections(session, user).await?;
        }
        locked?;
        check_process_privilege(session).await?;
    }
    // Connections outlive their account, so there may be some even if it was already dropped.
    end_connections(session, user).await?;
    let custom = call.statements.render(Dialect::MySql, Values::of(user)).unwrap_or_else(|error| {
        tracing::warn!("revocation statements skipped; dropping the account regardless: {}", error.detail);
        Vec::new()
    });
    // The account's objects must be transferred before a custom statement drops it.
    let first_drop = custom.iter().position(|statement| statement.outline.starts_with("drop user"));
    let (early, late) = custom.split_at(first_drop.unwrap_or(custom.len()));
    let is_accepted = run_custom(session, early).await?;
    definers::transfer(session, user, &hosts).await?;
    if is_accepted {
        run_custom(session, late).await?;
    }
    let hosts = session.account_hosts(user).await?;
    if !hosts.is_empty() {
        session.change(&format!("DROP USER IF EXISTS {}", accounts(user, &hosts))).await?;
    }
    // A login that was in progress during the first step may have completed since.
    end_connections(session, user).await
}

fn accounts(user: &DatabaseIdentifier, hosts: &[String]) -> String {
    hosts.iter().map(|host| account(user, host)).collect::<Vec<_>>().join(", ")
}

/// Runs statements until the server rejects one. Returns whether it accepted all of them.
async fn run_custom(session: &mut Session, statements: &[Rendered]) -> Result<bool, MySqlError> {
    for statement in statements {
        match session.change(&statement.sql).await {
            Err(error) if error.is_rejection() => {
                let detail = DatabaseError::from(error).detail;
                tracing::warn!("a revocation statement failed; dropping the account regardless: {detail}");
                return Ok(false);
            }
            changed => changed?,
        }
    }
    Ok(true)
}

async fn end_connections(session: &mut Session, user: &DatabaseIdentifier) -> Result<(), DatabaseError> {
    let name = literal(Dialect::MySql, user.as_str());
    let query = format!("SELECT ID, USER FROM information_schema.PROCESSLIST WHERE USER = {}", *name);
    for _ in 0..POLLS_MAX {
        let rows = session.rows(&query).await?;
        // The server's comparison ignores case, but usernames do not.
        let own = rows.iter().filter(|[_, owner]| owner == user.as_str());
        let ids: Vec<u64> = own.filter_map(|[id, _]| id.parse().ok()).collect();
        if ids.is_empty() {
            return Ok(());
        }
        for id in ids {
            match session.execute(&format!("KILL CONNECTION {id}")).await {
                Err(error) if error.code != Some(NO_SUCH_THREAD) => return Err(error.into()),
                _ => {}
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(DatabaseError::new(RotationFault::TimedOut, "the account's connections have not ended yet"))
}
