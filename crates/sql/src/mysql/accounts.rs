//! Creates and changes MySQL and MariaDB accounts. Account statements commit one by one.

use super::server::Server;
use super::session::Session;
use super::{password, privileges};
use crate::DatabaseError;
use crate::accounts::{Call, Change, Dialect, Endpoint, OpenSession, Values};

pub(crate) async fn verify_connection(endpoint: Endpoint<'_>) -> Result<(), DatabaseError> {
    Server::of(endpoint).primary().await?.close().await;
    Ok(())
}

pub(crate) async fn open_session(endpoint: Endpoint<'_>) -> Result<Box<dyn OpenSession>, DatabaseError> {
    Ok(Box::new(Server::of(endpoint).primary().await?))
}

pub(crate) async fn change(call: Call<'_>, change: Change<'_>) -> Result<Vec<String>, DatabaseError> {
    let mut session = Server::of(call.endpoint).primary().await?;
    let changed = apply(&mut session, call, change).await;
    session.close().await;
    changed.map(|()| Vec::new())
}

async fn apply(session: &mut Session, call: Call<'_>, change: Change<'_>) -> Result<(), DatabaseError> {
    let connection = call.endpoint.connection;
    let selected = connection.account(call.username);
    let (name, password, expires_at) = match change {
        Change::Create { password, expires_at } => {
            // No account is created that a revocation could not find, with its connections.
            privileges::act_as_manager(session).await?;
            session.account_hosts(call.username).await?;
            privileges::check_process(session).await?;
            (call.username, Some(password), Some(expires_at))
        }
        Change::Extend { expires_at } => (call.username, None, Some(expires_at)),
        Change::SetPassword { password } if call.statements.is_empty() => {
            privileges::act_as_manager(session).await?;
            return password::set(session, connection.login(), &selected, password).await;
        }
        Change::SetPassword { password } => (&selected.username, Some(password), None),
    };
    let hash = password.map(password::native_hash);
    let values = Values { password, expires_at, ..Values::of(name) };
    let plain = call.statements.render(Dialect::MySql, values)?;
    let hashed =
        call.statements.render(Dialect::MySql, Values { password_hash: hash.as_deref(), ..values })?;
    for (at, (hashed, plain)) in hashed.iter().zip(&plain).enumerate() {
        let changed = password::change_with(session, &hashed.sql, &plain.sql).await;
        changed.map_err(|error| plain.failed(Dialect::MySql, at, error.into()))?;
    }
    Ok(())
}
