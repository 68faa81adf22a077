//! Ends the sessions of a role, on the primary and on standbys.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use tokio::time::{Instant, sleep};

use super::change::quoted;
use super::fault::PostgresError;
use super::primary::Sessions;
use super::privileges::join_statements;
use super::session::Session;
use super::transaction::WAIT_BRIEFLY;
use crate::DatabaseError;

const TERMINATE: &str = "SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE usename = $1";
const WAIT_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// If the role is locked or gone on the primary, also waits until that has reached each standby.
pub(super) async fn end_everywhere(
    sessions: &mut Sessions,
    role: &DatabaseIdentifier,
) -> Result<(), DatabaseError> {
    let awaits_replay =
        !sessions.standbys.is_empty() && !sessions.primary.role_is(role, "rolcanlogin").await?;
    let on_primary = end(&mut sessions.primary, role, false).await;
    let on_standbys =
        join_all(sessions.standbys.iter_mut().map(|standby| end(standby, role, awaits_replay))).await;
    on_standbys.into_iter().fold(on_primary, Result::and)
}

/// Ends the sessions that began just before the role was dropped. They keep the privileges of a role that they have set.
pub(super) async fn end_after_drop(sessions: &mut Sessions, role_id: u32) -> Result<(), DatabaseError> {
    let statement =
        format!("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usesysid = {role_id}");
    let mut outcome = Ok(());
    for session in std::iter::once(&mut sessions.primary).chain(&mut sessions.standbys) {
        session.ensure_transaction().await?;
        outcome = outcome.and(session.execute(&statement).await);
        session.roll_back().await?;
    }
    outcome.map_err(still_open)
}

fn still_open(error: PostgresError) -> DatabaseError {
    DatabaseError::from(error).needing("pg_signal_backend").with_context("the role's sessions are still open")
}

pub(super) async fn end(
    session: &mut Session,
    role: &DatabaseIdentifier,
    awaits_replay: bool,
) -> Result<(), DatabaseError> {
    let until = Instant::now() + WAIT_MAX;
    loop {
        let is_behind = awaits_replay && session.role_is(role, "rolcanlogin").await?;
        let signalled = signal(session, role).await;
        // A transaction sees one snapshot of `pg_stat_activity`.
        session.roll_back().await?;
        let pending = |problem: &str| {
            DatabaseError::new(RotationFault::TimedOut, format!("{} {problem}", session.host))
        };
        let error = match signalled {
            _ if is_behind => pending("has not replayed the revocation, so the role can still log in there"),
            Ok(0) => return Ok(()),
            Ok(_) => pending("has not ended the role's sessions yet"),
            Err(error) => still_open(error),
        };
        // A standby may yet receive the membership that permits the signal.
        let may_improve = error.fault == RotationFault::TimedOut || awaits_replay;
        if !may_improve || Instant::now() >= until {
            return Err(error);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the number of sessions. The caller must roll back, which undoes everything but the signals.
async fn signal(session: &mut Session, role: &DatabaseIdentifier) -> Result<usize, PostgresError> {
    match session.texts(TERMINATE, role).await {
        Err(PostgresError::NotPermitted { .. }) => session.roll_back().await?,
        signalled => return Ok(signalled?.len()),
    }
    if !session.role_is(role, "true").await? {
        return Ok(0);
    }
    // A role may end its own sessions. Joining it fails on a standby, where the primary's membership must do.
    let join = join_statements(session, role).await?.join("; ");
    drop(session.attempt(&format!("{WAIT_BRIEFLY}; {join}")).await);
    session.execute(&format!("SET LOCAL ROLE {}", quoted(role))).await?;
    Ok(session.texts(TERMINATE, role).await?.len())
}
