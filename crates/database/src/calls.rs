//! The time limit and the errors of calls to a database.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{EngineError, Host};
use hyperion_vault_sql::DatabaseError;
use hyperion_vault_sql::accounts::CALL_SECONDS_MAX;

/// How long after its intent was recorded a change may still be sent. Recovery relies on this limit, so a node that
/// stalled for longer must not continue.
pub(crate) const START_WITHIN: Seconds = Seconds::new(CALL_SECONDS_MAX);

/// Runs `change` unless more than [`START_WITHIN`] has passed since `began_at`.
pub(crate) async fn start_in_time<T>(
    host: &dyn Host,
    began_at: Timestamp,
    change: impl Future<Output = Result<T, DatabaseError>>,
) -> Result<T, DatabaseError> {
    if host.now() > began_at.plus(START_WITHIN) {
        let detail = format!("the change could not be sent within {} s", START_WITHIN.get());
        return Err(DatabaseError::new(RotationFault::TimedOut, detail));
    }
    change.await
}

/// Describes a failed call to the client. The message of the fault is omitted, because its advice is for rotation
/// targets of the native API.
pub(crate) fn failed(action: &str, error: &DatabaseError) -> EngineError {
    EngineError::External(format!("failed to {action}: {}", error.detail))
}
