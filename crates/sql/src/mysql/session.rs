//! A connection to one MySQL or MariaDB host, whose changes cannot take effect after a deadline.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseHost, DatabaseIdentifier};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Row, Value};
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;

use super::fault::{MySqlError, SUBQUERY_HAS_SEVERAL_ROWS};
use crate::accounts::{Dialect, OpenSession, literal};
use crate::{DatabaseError, STATEMENT_SECONDS_MAX};

const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Server-side idle timeout, in case the vault disappears.
const IDLE_SECONDS_MAX: u64 = 30;
/// An Aurora reader sets only `innodb_read_only`.
const STATUS_QUERY: &str = "SELECT CONCAT_WS(' ', @@read_only, @@innodb_read_only), VERSION(), UNIX_TIMESTAMP(), \
     CONCAT_WS(' ', @@server_id, @@hostname, @@port)";

pub(super) struct Session {
    pub(super) host: DatabaseHost,
    pub(super) is_mariadb: bool,
    pub(super) is_read_only: bool,
    /// Equal for two host names of one server.
    pub(super) identity: String,
    /// The latest time at which a change may start, in Unix seconds on the server's clock.
    start_before: u64,
    connection: Conn,
}

impl OpenSession for Session {
    fn is_open(&mut self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let answer = timeout(Duration::from_secs(STATEMENT_SECONDS_MAX), self.execute("SELECT 1")).await;
            !matches!(answer, Ok(Err(_)))
        })
    }
}

impl Session {
    pub(super) async fn open(
        host: &DatabaseHost,
        options: OptsBuilder,
        deadline: Instant,
    ) -> Result<Session, MySqlError> {
        let options = options.ip_or_hostname(host.host()).tcp_port(host.port());
        // The library panics if the server asks for an authentication plugin that it was built without.
        let opened = AssertUnwindSafe(Conn::new(options)).catch_unwind().await;
        let opened = opened.map_err(|_| MySqlError::unsupported_plugin(host))?;
        let mut connection = opened.map_err(|error| MySqlError::classify(host, &error))?;
        let status = rows(&mut connection, host, STATUS_QUERY).await?;
        let Some([read_only, version, now, identity]) = status.into_iter().next() else {
            return Err(MySqlError::protocol(host));
        };
        let now: u64 = now.parse().map_err(|_| MySqlError::protocol(host))?;
        let left = deadline.saturating_duration_since(Instant::now()).as_secs();
        Ok(Session {
            host: host.clone(),
            is_mariadb: version.contains("MariaDB"),
            is_read_only: read_only.split(' ').any(|setting| !matches!(setting, "0" | "OFF")),
            identity,
            start_before: now.saturating_add(left.saturating_sub(STATEMENT_SECONDS_MAX)),
            connection,
        })
    }

    /// Sets the server-side timeouts, and the character set and escaping rules that quoting relies on.
    pub(super) async fn prepare(&mut self) -> Result<(), MySqlError> {
        let limit = if self.is_mariadb {
            format!("max_statement_time = {STATEMENT_SECONDS_MAX}")
        } else {
            format!("max_execution_time = {STATEMENT_SECONDS_MAX}000")
        };
        let settings = format!(
            "SET NAMES utf8mb4, SESSION autocommit = 1, wait_timeout = {IDLE_SECONDS_MAX}, {limit}, \
             lock_wait_timeout = {STATEMENT_SECONDS_MAX}, innodb_lock_wait_timeout = {STATEMENT_SECONDS_MAX}, \
             sql_mode = TRIM(BOTH ',' FROM REPLACE(CONCAT(',', @@sql_mode, ','), ',NO_BACKSLASH_ESCAPES,', ','))"
        );
        self.execute(&settings).await
    }

