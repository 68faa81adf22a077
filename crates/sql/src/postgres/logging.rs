//! Finds the settings with which a server logs the statements of the connection's account.
//!
//! `log_min_error_statement` is left out: nearly every server logs failed statements, and the password of one is never
//! sent again. So is `log_lock_waits`, because such a statement fails before its wait would be logged.

use super::accounts::connect;
use super::fault::PostgresError;
use super::session::Session;
use crate::DatabaseError;
use crate::accounts::{Endpoint, LogSetting};

/// Any role can read these settings, and one that the server lacks is `NULL`. A setting for a role in a database
/// overrides those of the server, the database and the role. `pgaudit` masks a password in a statement of the class
/// `role`, but not in a `DO` block or a query.
const ACTIVE_SETTINGS: &str = "SELECT name || '=' || left(value, 64), \
       format('ALTER ROLE %I IN DATABASE %I SET %s = %L;', session_user, current_database(), name, silent) \
     FROM (VALUES ('log_statement', 'none'), ('log_min_duration_statement', '-1'), ('log_min_duration_sample', '-1'), \
       ('log_transaction_sample_rate', '0'), ('pgaudit.log', 'none')) settings (name, silent), \
       current_setting(name, true) AS present (value) \
     WHERE value <> silent AND CASE name \
       WHEN 'log_min_duration_sample' THEN current_setting('log_statement_sample_rate', true) <> '0' \
       WHEN 'pgaudit.log' THEN value ~* '(^|[ ,])(all|function|read)' \
       ELSE true END \
     ORDER BY name";
const SETTINGS_MAX: usize = 5;
/// Enough for a statement with two quoted identifiers.
const TEXT_CHARS_MAX: usize = 400;

pub(crate) async fn log_settings(endpoint: Endpoint<'_>) -> Result<Vec<LogSetting>, DatabaseError> {
    let mut session = connect(endpoint).await?;
    let settings = read(&mut session).await;
    session.close().await;
    Ok(settings?)
}

async fn read(session: &mut Session) -> Result<Vec<LogSetting>, PostgresError> {
    let rows = session.query(ACTIVE_SETTINGS, &[]).await?;
    let settings = rows.iter().take(SETTINGS_MAX).map(|row| {
        let text = |column: usize| row.try_get(column).ok().map(printable);
        Some(LogSetting { assignment: text(0)?, remedy: text(1)? })
    });
    settings.collect::<Option<_>>().ok_or_else(|| PostgresError::Protocol { host: session.host.clone() })
}

fn printable(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(TEXT_CHARS_MAX).collect()
}
