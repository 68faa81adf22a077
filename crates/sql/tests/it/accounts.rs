//! Shared setup for the tests of the database secrets engine's port.

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_sql::DatabaseError;
use hyperion_vault_sql::accounts::{
    Accounts, Connection, ConnectionText, DatabaseServers, Dialect, Statements,
};
use hyperion_vault_sql::rotation::rotate_account;

use crate::fixture::{identifier, plaintext};

/// Contains every character that either dialect treats specially.
pub(crate) const AWKWARD_NAME: &str = r#"v-O'Né "x" `y`\;-- %_"#;
pub(crate) const PASSWORD: &str = r#"leased '"\ $$ password"#;
pub(crate) const ADMIN_PASSWORD: &str = "p@ss:/?&=";
/// 2100-01-01.
pub(crate) const EXPIRY: Timestamp = Timestamp::from_unix_ms(4_102_444_800_000);

/// A connection as the account `vault`, which is not a superuser.
pub(crate) struct Admin {
    pub(crate) servers: DatabaseServers,
    pub(crate) connection: Connection,
}

impl Admin {
    pub(crate) fn new(dialect: Dialect, url: &str) -> Admin {
        Admin::with(dialect, ConnectionText { url, ..ConnectionText::default() })
    }

    pub(crate) fn with(dialect: Dialect, text: ConnectionText<'_>) -> Admin {
        let text = ConnectionText { username: "vault", password: ADMIN_PASSWORD, ..text };
        let connection = Connection::parse(dialect, &text).unwrap();
        Admin { servers: DatabaseServers::default(), connection }
    }

    pub(crate) fn statements(&self, sql: &str) -> Statements {
        Statements::parse(self.connection.dialect(), &[sql.to_owned()]).unwrap()
    }

    pub(crate) async fn verify(&self) -> Result<(), DatabaseError> {
        self.servers.verify_connection(&self.connection).await
    }

    pub(crate) async fn create(&self, sql: &str, name: &str) -> Result<(), DatabaseError> {
        let (name, password) = (identifier(name), plaintext(PASSWORD));
        self.servers.create(&self.connection, &self.statements(sql), &name, &password, EXPIRY).await.map(drop)
    }

    pub(crate) async fn revoke(&self, sql: &str, name: &str) -> Result<(), DatabaseError> {
        self.servers.revoke(&self.connection, &self.statements(sql), &identifier(name)).await.map(drop)
    }

    pub(crate) async fn rotate(
        &self,
        sql: &str,
        name: &str,
        password: &str,
        is_retry: bool,
    ) -> Result<(), DatabaseError> {
        let (statements, name, password) = (self.statements(sql), identifier(name), plaintext(password));
        rotate_account(&self.servers, &self.connection, &statements, &name, &password, is_retry)
            .await
            .map(drop)
    }
}
