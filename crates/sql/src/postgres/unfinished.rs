//! Finds password changes that a test login cannot see. No timeout ends a commit that waits for a synchronous standby or
//! for the disk, and until it ends, the account still has its former password. A pooler with its own user list goes on
//! accepting the former password for as long as it has an open connection to the server.

use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use tokio::time::{Instant, sleep};
use tokio_postgres::types::Type;

use super::accounts::connect;
use super::fault::PostgresError;
use super::session::{APPLICATION_NAME, Session};
use crate::DatabaseError;
use crate::accounts::Endpoint;

/// Every user may read these columns. A transaction gets its ID when it first writes.
const WRITING: &str = "SELECT backend_xid::text FROM pg_stat_activity \
     WHERE application_name = $1 AND backend_xid IS NOT NULL";
/// In seconds. A role that the user switches to when logging in may not read `backend_start`.
const PROCESS_AGE: &str = "SET LOCAL ROLE NONE; SELECT date_part('epoch', clock_timestamp() - backend_start) \
     FROM pg_stat_activity WHERE pid = pg_backend_pid()";
/// Enough for the transactions of other requests to end.
const PATIENCE: Duration = Duration::from_millis(500);

pub(crate) async fn check_settled(
    endpoint: Endpoint<'_>,
    role: &DatabaseIdentifier,
) -> Result<(), DatabaseError> {
    let began_at = Instant::now();
    let mut session = connect(endpoint).await?;
    let checked = check(&mut session, endpoint.connection.logs_in_as(role), began_at).await;
    session.close().await;
    checked
}

async fn check(session: &mut Session, is_own: bool, began_at: Instant) -> Result<(), DatabaseError> {
    let host = session.host.clone();
    if has_unfinished(session).await? {
        let detail = format!(
            "an earlier change at {host} has not finished, and may still take effect; check its synchronous standbys"
        );
        return Err(DatabaseError::new(RotationFault::TimedOut, detail));
    }
    // Only a server process that has started for this login shows that the database still accepts the former password.
    if is_own && process_age(session).await? > began_at.elapsed().as_secs_f64() {
        let detail = format!(
            "the pooler at {host} rejects the new password, which the database may have; let the pooler look up \
             passwords with auth_query, or connect to the database directly"
        );
        return Err(DatabaseError::new(RotationFault::NotProven, detail));
    }
    Ok(())
}

async fn process_age(session: &mut Session) -> Result<f64, PostgresError> {
    session.ensure_transaction().await?;
    let fields = session.fields(PROCESS_AGE).await?;
    let age = fields.first().and_then(|age| age.as_ref()?.parse().ok());
    age.ok_or_else(|| PostgresError::Protocol { host: session.host.clone() })
}

async fn has_unfinished(session: &mut Session) -> Result<bool, PostgresError> {
    let before = writing(session).await?;
    if before.is_empty() {
        return Ok(false);
    }
    sleep(PATIENCE).await;
    Ok(writing(session).await?.iter().any(|id| before.contains(id)))
}

async fn writing(session: &mut Session) -> Result<Vec<String>, PostgresError> {
    session.ensure_transaction().await?;
    let rows = session.query(WRITING, &[(&APPLICATION_NAME, Type::TEXT)]).await?;
    // A transaction sees one snapshot of `pg_stat_activity`.
    session.roll_back().await?;
    let ids: Result<_, _> = rows.iter().map(|row| row.try_get(0)).collect();
    ids.map_err(|_| PostgresError::Protocol { host: session.host.clone() })
}
