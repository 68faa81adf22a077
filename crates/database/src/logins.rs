//! Calls to a database as a connection's own account, whose password may be in the middle of a rotation.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{EngineError, Host};
use hyperion_vault_sql::DatabaseError;
use hyperion_vault_sql::accounts::{CALL_SECONDS_MAX, Connection, Dialect};

/// How long after its intent was recorded a change may still be sent. Recovery relies on this limit, so a node that
/// stalled for longer must not continue.
pub(crate) const START_WITHIN: Seconds = Seconds::new(CALL_SECONDS_MAX);

pub(crate) struct Logins {
    pub(crate) current: Connection,
    /// Have the other passwords that a root rotation may have set.
    pub(crate) fallbacks: Vec<Connection>,
}

impl Logins {
    pub(crate) fn dialect(&self) -> Dialect {
        self.current.dialect()
    }

    /// Makes the call with the current password and, while the database rejects the login, with each fallback.
    pub(crate) async fn call<'a, T, F>(
        &'a self,
        call: impl Fn(&'a Connection) -> F,
    ) -> Result<T, DatabaseError>
    where
        F: Future<Output = Result<T, DatabaseError>>,
    {
        let mut result = call(&self.current).await;
        for fallback in &self.fallbacks {
            if !matches!(&result, Err(error) if error.fault == RotationFault::LoginRefused) {
                break;
            }
            result = call(fallback).await;
        }
        result
    }
}

/// Runs `change` unless more than [`START_WITHIN`] has passed since `began_at`.
pub(crate) async fn start_in_time(
    host: &dyn Host,
    began_at: Timestamp,
    change: impl Future<Output = Result<(), DatabaseError>>,
) -> Result<(), DatabaseError> {
    if host.now() > began_at.plus(START_WITHIN) {
        let detail = format!("the change could not be sent within {} s", START_WITHIN.get());
        return Err(DatabaseError { fault: RotationFault::TimedOut, detail });
    }
    change.await
}

/// Describes a failed call to the client. The message of the fault is omitted, because its advice is for rotation
/// targets of the native API.
pub(crate) fn failed(action: &str, error: &DatabaseError) -> EngineError {
    EngineError::External(format!("failed to {action}: {}", error.detail))
}
