//! Names the privilege that a custom statement needs. The server's own message is never shown, because it can quote a
//! password.

use super::{Dialect, Rendered};
use crate::DatabaseError;

impl Rendered {
    /// Attributes an error to this statement, which has the index `at`.
    pub(crate) fn failed(&self, dialect: Dialect, at: usize, error: DatabaseError) -> DatabaseError {
        let mut words = self.outline.split(' ');
        let privilege = match (dialect, words.next().unwrap_or_default(), words.next().unwrap_or_default()) {
            (Dialect::Postgres, "create", "role" | "user") => {
                "CREATEROLE, and the ADMIN OPTION on any role that the account joins"
            }
            (Dialect::Postgres, "alter" | "drop", "role" | "user") => {
                "CREATEROLE, and from version 16 the ADMIN OPTION on the account"
            }
            (Dialect::MySql, "create" | "alter" | "drop", "user") => "CREATE USER",
            (_, "grant" | "revoke", _) if self.outline.contains(" on ") => {
                "these privileges itself, WITH GRANT OPTION"
            }
            (_, "grant" | "revoke", _) => "that role WITH ADMIN OPTION",
            (_, "set", "role") | (_, "reassign" | "drop", "owned") | (_, "alter", "default") => {
                "membership in the roles that the statement names"
            }
            (_, "call" | "select", _) => "EXECUTE on the routine, or SELECT on the tables",
            _ => return error.in_statement(at),
        };
        error.needing(privilege).in_statement(at)
    }
}
