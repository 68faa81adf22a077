//! Tells the host whether connections and stored passwords work.

use futures::future::BoxFuture;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{
    CallOutcome, CredentialTable, EngineError, Host, OutsideService, PasswordLogging, Replacement, Table,
    Verdict,
};
use hyperion_vault_sql::DatabaseError;

use crate::static_role::password;
use crate::store::{CONNECTIONS, ROLES, STATIC_ROLES};
use crate::{Database, connection};

const NEW_PASSWORD: Replacement = Replacement {
    advice: "The vault cannot replace the password with which it logs in. Set a new one for the connection's user in the \
        database, and write it to the connection from standard input.",
    fields: "password=-",
};

impl OutsideService for Database {
    fn connections(&self) -> &'static Table {
        &CONNECTIONS
    }

    fn roles(&self) -> &'static Table {
        &ROLES
    }

    fn credentials(&self) -> &'static [CredentialTable] {
        &[
            CredentialTable { table: &CONNECTIONS, replacement: Some(NEW_PASSWORD) },
            CredentialTable { table: &STATIC_ROLES, replacement: None },
        ]
    }

    fn connection_of(&self, host: &dyn Host, table: &Table, key: &str) -> Result<String, EngineError> {
        if *table == CONNECTIONS { Ok(key.to_owned()) } else { password::connection_name(host, key) }
    }

    fn probe<'a>(
        &'a self,
        host: &'a dyn Host,
        name: &'a str,
    ) -> BoxFuture<'a, Result<CallOutcome, EngineError>> {
        Box::pin(async move {
            let accounts = self.context(host).accounts()?;
            let logins = connection::load(host, name)?.value.logins()?;
            Ok(outcome(&logins.call(|login| accounts.verify_connection(login)).await))
        })
    }

    fn password_logging<'a>(
        &'a self,
        host: &'a dyn Host,
        name: &'a str,
    ) -> BoxFuture<'a, Result<PasswordLogging, EngineError>> {
        Box::pin(async move { connection::logging::check(self.context(host), name).await })
    }

    fn try_credential<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        key: &'a str,
        since: Timestamp,
    ) -> BoxFuture<'a, Result<Verdict, EngineError>> {
        Box::pin(async move {
            if *table == STATIC_ROLES {
                return password::try_stored(self.context(host), key, since).await;
            }
            Ok(match self.probe(host, key).await? {
                CallOutcome::Worked | CallOutcome::WorkedInPart => Verdict::Works,
                CallOutcome::LoginRefused(_) => Verdict::Rejected,
                CallOutcome::Unavailable(cause) | CallOutcome::Failed(cause) => Verdict::Unanswered(cause),
            })
        })
    }
}

/// Classifies a call that logs in with the connection's own account.
pub(crate) fn outcome<T>(result: &Result<T, DatabaseError>) -> CallOutcome {
    let Err(error) = result else { return CallOutcome::Worked };
    let cause = error.detail.clone();
    match error.fault {
        RotationFault::LoginRefused => CallOutcome::LoginRefused(cause),
        // A statement can also time out on a lock, or be refused by a read-only primary that passes every probe.
        fault
            if error.is_unanswered()
                && !matches!(fault, RotationFault::TimedOut | RotationFault::NoPrimary) =>
        {
            CallOutcome::Unavailable(cause)
        }
        _ => CallOutcome::Failed(cause),
    }
}
