//! Finds transactions of the vault that outlast their call. No timeout ends a commit that waits for a synchronous standby
//! or for the disk, and until it ends, the account still has its former password.

use std::time::Duration;

use hyperion_vault_core::rotation::RotationFault;
use tokio::time::sleep;
use tokio_postgres::types::Type;

use super::accounts::connect;
use super::fault::PostgresError;
use super::session::{APPLICATION_NAME, Session};
use crate::DatabaseError;
use crate::accounts::Endpoint;

/// Every user may read these columns. A transaction gets its ID when it first writes.
const WRITING: &str = "SELECT backend_xid::text FROM pg_stat_activity \
     WHERE application_name = $1 AND backend_xid IS NOT NULL";
/// Enough for the transactions of other requests to end.
const PATIENCE: Duration = Duration::from_millis(500);

pub(crate) async fn check_settled(endpoint: Endpoint<'_>) -> Result<(), DatabaseError> {
    let mut session = connect(endpoint).await?;
    let is_unfinished = has_unfinished(&mut session).await;
    let host = session.host.clone();
    session.close().await;
    if is_unfinished? {
        let detail = format!(
            "an earlier change at {host} has not finished, and may still take effect; check its synchronous standbys"
        );
        return Err(DatabaseError::new(RotationFault::TimedOut, detail));
    }
    Ok(())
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
