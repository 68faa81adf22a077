//! Creates and changes MySQL and MariaDB accounts for the database secrets engine. Account statements commit one by one.

use tokio::time::Instant;

use super::session::Session;
use super::{Server, password, revoke};
use crate::DatabaseError;
use crate::accounts::{Call, Change, Connection, Dialect, Values};

pub(crate) async fn verify_connection(
    connection: &Connection,
    deadline: Instant,
) -> Result<(), DatabaseError> {
    Server::of(connection, deadline).primary(connection.login()).await?.close().await;
    Ok(())
}

pub(crate) async fn change(call: Call<'_>, change: Change<'_>) -> Result<(), DatabaseError> {
    let mut session = Server::of(call.connection, call.deadline).primary(call.connection.login()).await?;
    let changed = apply(&mut session, call, change).await;
    session.close().await;
    changed
}

async fn apply(session: &mut Session, call: Call<'_>, change: Change<'_>) -> Result<(), DatabaseError> {
    let (password, expires_at) = match change {
        Change::Create { password, expires_at } => {
            revoke::check_privileges(session, call.username).await?;
            (Some(password), Some(expires_at))
        }
        Change::Extend { expires_at } => (None, Some(expires_at)),
        Change::SetPassword { password } if call.statements.is_empty() => {
            return password::set(session, call.connection.login(), call.username, password).await;
        }
        Change::SetPassword { password } => (Some(password), None),
        Change::Revoke => return revoke::revoke(session, call).await,
    };
    let hash = password.map(password::native_hash);
    let values = Values { password, expires_at, ..Values::of(call.username) };
    let plain = call.statements.render(Dialect::MySql, values)?;
    let hashed =
        call.statements.render(Dialect::MySql, Values { password_hash: hash.as_deref(), ..values })?;
    for (at, (hashed, plain)) in hashed.iter().zip(&plain).enumerate() {
        let changed = password::change_with(session, &hashed.sql, &plain.sql).await;
        changed.map_err(|error| DatabaseError::from(error).in_statement(at))?;
    }
    Ok(())
}