    /// Runs a statement, unless it reaches the server too late to finish by the deadline. The check travels in the same
    /// packet, and its error cancels the rest.
    pub(super) async fn change(&mut self, statement: &str) -> Result<(), MySqlError> {
        let guard = format!(
            "SET @hyperion_vault = (SELECT 1 UNION ALL SELECT 2 FROM DUAL WHERE UNIX_TIMESTAMP() >= {}); ",
            self.start_before
        );
        self.execute(&Zeroizing::new([&guard, statement].concat())).await.map_err(|error| match error.code {
            Some(SUBQUERY_HAS_SEVERAL_ROWS) => MySqlError {
                fault: RotationFault::TimedOut,
                reason: "the statement arrived after its deadline, or a subquery returned several rows",
                ..error
            },
            // A refused grant has the same code as a refused login.
            _ if error.fault == RotationFault::LoginRefused => {
                MySqlError { fault: RotationFault::NotPermitted, ..error }
            }
            _ => error,
        })
    }

    /// Runs statements that are harmless if they arrive late.
    pub(super) async fn execute(&mut self, statements: &str) -> Result<(), MySqlError> {
        let result = self.connection.query_drop(statements).await;
        result.map_err(|error| MySqlError::classify(&self.host, &error))
    }

    /// Runs a query with `N` columns. `NULL` is returned as an empty string.
    pub(super) async fn rows<const N: usize>(&mut self, query: &str) -> Result<Vec<[String; N]>, MySqlError> {
        rows(&mut self.connection, &self.host, query).await
    }

    /// Returns the host part of each account with this username.
    pub(super) async fn account_hosts(
        &mut self,
        user: &DatabaseIdentifier,
    ) -> Result<Vec<String>, DatabaseError> {
        let query = format!(
            "SELECT Host FROM mysql.user WHERE User = {} ORDER BY Host",
            *literal(Dialect::MySql, user.as_str())
        );
        let rows = self.rows(&query).await.map_err(|error| match error.fault {
            RotationFault::NotPermitted => {
                MySqlError { reason: "the user needs SELECT on mysql.user to find accounts", ..error }
            }
            _ => error,
        })?;
        // MariaDB lists roles with an empty host.
        Ok(rows.into_iter().map(|[host]| host).filter(|host| !(self.is_mariadb && host.is_empty())).collect())
    }

    /// Whether an account with this username is not locked. `None` if the session may not see that.
    pub(super) async fn is_unlocked(
        &mut self,
        user: &DatabaseIdentifier,
    ) -> Result<Option<bool>, MySqlError> {
        let unlocked = match self.is_mariadb {
            true => "global_priv WHERE NOT JSON_CONTAINS(Priv, JSON_OBJECT('account_locked', TRUE))",
            false => "user WHERE account_locked = 'N'",
        };
        let query =
            format!("SELECT 1 FROM mysql.{unlocked} AND User = {}", *literal(Dialect::MySql, user.as_str()));
        match self.rows::<1>(&query).await {
            Err(error) if error.fault == RotationFault::NotPermitted => Ok(None),
            rows => Ok(Some(!rows?.is_empty())),
        }
    }

    /// Closes the session gracefully, so that the server logs no aborted connection.
    pub(super) async fn close(self) {
        let _ = timeout(CLOSE_TIMEOUT, self.connection.disconnect()).await;
    }
}

/// Returns `'user'@'host'`.
pub(super) fn account(user: &DatabaseIdentifier, host: &str) -> String {
    format!("{}@{}", *literal(Dialect::MySql, user.as_str()), *literal(Dialect::MySql, host))
}

async fn rows<const N: usize>(
    connection: &mut Conn,
    host: &DatabaseHost,
    query: &str,
) -> Result<Vec<[String; N]>, MySqlError> {
    let rows: Vec<Row> = connection.query(query).await.map_err(|error| MySqlError::classify(host, &error))?;
    let text = |row: &Row, at| match row.as_ref(at) {
        Some(Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        _ => String::new(),
    };
    Ok(rows.iter().map(|row| std::array::from_fn(|at| text(row, at))).collect())
}
